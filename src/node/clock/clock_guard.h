#pragma once
// Guards the data against a wrong clock. clock_watch.h compares this node's clock with those of the
// members; this class acts on the result. It lets writes wait or refuses them, moves the common
// clock, or restarts the node. The time itself belongs to replica/state/clock.h.

#include <cstdint>
#include <optional>

#include "node/clock/clock_watch.h"
#include "node/context/shared.h"
#include "node/horizon/horizon_tracker.h"
#include "node/roster/joining.h"

namespace starling::node {

class ClockGuard {
 public:
  // The references outlive this.
  ClockGuard(Shared& shared, Joining& joining, HorizonTracker& tracker)
      : shared_{shared},
        joining_{joining},
        tracker_{tracker},
        watch_{shared.options.clock_ahead_ms_max} {}

  // A message of `peer` carried this reading. Only the readings of members count.
  void on_heard(core::NodeId peer, core::Hlc hlc, const core::ClockLead& lead);
  // Call it after on_heard() for its frame.
  void on_probe(core::NodeId peer, ClockProbe probe);
  // The peer has introduced itself. Its process has run for `uptime`.
  void on_introduced(core::NodeId peer, core::Duration uptime);
  // Judges the clock by the readings heard so far. Call it at least once a second, and at
  // next_deadline().
  void judge_clock();
  std::optional<core::Instant> next_deadline() const;

  // If this node's readings are far ahead of its wall clock, says so in each message of the turn.
  void fill_lead(Effects& effects);
  const ClockWatch& watch() const { return watch_; }

 private:
  // Returns whether the common clock will soon follow that of the members. Writes wait for that.
  bool settle_common_clock();

  Shared& shared_;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  Joining& joining_;
  HorizonTracker& tracker_;
  ClockWatch watch_;
};

}
