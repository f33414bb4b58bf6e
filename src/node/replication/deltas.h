#pragma once
// Keeps two nodes in sync over a saturated link by sending *deltas* (gossip/delta_log.h).
//
// Repairs are wasteful there. Each one lists most keys to find what the sender could have
// remembered, and beside deletes or conflicts it proves nothing until the next one has ended. So a
// finished repair starts a *chain*, in which each delta continues the previous one:
//
//   the side that has left the link to repair ──Delta──▶ the peer, which merges and syncs
//                                             ◀─DeltaAck─
//                                             ◀──Delta─── its own changes, in answer
//                                             ─DeltaAck─▶
//
// Each delta is a proof for its direction: the receiver then holds all that the sender held. A
// chain knows no exceptions. It ends at the first record that is refused or lost, at a change of
// the roster, or if a side has too many changes. Repairs then take over, and may start a new one.
// They also run every few minutes beside the deltas, so that no chain goes unchecked.

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "core/function_ref.h"
#include "gossip/messages.h"
#include "node/context/shared.h"
#include "node/horizon/frontier_gossip.h"
#include "node/progress/peer_progress.h"
#include "node/replication/rumour_traffic.h"

namespace starling::node {

class Deltas {
 public:
  // All outlive this.
  Deltas(Shared& shared, PeerProgress& progress, RumourTraffic& rumours,
         const FrontierGossip& frontier_gossip)
      : shared_{shared},
        progress_{progress},
        rumours_{rumours},
        frontier_gossip_{frontier_gossip} {}

  // Both sides have confirmed a repair that began at this cut. It may be partial.
  void on_repaired(core::NodeId peer, core::Cut cut);
  // The link has ended or has dropped messages, or rumours alone have made the roots equal.
  void end_chain(core::NodeId peer) { chains_.erase(peer); }
  // Sends the deltas that are due. Call it once for each cut. The chains with peers for which
  // `is_allowed` is false end.
  void on_cut(core::FunctionRef<bool(core::NodeId)> is_allowed);
  void on_delta(core::NodeId peer, gossip::Delta delta, bool is_allowed);
  // An acknowledgement of anything but the delta in flight is ignored.
  void on_ack(core::NodeId peer, const gossip::DeltaAck& ack);

  // Deltas are doing the work of repairs with this peer, and the last repair is recent enough.
  bool replaces_repairs(core::NodeId peer) const;

 private:
  // One node holds all that the other stored before `until`, and so all that it held at `cut`.
  struct Held {
    core::Hlc until;
    core::Cut cut;
  };
  struct InFlight {
    Held held;
    core::Instant since;
  };
  struct Chain {
    std::uint64_t number;  // Tells callbacks whether this is still their chain.
    FrontierEpoch epoch;
    core::Hlc horizon;  // Of the first repair.
    core::Hlc began;    // The end of that repair's cut.
    core::Instant repaired_at;
    Held ours;    // By the peer.
    Held theirs;  // By this node.
    std::optional<InFlight> in_flight{};
    std::optional<core::Instant> used_at{};  // When a delta last left or arrived.
    bool owes_answer = false;
    // Whether the last delta in that direction had no records.
    bool has_sent_nothing = false;
    bool has_received_nothing = false;

    core::Cut in_sync_at() const { return std::min(ours.cut, theirs.cut); }
  };

  bool is_valid(const Chain& chain) const;
  // Null unless that chain is still valid.
  Chain* find(core::NodeId peer, std::uint64_t number);
  // Null unless the delta continues a valid chain.
  Chain* continued_by(core::NodeId peer, const gossip::Delta& delta);
  void review_log();
  void keep_log();
  void begin_delta(core::NodeId peer, Chain& chain);
  void send_delta(core::NodeId peer, Chain& chain);
  // The records of `delta` were merged without exception, and are durable.
  void confirm(core::NodeId peer, std::uint64_t number, const gossip::Delta& delta);
  void reject(core::NodeId peer, const gossip::Delta& delta);

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  replica::Clock& clock_ = shared_.clock;
  gossip::DeltaLog& log_ = shared_.delta_log;
  PeerProgress& progress_;
  RumourTraffic& rumours_;
  const FrontierGossip& frontier_gossip_;
  std::map<core::NodeId, Chain> chains_;
  std::set<core::NodeId> merging_;  // The peers of which a delta is being merged.
  std::uint64_t chains_begun_ = 0;
  core::Instant logs_until_{};
};

}
