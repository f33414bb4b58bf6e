#pragma once
// The messages that nodes exchange: datagrams and link frames. They are specified in
// schema/node.capnp. By the time a frame reaches the node, wire/ and transport/ have validated its
// cluster id, protocol version and sender.

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "core/limits.h"
#include "core/range.h"
#include "core/stamp.h"
#include "diff/messages.h"
#include "gossip/messages.h"
#include "membership/messages.h"
#include "node/api/key_report.h"
#include "node/api/large_variant.h"
#include "node/api/member_metrics.h"
#include "node/api/metering.h"
#include "reconcile/common/messages.h"

namespace starling::node {

// Accompanies the sender's timestamp in every message: see node/clock/clock_guard.h.
struct ClockState {
  // How far the sender's wall clock is from the timestamp. At most one of these is not zero.
  std::uint64_t wall_behind_ms = 0;
  std::uint64_t wall_ahead_ms = 0;
  std::uint64_t lead_ms = 0;  // How far the timestamp is ahead of the sender's date.
  // The evidence for that date, as in core::Date. Most messages omit it.
  std::uint64_t vouched_ms = 0;
  std::uint64_t epoch_ms = 0;
  bool has_date = false;  // Release 0.4 has none, and no source either.
  bool has_source = false;
  // These two make release 0.4 follow the timestamp, so they are false during a lead.
  bool is_confirmed = false;
  bool is_synchronised = false;

  bool has_evidence() const { return epoch_ms != 0; }
  friend bool operator==(const ClockState&, const ClockState&) = default;
};

// One datagram: membership updates, and perhaps a heartbeat.
struct Datagram {
  core::NodeId sender{};
  std::uint64_t incarnation = 0;  // The sender's.
  core::Hlc hlc{};
  membership::Part membership{};
  std::optional<gossip::Heartbeat> heartbeat{};
  ClockState clock{};  // Node::end_turn fills it in.
  // The receiver has answered none of the sender's last questions by datagram.
  bool is_unanswered = false;
  friend bool operator==(const Datagram&, const Datagram&) = default;
};

// A Pub/Sub message of an application. It has no reply; PublicationAck provides flow control.
struct Publication {
  core::Bytes channel;
  core::Bytes text;
  bool is_sharded = false;
  // In a large cluster, this grows with each publication of its origin. Otherwise it is zero.
  std::uint64_t number = 0;
  gossip::Route route = gossip::Route::own;  // Both as in gossip::Rumours.
  core::NodeId origin{};
  friend bool operator==(const Publication&, const Publication&) = default;
};
// The total size of the publications that the sender has consumed since the link came up.
struct PublicationAck {
  std::uint64_t bytes = 0;
  friend bool operator==(const PublicationAck&, const PublicationAck&) = default;
};
// Says whether the sender has subscribers. The receiver assumes none until this message arrives.
struct Interest {
  bool has_subscribers = false;
  friend bool operator==(const Interest&, const Interest&) = default;
};

// Whether a host can carry the traffic between its site and the hubs. Higher values are preferred.
enum class Uplink : std::uint8_t {
  none,
  starting,  // It has a link to a hub, and is still catching up.
  ready,
};

// What the sender needs this link for. Sent when that changes.
struct LinkUse {
  static constexpr std::size_t dependants_max = 64;  // The hosts of a large site.
  static constexpr std::size_t hubs_max = core::limits::small_cluster_peers_max;

  bool is_wanted = false;
  std::uint8_t hops = 0;     // Links to the nearest hub; 0: the sender reaches none, or is one.
  core::NodeId other_hub{};  // From a spoke to a hub: the spoke has a link to this one, too.
  bool wants_relay = false;  // From a hub to a spoke: it needs the messages of that other hub.
  std::vector<core::NodeId> dependants{};  // Spokes that reach a hub only through the sender.

  // See node/overlay/link_economy.h for the rest.
  Uplink uplink = Uplink::none;  // On an unmetered link: the sender's offer to be the gateway.
  // In a small cluster: the members other than spokes that the sender or its gateway is linked to.
  std::vector<core::NodeId> hubs{};
  core::NodeId gateway{};  // From a spoke to a hub: this host makes the link unnecessary.

  friend bool operator==(const LinkUse&, const LinkUse&) = default;
};

// Asks the receiver to dial the sender, or reports the result (node/overlay/dial_tests.h).
struct DialTest {
  bool is_answer = false;
  bool has_passed = false;

  friend bool operator==(const DialTest&, const DialTest&) = default;
};

// Sent when the sender's opinion changes. A new link starts with `lan` at both ends.
struct MeteringUpdate {
  Metering metering = Metering::lan;
  friend bool operator==(const MeteringUpdate&, const MeteringUpdate&) = default;
};

// From a node that accepts no more writes: see node/replication/handover.h.
struct HandoverRequest {
  static constexpr std::size_t writers_max = 64;  // A request is repeated, so it must be small.

  enum class Purpose : std::uint8_t {
    stop,  // These two ask whether the receiver holds all data of the sender.
    leave,
    remove,  // The sender has left for good, and asks to be removed from the roster.
  };

  Purpose purpose = Purpose::stop;
  std::uint64_t number = 0;   // The same in all repetitions. The sender never uses it again.
  core::Cut cut{};            // Contains all that the sender held when its writes ended.
  merkle::Summary records{};  // All that it holds now, whatever their cuts.
  std::uint64_t roster_hash = 0;
  // For each writer, the newest stamp that some member may lack. An empty list proves nothing.
  std::vector<core::Stamp> newest_writes{};
  friend bool operator==(const HandoverRequest&, const HandoverRequest&) = default;
};
// Only `ready` with `holds_all` confirms a handover.
struct HandoverReply {
  enum class Availability : std::uint8_t { not_ready, ready, blocked, stopping, leaving };
  enum class Result : std::uint8_t { missing_records, holds_all, removed };  // Each is durable.

  std::uint64_t number = 0;
  Availability availability = Availability::not_ready;
  Result result = Result::missing_records;
  friend bool operator==(const HandoverReply&, const HandoverReply&) = default;
};

// A question to all members (node/inspect/surveys.h).
struct Survey {
  enum class Topic : std::uint8_t { root, key, metrics, roll_call };

  core::NodeId requester;
  std::uint64_t number = 0;       // Larger in each survey of the requester.
  gossip::Heartbeat heartbeat{};  // For other topics than the root, only the hash of the roster.
  core::NodeId
      dialler{};  // If set, this is no question: it asks that member to dial the requester.
  Topic topic = Topic::root;
  core::Bytes key{};  // Encoded; only for that topic.
  // Roots have differed. Members without this root report their frontier for the requester, and all
  // send their frontiers to their neighbours for a while.
  bool wants_frontiers = false;
  std::uint8_t slot = 0;  // Distinguishes concurrent key surveys from one requester.
  friend bool operator==(const Survey&, const Survey&) = default;
};
// This member holds durably all that the requester held `age` cuts before that of the survey.
struct MemberFrontier {
  std::uint32_t roster_index = 0;
  std::uint32_t age = 0;
  friend bool operator==(const MemberFrontier&, const MemberFrontier&) = default;
};
struct KeyVersion {
  KeyFinding finding;
  gossip::MemberSet holders{};
  friend bool operator==(const KeyVersion&, const KeyVersion&) = default;
};
// The answers that the sender and the nodes behind it have collected so far. Members are numbered
// in the order of the requester's roster.
struct SurveyReply {
  core::NodeId requester;
  std::uint64_t number = 0;
  // In a roll call: the members that have answered, and those whose removal they veto.
  gossip::MemberSet equal{};
  gossip::MemberSet different{};  // From the root; for a key: from all of `versions`.
  std::vector<KeyVersion> versions{};
  std::vector<MemberMetrics> metrics{};     // Only those that were in no earlier reply.
  std::vector<MemberFrontier> frontiers{};  // Likewise.
  friend bool operator==(const SurveyReply&, const SurveyReply&) = default;
};

// One frame of a link. A Datagram in it has neither sender nor timestamp: those of the frame
// count.
using StreamBody =
    LargeVariant<std::variant<membership::Introduction, gossip::Rumours, gossip::RumourAck,
                              gossip::FullHeartbeat, gossip::HeartbeatRequest, reconcile::Message,
                              diff::Message, Datagram, Publication, PublicationAck, Interest,
                              membership::Claims, gossip::TreeUpdate, gossip::NewHorizon, LinkUse,
                              Survey, SurveyReply, gossip::RumourEcho, gossip::Covered, DialTest,
                              gossip::BoundsRequest, gossip::BoundsReply, MeteringUpdate,
                              HandoverRequest, HandoverReply, gossip::Delta, gossip::DeltaAck>>;
struct Frame {
  core::Hlc hlc;  // The sender's, in every frame.
  StreamBody body;
  ClockState clock{};  // Node::end_turn fills it in.
  friend bool operator==(const Frame&, const Frame&) = default;
};

}
