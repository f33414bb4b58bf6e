#pragma once
// Decides when a node rests. A root that raises frontiers is a promise never to stamp within its
// cut again, and that promise costs a sync (LocalWriter::after_leased). A resting node marks its
// roots as unleased instead. They are still compared, so only the frontiers stand still.
//
//   news, or a wait ──▶ wants leased roots ──60 s──▶ only gives them ──30 s──▶ rests
//
// No rule of safety depends on this class. A node that wants leased roots asks each peer that sends
// another kind, and every node leases a cut every ten minutes.

#include <cstdint>
#include <optional>

#include "gossip/messages.h"

namespace starling::node {

class Rest {
 public:
  struct Facts {
    gossip::Heartbeat ours{};    // At the newest cut.
    bool is_waiting = false;     // This node or another member waits for frontiers to rise.
    core::Cut least_frontier{};  // It stands still while a member is absent.
  };

  // Call it for each cut whose root is sent. Counting calls makes it immune to jumps of the clock.
  void on_cut(Facts facts);
  // A peer is likely to want leased roots now.
  void wake();

  bool wants_leased_roots() const { return wanting_cuts_ > 0; }
  bool is_resting() const { return last_ && waking_cuts_ == 0; }

 private:
  std::optional<Facts> last_;  // None before the first cut.
  // The number of cuts that are left in each state.
  std::uint64_t wanting_cuts_ = 0;
  std::uint64_t waking_cuts_ = 0;
  std::uint64_t patient_cuts_ = 0;
};

}
