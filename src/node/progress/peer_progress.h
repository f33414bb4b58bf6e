#pragma once
// How far each member has got: when it was last in sync with this node, and up to where it holds
// this node's writes. All evidence from comparisons enters through record(), which decides who
// learns of it. README.md has the rules.
//
//   heartbeats ─┐                ┌─▶ Stability ─▶ purges, readiness, the receiver of a handover
//   repairs ────┼──▶ record() ───┼─▶ in_sync_at() ─▶ status, `check`, this node's condition
//   surveys ────┘                └─▶ holds_our_writes_to() ─▶ WAIT, `ack = "2"`, shutdown
//   acknowledgements ─▶ RumourLog ───▲

#include <cstddef>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "core/function_ref.h"
#include "core/id_map.h"
#include "gossip/heartbeats.h"
#include "membership/membership.h"
#include "node/context/shared.h"
#include "node/overlay/neighbours.h"
#include "node/progress/equality.h"
#include "node/progress/evidence.h"

namespace starling::node {

class PeerProgress {
 public:
  // For the components above this one.
  struct Callbacks {
    std::function<void(core::NodeId)> on_equal_heartbeat;
    // The peer durably holds all that this node held up to the timestamp, or successors.
    std::function<void(core::NodeId, core::Hlc)> on_held;
  };

  // The references outlive this.
  PeerProgress(Shared& shared, const membership::Membership& members, const Neighbours& neighbours,
               gossip::Heartbeats& heartbeats, Callbacks callbacks)
      : shared_{shared},
        members_{members},
        neighbours_{neighbours},
        heartbeats_{heartbeats},
        callbacks_{std::move(callbacks)} {}

  void record(core::NodeId peer, Evidence evidence);
  // Call it in each turn, with the newest cut that has settled.
  void on_cut(core::Cut newest);

  // ---- is it in sync? Never remove a record because of these: only Stability may allow that.
  // The newest cut at which each of the two nodes held all that the other held.
  std::optional<core::Cut> in_sync_at(core::NodeId peer) const;
  // For judge_equality(). The caller adds `has_equal_neighbour` and `repair_problem`.
  EqualityFacts facts_of(const membership::Member& member) const;
  // See EqualityFacts. Visits all neighbours.
  bool has_equal_neighbour() const;
  // What this node reports about most of its neighbours: `differs`, `uncompared`, or neither.
  membership::Condition condition() const;

  // ---- does it hold our writes?
  // The peer durably holds all writes of this process up to here, or their successors.
  core::Hlc holds_our_writes_to(core::NodeId peer) const;
  // The number of members that hold this write. In a large cluster, only neighbours count.
  std::size_t holders_of(core::Hlc written) const;
  // The highest such timestamp among the members that get this node's rumours, and that count.
  core::Hlc held_by_a_receiver(core::FunctionRef<bool(core::NodeId)> counts) const {
    return shared_.rumours.held_by_one(counts);
  }

 private:
  // What neither Heartbeats, RumourLog nor Stability knows of a member.
  struct Row {
    struct Surveyed {
      std::optional<core::Cut> equal_at{};
      core::Cut frontier{};  // Its frontier for this node.
      core::Cut differs_since{};
      core::Instant differs_until{};
    };
    Surveyed surveyed{};
    // These two are kept only in a small cluster.
    core::Hlc held{};  // By comparisons. RumourLog knows that only of the members that it serves.
    // The highest Stability::compared_of(). A new roster lowers frontiers for the sake of deletes,
    // but the old ones still show that records were arriving.
    core::Cut highest_frontier{};
  };

  void apply(core::NodeId peer, EqualHeartbeat&& equal);
  void apply(core::NodeId peer, const EqualAfterRepair& equal);
  void apply(core::NodeId peer, const CoveringRepair& covering);
  void apply(core::NodeId peer, const MergedDelta& delta);
  void apply(core::NodeId peer, const DeliveredDelta& delta);
  void apply(core::NodeId peer, const SurveyedEqual& answer);
  void apply(core::NodeId peer, const SurveyedDifferent& answer);
  void apply(core::NodeId peer, const SurveyedFrontier& answer);
  // The peer durably holds all that this node's tree held at the cut, or successors.
  void raise_held(core::NodeId peer, core::Cut cut);

  Row row_of(core::NodeId peer) const;
  // In whole seconds, up to the newest cut.
  core::Duration age_of(core::Cut cut) const;
  // The neighbours that lead to the rest of the cluster.
  std::vector<core::NodeId> outward_neighbours() const;
  bool is_uncompared_with(const membership::Member& member) const;

  Shared& shared_;
  stability::Stability& stability_ = shared_.replica.storage.stability;
  const membership::Membership& members_;
  const Neighbours& neighbours_;
  gossip::Heartbeats& heartbeats_;
  const Callbacks callbacks_;
  core::IdMap<Row> rows_;
  core::Cut cut_;  // The newest one, and when it was reached: a clock may stand still.
  core::Instant cut_at_;
};

}
