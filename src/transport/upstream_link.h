#pragma once
// A satellite's end of its link. It tries the addresses in turn until a member proves itself, and
// starts again whenever the link ends. With an invitation, it enrols the host instead.
//
//   waiting ──▶ dialling ──▶ greeting ──proven grant──▶ up
//      ▲           │            │  └──proven secret───▶ idle: the host is enrolled
//      └───────────┴────────────┴──failure, refusal, end of the link
//
// Each address backs off by itself, so a failure leads to the next one immediately.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/prng.h"
#include "identity/satellite_invitation.h"
#include "identity/tls.h"
#include "node/api/event.h"
#include "pacing/backoff.h"
#include "pacing/refusal_backoff.h"
#include "satellite/connection_status.h"
#include "transport/dialler.h"
#include "transport/satellite_connection.h"
#include "wire/satellite_codec.h"

namespace starling::transport {

// What a satellite has got by enrolling.
struct SatelliteSecrets {
  core::Bytes secret;
  core::Bytes digest_key;
};

struct UpstreamLinkOptions {
  std::variant<identity::SatelliteInvitation, SatelliteSecrets> credential;
  std::vector<std::string> addresses;  // Not empty.
  wire::SatelliteHello hello;          // Without the proof.
  DialOptions dial{};
  SatelliteTimes times{};
  CodecOptions compression{};
};

class UpstreamLink {
 public:
  // They are called from the loop, and must not destroy this object.
  struct Callbacks {
    // The member at `address` has proved itself and granted the request. With an invitation, that
    // is the last call. Otherwise the link comes up, unless this calls stop() or redirect().
    std::function<void(const wire::SatelliteAnswer& answer, const std::string& address)> on_granted;
    std::function<void(const satellite::ConnectionFailure& failure)> on_failed;
    // SatelliteLinkUp, SatelliteLinkDown and SatelliteMessageReceived.
    std::function<void(node::Event)> sink;
  };

  // `tls` holds the satellite's key. The references outlive this. Dials from the next turn on.
  UpstreamLink(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
               UpstreamLinkOptions options, const core::Prng& prng, Callbacks callbacks);

  // These two perform the node's effects. They ignore a link that has ended.
  void send(satellite::LinkId link, const satellite::Request& request);
  void drop(satellite::LinkId link, const std::string& reason);

  // Replaces the addresses, and connects again, beginning with the first. Requires that no link is
  // up.
  void redirect(const std::vector<std::string>& addresses);
  // Ends all pauses.
  void retry_now();
  // Closes the connection, and makes no other. The node is not told.
  void stop();

  // Without the satellite's name.
  satellite::ConnectionStatus status();

 private:
  enum class Stage : std::uint8_t { idle, waiting, dialling, greeting, up };
  using Failure = satellite::ConnectionFailure;

  struct Target {
    std::unique_ptr<Dialler> dialler;
    pacing::Backoff backoff;
    core::Instant due_at{};
    Failure failure{};
  };

  Target& target() { return targets_[current_]; }
  void wait();
  void on_connected(std::unique_ptr<net::ByteStream> stream);
  void greet();
  void on_answer(core::BytesView message);
  void bring_up(const wire::SatelliteAnswer& answer);
  void on_reply(core::Bytes message);
  void on_closed(SatelliteConnection::End end, const std::string& reason);
  void fail(Failure failure);
  void close();

  net::EventLoop& loop_;
  net::WorkerPool& workers_;
  identity::Tls& tls_;
  const UpstreamLinkOptions options_;
  core::Prng prng_;
  Callbacks callbacks_;
  SatelliteCompression compression_{options_.compression};
  pacing::RefusalBackoff refusals_{limits::refused_pause_most};
  std::vector<Target> targets_;
  std::size_t current_ = 0;
  Stage stage_ = Stage::idle;
  pacing::Traffic traffic_;
  // Kept after it is closed, because it may be running a callback.
  std::unique_ptr<SatelliteConnection> connection_;
  bool has_greeted_ = false;
  // Of the present link, or the last one.
  satellite::LinkId link_{};
  std::shared_ptr<const satellite::Scope> scope_;
  std::string upstream_name_;
  std::string upstream_address_;
  core::Instant up_at_{};
  net::Timer dial_{loop_, [this] {
                     stage_ = Stage::dialling;
                     target().dialler->try_soon();
                   }};
};

}
