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
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/bytes.h"
#include "identity/tls.h"
#include "net/byte_stream.h"
#include "net/event_loop.h"
#include "node/api/event.h"
#include "pacing/traffic.h"
#include "satellite/admission.h"
#include "satellite/limits.h"
#include "satellite/messages.h"
#include "transport/satellite_connection.h"

namespace starling::transport {

// A satellite that is or was admitted.
struct KnownSatellite {
  core::Bytes secret;  // Proves this member to the satellite, even in a refusal.
  // The scope has passed satellite::check. The conflict rules may be all of the cluster's: the
  // acceptor sends only those that apply within the scope.
  std::expected<satellite::Grant, satellite::Refusal> grant;
};

// A host that has proved its key and an invitation.
struct SatelliteApplicant {
  core::Bytes invitation;   // See identity::SatelliteInvitation::key_hash.
  core::Bytes key;          // The hash of the host's key.
  std::string wanted_name;  // Passes satellite::is_name.
};

// An admitted satellite that has connected.
struct SatellitePeer {
  satellite::LinkId link;
  core::Bytes key;  // The hash of its key.
  std::string name;
  std::string release;  // As it claims. Printable ASCII, and short.
  std::string address;  // The host that its connection comes from.
};

// What the acceptor asks about the satellites of a cluster, and what it reports. All calls come
// from the loop. They must not call the acceptor, except through `done`.
class SatelliteRegistry {
 public:
  virtual ~SatelliteRegistry() = default;

  // The answer key of the invitation with this key hash. Return it even if the invitation has
  // expired or was revoked: the host believes no refusal without it.
  virtual std::optional<core::Bytes> answer_key_of(core::BytesView invitation) const = 0;
  // Admits the host, or finds that this key is admitted already. Calls `done` once, now or later:
  // with a refusal, or with `none` once the admission is durable and find() returns it.
  virtual void enrol(SatelliteApplicant applicant,
                     std::move_only_function<void(satellite::Refusal)> done) = 0;
  // The satellite has asked to be removed. Calls `done` once, now or later, whatever the outcome.
  virtual void remove(const SatellitePeer& peer, std::function<void()> done) = 0;
  // By the hash of its key.
  virtual std::optional<KnownSatellite> find(core::BytesView key) const = 0;
  // False until the documents are loaded. Hosts are then refused as `busy` instead of `unknown`.
  virtual bool is_loaded() const = 0;

  // A key has at most one link: the old one is reported down before the new one is reported up.
  virtual void on_link_up(const SatellitePeer& peer) = 0;
  // `reason` is a clause that calls the satellite "it".
  virtual void on_link_down(const SatellitePeer& peer, const std::string& reason) = 0;
  // A second process with the key of a linked satellite was refused. `peer` is the linked one.
  virtual void on_copy_refused(const SatellitePeer& peer, const std::string& address) = 0;
  // A host with the digest key was refused, because find() does not know its own key.
  virtual void on_unknown(core::BytesView key) = 0;
};

struct SatelliteAcceptorOptions {
  std::string name;           // This member's.
  std::uint64_t process = 0;  // See node::SatelliteLinkUp.
  core::Bytes digest_key;     // See merkle::DigestKey::stored.
  std::uint16_t digest_version = 0;
  std::size_t links_max = satellite::limits::satellites_max;  // Including handshakes.
  std::size_t queued_bytes_max = limits::satellite_queues_bytes_max;
  SatelliteTimes times{};
  CodecOptions compression{};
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
