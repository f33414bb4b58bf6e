#pragma once
// A member's end of its connections with satellites. Performs SendOnSatelliteLink and
// DropSatelliteLink, and reports SatelliteLinkUp, SatelliteLinkDown and SatelliteMessageReceived.
//
//   first bytes ──budget──▶ TLS ──▶ greeting ──┬─ admitted key ─▶ up
//                                              ├─ invitation ───▶ enrolling ──▶ answered, closed
//                                              └─ otherwise ────▶ refused, closed
//
// The newest link of a key wins, because the old one may be dead. If the process that has lost its
// link comes back while the winner is still linked, both are running: it is refused as `copied`.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "core/bytes.h"
#include "identity/tls.h"
#include "net/byte_stream.h"
#include "net/event_loop.h"
#include "node/api/event.h"
#include "pacing/traffic.h"
#include "satellite/limits.h"
#include "transport/satellite_connection.h"
#include "transport/satellite_registry.h"

namespace starling::transport {

struct SatelliteAcceptorOptions {
  std::string name;           // This member's.
  std::uint64_t process = 0;  // See node::SatelliteLinkUp.
  core::Bytes digest_key;     // See merkle::DigestKey::stored.
  std::uint16_t digest_version = 0;
  std::size_t links_max = satellite::limits::satellites_max;  // Including handshakes.
  std::size_t queued_bytes_max = limits::satellite_queues_bytes_max;
  SatelliteTimes times{};
  SatelliteCompression::Options compression{};
};

// Since the start.
struct SatelliteCounters {
  pacing::Traffic traffic;       // In IP packets, including handshakes.
  std::uint64_t postponed = 0;   // Connections that were closed for lack of a handshake budget.
  std::uint64_t refused = 0;     // Hosts that were sent a satellite::Refusal.
  std::uint64_t violations = 0;  // Connections that ended with an invalid frame.
};

class SatelliteAcceptor {
 public:
  // The references outlive this. `sink` is called only from the loop, never from inside a call of
  // this object.
  SatelliteAcceptor(net::EventLoop& loop, identity::Tls& tls, SatelliteAcceptorOptions options,
                    std::move_only_function<void(node::Event)> sink);
  ~SatelliteAcceptor();

  // Until this is called, all satellites are refused as `busy`. The destructor does not use it.
  void use(SatelliteRegistry& registry);
  // Asks the registry about each link again, and ends those whose grant has changed or is gone.
  // Queued replies are discarded. Call it whenever a host, a scope or a conflict rule has changed.
  // The registry learns of the ended links later, from the loop.
  void review_links();

  // Takes or closes the connection if its `first` bytes say that it comes from a satellite.
  bool accept(std::unique_ptr<net::ByteStream>& stream, core::BytesView first);
  // These two ignore a link that has ended. The node learns nothing more of a link that it drops.
  void send(satellite::LinkId link, const satellite::Reply& reply);
  void drop(satellite::LinkId link, const std::string& reason);

  // Brings the traffic up to date, at the cost of a system call for each link that was active.
  const SatelliteCounters& counters();
  std::size_t queued_bytes() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}
