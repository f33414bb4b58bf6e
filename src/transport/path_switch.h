#pragma once
// Moves a link from a fallback path to the preferred one. The end that has dialled opens a second
// connection, and the link resumes on it once its handshake has succeeded. Until then, the old
// connection carries the link, so an attempt that fails loses nothing.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/prng.h"
#include "core/time.h"
#include "net/byte_stream.h"
#include "net/event_loop.h"
#include "transport/dialler.h"

namespace starling::transport {

// Why the path of a link is not the preferred one.
enum class Fallback : std::uint8_t {
  old_route,      // This host now uses another of its addresses, as when the wired line is back.
  proxy,          // The direct connection had failed.
  other_address,  // The peer announces an address other than the dialled one.
};

// The path of a connection that this node has dialled.
struct DialledPath {
  const net::ByteStream& stream;
  std::string dialled;
  std::string announced;  // By the peer; may be empty.
  bool is_metered = false;
};

// None if the path is the preferred one. Causes no traffic.
std::optional<Fallback> fallback_of(const DialledPath& path, const DialOptions& options);

// The attempts for one peer.
class PathSwitch {
 public:
  using OnConnected = std::move_only_function<void(std::unique_ptr<net::ByteStream>)>;

  // `options` outlives this.
  PathSwitch(net::EventLoop& loop, const DialOptions& options, core::Duration pause_least,
             core::Prng prng, OnConnected on_connected);

  // Call it about once a second while the link is on a fallback path. Dials if an attempt is due.
  void on_fallback(Fallback fallback, const DialledPath& path);
  // The link has not been on a fallback path for long, so its history no longer matters.
  bool is_settled() const;
  // Of the last attempt. Requires one.
  const std::string& address() const { return dialler_->address(); }

 private:
  void dial(const DialledPath& path);
  void on_unanswered();

  net::EventLoop& loop_;
  const DialOptions& options_;
  const core::Duration pause_least_;
  core::Prng prng_;
  OnConnected on_connected_;
  std::optional<Fallback> fallback_;
  core::Instant seen_at_{};  // The last call of on_fallback().
  core::Instant due_at_{};
  core::Duration pause_ = pause_least_;
  std::unique_ptr<Dialler> dialler_;
};

}
