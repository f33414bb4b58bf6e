#pragma once
// Identifies the member that is holding back the horizon, and decides when to warn the operator:
// after ten minutes, and then once an hour.
//
// It measures how long the oldest delete has been waiting for acknowledgements. This is at most the
// age of the lowest acknowledgement, so it stays short while the horizon advances. Only time
// observed by this process counts, because after a night offline every acknowledgement is hours
// old.
//
// If the wait is longer than usual, the watch reports the member whose data we are furthest behind
// on, which is either offline or out of sync with us. If we hold every member's data, it reports
// the member with the lowest acknowledgement.

#include <optional>
#include <vector>

#include "core/ids.h"
#include "core/limits.h"
#include "core/stamp.h"
#include "core/time.h"

namespace starling::node {

class HorizonWatch {
 public:
  struct Member {
    core::NodeId id;
    core::Cut frontier;      // We hold all that the member held as of this cut.
    core::Cut acknowledged;  // The member holds all that any member held as of this cut.
    bool is_away = false;
  };
  struct Observation {
    core::NodeId self;
    bool is_waited_for = false;      // Records wait to be purged.
    bool is_frozen = false;          // This node is frozen, so it is the one that lacks data.
    bool is_short_of_space = false;  // Its disk is too full for the records of a peer.
    core::Cut newest;                // Our newest cut.
    std::uint64_t step_seconds = core::limits::horizon_step_seconds;
    std::vector<Member> members;  // The roster, this node included.
  };
  struct Held {
    core::NodeId by;
    core::Cut acknowledged;  // The member is known to be complete up to here.
    core::Instant since;     // When the wait began.
  };

  // Call it every few seconds. A pause of over a minute, as in a suspend, restarts the wait.
  void look(const Observation& observation, core::Instant now);
  const std::optional<Held>& held() const { return held_; }
  // Returns true if a warning is due now, and then false for an hour.
  bool take_due(core::Instant now);

 private:
  core::Instant looked_at_;
  std::optional<core::Instant> waiting_since_;
  std::optional<Held> held_;
  std::optional<core::Instant> logged_at_;
};

}
