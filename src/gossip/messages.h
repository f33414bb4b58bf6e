#pragma once
// Heartbeat and rumour messages, as specified in schema/gossip.capnp.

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
  bool catching_up = false;     // The root may differ because rumours are in transit.
  std::uint32_t keys_hash = 0;  // Covers the keys of all members, as the sender knows them.
  bool unready = false;         // The sender has yet to catch up, or was forgotten.
  bool unleased = false;        // No clock lease covers the cut, so the root raises no frontier.
  core::Hlc last_write{};       // The sender has written nothing later. Zero: see the schema.
  friend bool operator==(const Heartbeat&, const Heartbeat&) = default;
};

// A heartbeat sent over a link, together with what the sender knows about the other members. Used
// when ordinary heartbeats do not reach every member. The sets refer to the heartbeat's roster.
struct FullHeartbeat {
  Heartbeat heartbeat;
  std::vector<Level> frontier{};          // The sender's frontier when it computed the root.
  std::vector<Level> acknowledgements{};  // Each member's, as far as the sender knows.
  bool wants_answer = false;              // The receiver answers with its own FullHeartbeat.
  // Until this cut, some member needs every member's frontier and acknowledgement.
  core::Cut needed_until{};
  std::vector<Level> compared{};  // As `frontier`, but roots without a lease count, too.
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
// Enough for every member of the largest roster, plus many former members.
inline constexpr std::size_t bounds_given_max = 8 * 1024;

// The sender has newer records from these writers, but its copy of their writes is complete only up
// to these stamps. The receiver replies once, as soon as it has a higher bound for any of them. An
// empty request asks for all bounds, and gets a reply even if there are none.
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
  // Equal only for objects that share the same list, even after that list is gone. It does not keep
  // the records in memory.
  struct Identity {
    std::weak_ptr<const void> list;
    friend bool operator==(const Identity& a, const Identity& b) {
      return !a.list.owner_before(b.list) && !b.list.owner_before(a.list);
    }
  };

  SharedRecords() : SharedRecords{std::vector<ports::KeyedRecord>{}} {}
  SharedRecords(std::vector<ports::KeyedRecord> records)
      : held_{std::make_shared<std::vector<ports::KeyedRecord>>(std::move(records))} {}
  SharedRecords(std::initializer_list<ports::KeyedRecord> records)
      : SharedRecords{std::vector<ports::KeyedRecord>{records}} {}

  const std::vector<ports::KeyedRecord>& operator*() const { return *held_; }
  const std::vector<ports::KeyedRecord>* operator->() const { return held_.get(); }
  Identity identity() const { return {held_}; }
  // Call these two only while no other SharedRecords holds the same list.
  void append(ports::KeyedRecord record) { held_->push_back(std::move(record)); }
  void replace(std::size_t index, ports::KeyedRecord record) {
    (*held_)[index] = std::move(record);
  }
  // Moves the records out, or copies them when another SharedRecords holds them too.
  std::vector<ports::KeyedRecord> take() && {
    return held_.use_count() == 1 ? std::move(*held_) : *held_;
  }
  friend bool operator==(const SharedRecords& a, const SharedRecords& b) { return *a == *b; }

 private:
  std::shared_ptr<std::vector<ports::KeyedRecord>> held_;
};

// How the sender obtained a message (gossip/trees.h).
enum class Route : std::uint8_t {
  own,     // The sender created it.
  tree,    // Along the tree of its origin.
  detour,  // Over some link that is about to leave that tree.
  repair,  // The sender had missed these records, so its neighbours may have, too.
};

// The number of the newest publication that a node has received from this origin.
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
  // Versions were skipped in favour of successors written up to this timestamp. The receiver's copy
  // of this period is complete only once it has all messages up to that point.
  core::Hlc until{};
  std::uint64_t skipped = 0;  // Sequence numbers consumed in addition to one per record.
  friend bool operator==(const Coalesced&, const Coalesced&) = default;
};

// Records that the sender has just accepted, pushed over a link immediately. Sequence numbers start
// at 1 when the sender starts, and do not count versions that were superseded before they could be
// sent. A gap between two messages on a link means that rumours were dropped and must be repaired.
// Forwarded messages are numbered separately, and gaps between them have no meaning.
struct Rumours {
  std::uint64_t first_sequence = 1;
  SharedRecords records;
  // A client waits until these and all earlier rumours of the link are durable at the receiver.
  bool is_awaited = false;
  Route route = Route::own;
  core::NodeId origin{};  // The node that created the message; zero unless it is in a tree.
  // The message contains everything its origin wrote after this timestamp, up to its newest record,
  // or newer versions. Not meaningful for Route::repair.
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

// Confirms that all rumours on this link up to `through`, or newer records for the same keys, are
// durable on the acknowledging node. `refused` counts the exceptions since the last
// acknowledgement, which are left to repair.
struct RumourAck {
  std::uint64_t through = 0;
  std::uint64_t refused = 0;
  // `through` is the number of a forwarded message, and says only that it was merged or refused.
  bool is_of_forwarded = false;
  friend bool operator==(const RumourAck&, const RumourAck&) = default;
};

// Sent after rumours and echoed back immediately, so that the sender can measure the link's
// throughput no matter how late the receiver syncs (gossip/send_window.h).
struct RumourEcho {
  std::uint64_t number = 0;
  bool is_answer = false;
  friend bool operator==(const RumourEcho&, const RumourEcho&) = default;
};

// Confirms that a repair transferred all differences, and that the sender accepted and synced them
// all. The initiator sends it first, then the responder. See stability/coverage.h.
struct Covered {
  std::uint64_t session = 0;
  core::Cut cut{};                // The first cut of the repair.
  core::Cut ended{};              // Contains all that the sender holds now.
  std::vector<Level> frontier{};  // The sender's at `cut`, when the repair began.
  bool is_partial = false;        // As in stability::FinishedRepair.
  bool is_answer = false;
  friend bool operator==(const Covered&, const Covered&) = default;
};

// All that the sender has stored from `from` on and still holds, except for what the receiver is
// known to have (gossip/delta_log.h). Both timestamps are of the sender's clock.
struct Delta {
  core::Hlc from{};
  core::Hlc until{};              // When the snapshot was taken. The next delta begins there.
  core::Cut cut{};                // The sender will stamp no more writes within this cut.
  std::vector<Level> frontier{};  // The sender's at `cut`.
  std::uint64_t roster_hash = 0;
  core::Hlc horizon{};
  bool wants_answer = false;  // The receiver answers with a delta of its own.
  std::vector<ports::KeyedRecord> records{};
  friend bool operator==(const Delta&, const Delta&) = default;
};
struct DeltaAck {
  core::Hlc until{};  // That of the delta.
  // The sender durably holds all that the receiver stored before then, or successors. Otherwise no
  // delta may follow until a repair has finished.
  bool is_held = false;
  friend bool operator==(const DeltaAck&, const DeltaAck&) = default;
};

}
