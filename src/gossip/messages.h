#pragma once
// Heartbeats and rumours. The specification is schema/gossip.capnp.

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/ids.h"
#include "core/stamp.h"
#include "gossip/member_sets.h"
#include "merkle/summary.h"
#include "ports/store.h"

namespace starling::gossip {

// The small periodic message that carries a node's settled root. Two roots can be compared only if
// cut, horizon, roster and digest version are the same.
struct Heartbeat {
  core::Cut cut{};
  merkle::Summary root{};
  core::Hlc horizon{};
  std::uint64_t roster_hash = 0;
  core::Hlc acknowledgement{};  // The sender holds all that any member held below this.
  std::uint16_t digest_version = 0;
  bool frozen = false;          // The sender takes part in no repair.
  bool catching_up = false;     // Its root may differ because rumours are still on their way.
  std::uint32_t keys_hash = 0;  // Covers the keys of all members, as the sender knows them.
  bool unready = false;         // The sender has yet to catch up, or was forgotten.
  friend bool operator==(const Heartbeat&, const Heartbeat&) = default;
};

// A heartbeat over a link, with what its sender knows about the other members. It is sent where
// ordinary heartbeats do not reach every member. The sets are of the roster that the heartbeat
// names.
struct FullHeartbeat {
  Heartbeat heartbeat;
  std::vector<Level> frontier{};          // The sender's frontier when it computed the root.
  std::vector<Level> acknowledgements{};  // Each member's, as far as the sender knows.
  bool wants_answer = false;              // The receiver answers with its own FullHeartbeat.
  // Some member needs the frontiers and acknowledgements of all until this cut.
  core::Cut needed_until{};
  friend bool operator==(const FullHeartbeat&, const FullHeartbeat&) = default;
};

// The sender has a new horizon, which is durable. Neighbours cannot compare roots until both have
// it.
struct NewHorizon {
  core::Hlc horizon;
  std::uint64_t roster_hash = 0;
  friend bool operator==(const NewHorizon&, const NewHorizon&) = default;
};

// Asks the receiver to send its newest heartbeat over this link.
struct HeartbeatRequest {
  friend bool operator==(const HeartbeatRequest&, const HeartbeatRequest&) = default;
};

inline constexpr std::size_t bounds_asked_max = 128;
// Room for all members of the largest roster, and many former ones.
inline constexpr std::size_t bounds_given_max = 8 * 1024;

// The sender has later records of these writers, but holds all their writes only up to these
// stamps. The receiver answers once, as soon as it has a higher bound for any of them.
// An empty request asks for all bounds, and is answered even if there are none.
struct BoundsRequest {
  std::vector<core::Stamp> bounds{};  // At most bounds_asked_max.
  friend bool operator==(const BoundsRequest&, const BoundsRequest&) = default;
};
// A node that covers the sender at `cut` holds all writes of these origins up to these stamps, or
// their successors.
struct BoundsReply {
  std::vector<core::Stamp> bounds{};  // At most bounds_given_max.
  core::Cut cut{};
  friend bool operator==(const BoundsReply&, const BoundsReply&) = default;
};

// An immutable list of records. It is shared, because the rumour log and the messages queued for
// every peer hold the same records.
class SharedRecords {
 public:
  SharedRecords() : SharedRecords{std::vector<ports::KeyedRecord>{}} {}
  SharedRecords(std::vector<ports::KeyedRecord> records)
      : held_{std::make_shared<std::vector<ports::KeyedRecord>>(std::move(records))} {}
  SharedRecords(std::initializer_list<ports::KeyedRecord> records)
      : SharedRecords{std::vector<ports::KeyedRecord>{records}} {}

  const std::vector<ports::KeyedRecord>& operator*() const { return *held_; }
  const std::vector<ports::KeyedRecord>* operator->() const { return held_.get(); }
  // Equal for all that share one list.
  const void* identity() const { return held_.get(); }
  // Call these two only while no other SharedRecords holds the same list.
  void append(ports::KeyedRecord record) { held_->push_back(std::move(record)); }
  void replace(std::size_t place, ports::KeyedRecord record) {
    (*held_)[place] = std::move(record);
  }
  // Moves the records out, or copies them when another SharedRecords holds them too.
  std::vector<ports::KeyedRecord> take() && {
    return held_.use_count() == 1 ? std::move(*held_) : *held_;
  }
  friend bool operator==(const SharedRecords& a, const SharedRecords& b) { return *a == *b; }

 private:
  std::shared_ptr<std::vector<ports::KeyedRecord>> held_;
};

// How a message has come to its sender (gossip/trees.h).
enum class Route : std::uint8_t {
  own,     // The sender has made it.
  tree,    // Along the tree of its origin.
  detour,  // Over some link that is about to leave that tree.
  repair,  // The sender had missed these records, so its neighbours may have, too.
};

// The number of the newest publication that a node has got from this origin.
struct LastPublication {
  core::NodeId origin;
  std::uint64_t number = 0;

  friend bool operator==(const LastPublication&, const LastPublication&) = default;
};

// Changes which messages the receiver forwards to the sender. At first it forwards all.
struct TreeUpdate {
  std::vector<core::NodeId> graft{};  // The sender has no parent in the trees of these origins.
  std::vector<core::NodeId> prune{};
  std::vector<LastPublication> heard{};  // For those of `graft` that have published.
  friend bool operator==(const TreeUpdate&, const TreeUpdate&) = default;
};

// Says that a message of rumours, or one before it, leaves out versions (gossip/coalescing.h).
struct Coalesced {
  core::Hlc newest{};  // The message stands for all writes after Rumours::follows up to here.
  // Versions were left out for successors that were made up to this reading. The receiver holds
  // this period only when it has the messages up to there.
  core::Hlc until{};
  std::uint64_t skipped = 0;  // The sequences that the message uses beside those of its records.
  friend bool operator==(const Coalesced&, const Coalesced&) = default;
};

// Records that the sender has just accepted, pushed over a link at once. Sequences number the
// records that the sender has accepted since its start, from 1, without versions that were
// superseded before they could be sent. A gap between two messages of a link means that rumours
// were dropped; a repair session will move those records. Messages that the sender forwards have
// numbers of their own instead, and gaps between these mean nothing.
struct Rumours {
  std::uint64_t first_sequence = 1;
  SharedRecords records;
  // A client waits until these and all earlier rumours of the link are durable at the receiver.
  bool is_awaited = false;
  Route route = Route::own;
  core::NodeId origin{};  // The node that has made the message; zero unless it is in a tree.
  // The message has all that its maker wrote after this reading, up to its newest record, or newer
  // versions. Without meaning for Route::repair.
  core::Hlc follows{};
  std::optional<Coalesced> coalesced{};
  // An earlier message was sent on this link. Set only until the link's first acknowledgement.
  bool has_predecessor = false;

  // Sequence of the last record; for an empty message, of the record before it.
  std::uint64_t through() const {
    return first_sequence + records->size() + (coalesced ? coalesced->skipped : 0) - 1;
  }
  friend bool operator==(const Rumours&, const Rumours&) = default;
};

// All rumours of this link up to `through` survive power loss at the sender of this message, or
// newer records of the same keys do. The exception is `refused` rumours since the last
// acknowledgement, which a repair session will move.
struct RumourAck {
  std::uint64_t through = 0;
  std::uint64_t refused = 0;
  // `through` is the number of a forwarded message, and says only that it was merged or refused.
  bool is_of_forwarded = false;
  friend bool operator==(const RumourAck&, const RumourAck&) = default;
};

// Travels behind rumours, and is sent back at once. So its sender learns what the link carries,
// however late the receiver syncs (gossip/send_window.h).
struct RumourEcho {
  std::uint64_t number = 0;
  bool is_answer = false;
  friend bool operator==(const RumourEcho&, const RumourEcho&) = default;
};

// A repair has moved all that differed, and the sender has refused nothing and holds it durably.
// The initiator says so first, and the responder answers in kind. See stability/coverage.h.
struct Covered {
  std::uint64_t session = 0;
  core::Cut cut{};                // The first cut of the repair.
  core::Cut ended{};              // Contains all that the sender holds now.
  std::vector<Level> frontier{};  // The sender's at `cut`, when the repair began.
  bool is_partial = false;        // As in stability::FinishedRepair.
  bool is_answer = false;
  friend bool operator==(const Covered&, const Covered&) = default;
};

}
