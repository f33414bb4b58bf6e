#pragma once
// Every event that a node handles. Read this file and effect.h first. A driver, either the daemon
// (src/app/) or the simulator (tests/sim/), delivers the events and carries out the effects.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "core/conflict_rules.h"
#include "node/api/greeting.h"
#include "node/api/large_variant.h"
#include "node/api/local_api.h"
#include "node/api/messages.h"
#include "node/api/status.h"
#include "replica/state/request.h"
#include "satellite/messages.h"
#include "satellite/scope.h"

namespace starling::node {

// The deadline of next_deadline() has passed. Harmless when it comes too early.
struct TimePassed {};

// The transport has authenticated the sender.
struct DatagramReceived {
  membership::Address from;
  Datagram datagram;
};

// A link to `peer` is up; its identity and cluster have been checked. There is at most one link per
// peer.
struct LinkUp {
  core::NodeId peer;
  membership::Address address;  // The address that the peer announces.
  std::string name;
  LinkProtection protection{};
  // Hashes of keys of the peer, each of which has signed the next one. The peer has proved the last
  // one.
  std::vector<core::Bytes> keys{};
  core::NodeId inviter{};  // The member whose voucher was needed; zero: none.
  // The address at which this node has reached the peer: the dialled address, or the peer's source
  // address with its announced port. Empty: the same as `address`.
  membership::Address met_at{};
  // The link resumes after a LinkDown with `may_return`. No frame was lost.
  bool continues = false;
  PeerVersion version{};
  LinkPath path{};
};
// The link has had a shorter round trip than was reported before.
struct LinkMeasured {
  core::NodeId peer;
  LinkPath path;
};
// The addresses of this host have changed. Other nodes reach this node at `address` from now on.
struct AddressChanged {
  membership::Address address;
};
// A member, at this address, looks for others on the local network (node/overlay/discovery.h).
struct BeaconReceived {
  membership::Address from;
};
// The other side of a new connection is this member, or this node itself. This event comes even if
// the connection does not become a link, because there is one already.
struct DialAnswered {
  membership::Address address;  // The address that this node dialled; empty when the peer dialled.
  core::NodeId peer;
};
// Open a repair with this peer now, without waiting for rumours or after a failure.
struct RepairNow {
  core::NodeId peer;
};
// An operator is waiting for all members to be in sync. For a few seconds, this node requests their
// roots instead of waiting for their heartbeats.
struct AwaitEquality {};
// Applies the restrictions that the rules of the fleet put on this node (policy/).
struct Restrict {
  bool refuses_writes = false;
  bool slows_repair = false;
};
// From now on, these rules decide how keys with concurrent writes are read. Never null.
struct Combine {
  std::shared_ptr<const core::ConflictRules> rules;
  std::uint64_t document_changes = 0;  // They reflect at least this Status::document_changes.
};
// All restore points and erasures of the fleet. Deliver it only once they are known: the history
// stops keeping a point that is missing here.
struct HistoryRules {
  std::vector<core::Cut> points;
  std::vector<history::Erasure> erasures;
};

// The maximum TTLs that voters have approved: see replica::MaxTtl::Approved.
struct ApprovedTtls {
  std::optional<std::map<core::Bytes, core::Bytes>> documents;
};

// The handshake with the node at this address has ended in a refusal.
struct PeerRefused {
  membership::Address address;  // As dialled; without a port when the peer dialled.
  core::NodeId peer;            // Zero: the peer has not proved that it is a member.
  LinkRefusal reason = LinkRefusal::none;
  bool is_by_peer = false;  // The peer, a member, has refused this node.
  // For a member whose data directory was copied: its proven keys, as in LinkUp.
  std::vector<core::Bytes> keys{};
  core::Duration pause{};  // This node does not dial the address again sooner.
};
// Proven: another process uses a copy of this node's data directory.
struct CopyFound {};

struct LinkDown {
  core::NodeId peer;
  std::string reason;
  // Frames for the peer stay queued, and the link may resume. LinkUp or LinkEnded follows.
  bool may_return = false;
};
// A link that was down will not resume. Its queued frames are lost.
struct LinkEnded {
  core::NodeId peer;
};
// The link makes progress, perhaps within one large frame. Delivered at most once a second.
struct LinkMoved {
  core::NodeId peer;
  bool has_repair_moved = false;  // Some of that progress was within a message of a repair.
};
struct FrameReceived {
  core::NodeId peer;
  Frame frame;
};
// A member has accepted the invitation that this node has shown. This node joins that cluster under
// a new id. Answered by AdminResult, then the process restarts.
struct Welcomed {
  ReplyTo reply_to;
  core::NodeId id;              // Belongs to the key that the member has seen.
  core::Bytes key;              // Its hash.
  core::Bytes voucher;          // For the other members.
  core::Bytes roster;           // The member's, in its stored form.
  membership::Address address;  // Of the inviting member.
  bool is_return = false;       // This node returns to the cluster that has forgotten it.
  core::Bytes inviter_key{};    // Its hash.
  bool is_forced = false;
  bool keeps_data = true;     // If not, its tombstones and expired keys are discarded.
  bool was_confirmed = true;  // Its present membership: see identity/README.md.
  // Only for a join by `[peers] join`, which requires a store without live keys. See
  // StoredIdentity::invitation.
  core::Bytes setting_hash{};
  core::Hlc empty_at{};  // When that was checked. It may be later than node time.
};

// From now on this node has another key, for which its old key vouches. Answered by AdminResult,
// after the effect KeyInForce.
struct KeyRotated {
  ReplyTo reply_to;
  core::Bytes key;  // Its hash.
  core::Bytes voucher;
};

// Changes the join tokens of the cluster. Answered by AdminResult.
struct LocalToken {
  enum class Act {
    add,
    offer,  // Adds the token of the settings, unless the cluster has ever expelled a host.
    revoke,
  };
  ReplyTo reply_to;
  Act act;
  membership::TokenEntry token;  // To revoke it, only its id.
};

// The send queue of the link has fallen below half of its limits.
struct LinkDrained {
  core::NodeId peer;
};

// The longest turn of the driver's loop since the last such event, and whether it served clients.
// The daemon delivers this several times a second during a repair.
struct LoadMeasured {
  core::Duration longest_turn;
  bool has_clients;
};

// An operator has revoked an invitation that these hosts had used. The node forgets those that are
// not in its roster yet, which ends their vouchers. Answered by AdminResult.
struct InvitationRevoked {
  ReplyTo reply_to;
  std::uint64_t invitation = 0;
  std::vector<core::NodeId> hosts;
};

// Whether the operating system reports the wall clock as synchronised; false if that is unknown.
// The daemon delivers this about once a second.
struct WallClockChecked {
  bool is_synchronised = false;
  core::Duration error_bound{};  // The kernel raises it every second. Only NTP lowers it.
};

// The memory that clients' requests and replies use now, or used a moment ago. Zero: negligible.
struct ClientsHold {
  std::size_t bytes;
};

// An application publishes a message to the subscribers of all linked members. The caller delivers
// it to the subscribers on this node.
struct Publish {
  core::Bytes channel;
  core::Bytes text;
  bool is_sharded = false;  // For subscribers of SSUBSCRIBE.
};
// Selects the notifications that this node's applications receive from now on.
struct Listen {
  bool to_publications = false;  // See Published.
  bool to_changes = false;       // See KeysChanged.
  bool to_touched = false;       // See KeysChanged::touched.
  friend bool operator==(const Listen&, const Listen&) = default;
};

// Both ends of a link between a satellite and its upstream are authenticated.
struct SatelliteLinkUp {
  satellite::LinkId link;
  std::shared_ptr<const satellite::Scope> scope;  // Not null. A member has checked its own.
  std::uint64_t process = 0;         // On a satellite: a random number of the upstream's process.
  satellite::Sender sender{};        // Required if the scope has uploads.
  bool has_other_upstreams = false;  // On a satellite: it knows further addresses.
};
struct SatelliteLinkDown {
  satellite::LinkId link;
};
// A request on a member, or a reply on a satellite. The codec has checked only its sizes.
struct SatelliteMessageReceived {
  satellite::LinkId link;
  satellite::Message message;
};

// Answers of the store.
using replica::DiskMeasured;
using replica::StoreRead;
using replica::Synced;
using replica::Written;

using Event = LargeVariant<std::variant<
    TimePassed, DatagramReceived, LinkUp, AddressChanged, BeaconReceived, DialAnswered, PeerRefused,
    CopyFound, LinkDown, LinkEnded, LinkMoved, FrameReceived, LinkDrained, LinkMeasured, Written,
    Synced, StoreRead, DiskMeasured, LocalCall, LocalScan, LocalConflicts, LocalCompare, LocalWhy,
    LocalSurvey, LocalWait, LocalAwait, LocalRescue, LocalVerify, LocalCancel, LocalAdmin,
    LocalForget, InvitationRevoked, LocalLeave, LocalToken, LocalMeet, LocalFollowClock,
    WallClockChecked, Welcomed, KeyRotated, LoadMeasured, ClientsHold, RepairNow, AwaitEquality,
    Restrict, Combine, Publish, Listen, LocalPast, HistoryRules, ApprovedTtls, SatelliteLinkUp,
    SatelliteLinkDown, SatelliteMessageReceived>>;

}
