#pragma once
// One connection from a satellite to a member. It carries the bytes of the real codec in order,
// with a delay and a bandwidth, and checks that no reply names a key outside the scope. Admission
// and TLS are not simulated.

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/prng.h"
#include "satellite/messages.h"
#include "satellite/scope.h"
#include "sim/host.h"
#include "sim/timeline.h"
#include "sim/violation.h"

namespace starling::sim {

// Where the satellites of a run report.
struct Reporter {
  std::function<void(Violation)> violated;
  std::function<void(const std::string&)> tell;
  bool has_story = false;  // Somebody reads what it is told.
};

// A satellite's access to the network. It outlives its links.
struct Line {
  core::Duration delay = std::chrono::milliseconds{20};
  std::int64_t bytes_per_second = 1'000'000;
  // In both directions so far: uncompressed messages, with the headers of IP, TCP and TLS.
  std::uint64_t bytes = 0;
  bool loses_uploads = false;  // All other messages pass.
};

inline constexpr std::string_view thief_name = "thief";  // Of the hostile satellite.

// As Scope::reads and Scope::writes, but written independently of them.
bool is_in_scope(const satellite::Scope& scope, core::BytesView record);
bool is_under_write_prefix(const satellite::Scope& scope, core::BytesView name_of_row);

class SatelliteLink : public std::enable_shared_from_this<SatelliteLink> {
 public:
  // The satellite's end. Neither is called after close() or on_down.
  struct Callbacks {
    std::function<void(satellite::Reply)> on_reply;
    // `reason`: why the member has dropped the link; none if it has not.
    std::function<void(std::optional<std::string> reason)> on_down;
  };

  // The references must outlive the link.
  SatelliteLink(Timeline& timeline, Line& line, const Reporter& reporter, core::Prng prng,
                Host& upstream, std::shared_ptr<const satellite::Scope> scope);

  // Call it once. The upstream must be up.
  void open(const satellite::Sender& sender, Callbacks callbacks);
  void send(core::Bytes request);
  // The link carries nothing more. Each end notices that soon, or after a timeout.
  void cut(std::optional<std::string> reason = std::nullopt);
  // The satellite has forgotten the link.
  void close();

  bool is_cut() const { return is_cut_; }
  bool has_lost_upload() const { return has_lost_upload_; }
  Host& upstream() const { return upstream_; }
  const satellite::Scope& scope() const { return *scope_; }
  // None: the upstream has not heard of the link yet, or has forgotten it.
  std::optional<satellite::LinkStatus> status_at_upstream() const;

 private:
  enum Direction : std::size_t { up, down };

  void carry(Direction direction, core::Bytes bytes);
  void on_request(core::BytesView bytes);
  void on_reply(core::BytesView bytes);
  void check_scope(const satellite::Reply::Body& body) const;
  core::Duration time_to_notice();

  Timeline& timeline_;
  Line& line_;
  const Reporter& reporter_;
  core::Prng prng_;
  Host& upstream_;
  std::shared_ptr<const satellite::Scope> scope_;
  Callbacks callbacks_;
  satellite::LinkId id_;                    // At the upstream.
  std::array<core::Instant, 2> free_at_{};  // By direction.
  bool is_cut_ = false;
  bool is_closed_ = false;
  bool has_lost_upload_ = false;
};

}
