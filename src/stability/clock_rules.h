#pragma once
// Rules for handling a difference between this node's time and a member's.
//
//   the member is            this node
//   within 10 minutes        follows if it is behind, and is confirmed
//   further ahead            follows only on evidence, or if it joins: see follows()
//   further behind           goes back only on evidence: see must_go_back()
//
// Otherwise the two clocks stay apart. Both nodes accept writes, but the one that is behind refuses
// the other's records. Because they have no cut in common, the horizon does not advance.

#include <algorithm>

#include "core/guards.h"
#include "core/limits.h"
#include "core/stamp.h"
#include "stability/limits.h"

namespace starling::stability {

struct OwnClock {
  core::Hlc reading;
  core::Hlc wall;
  core::Hlc confirmed_at{};  // The reading when a member last agreed with it, in any process.
  bool is_confirmed = false;
  bool has_met_synchronised = false;  // In this process, a synchronised member has confirmed it.
  bool is_joiner = false;
  bool is_wall_synchronised = false;
  bool was_wall_set_back = false;  // This process saw the step back that has caused the lead.

  // False after a boot with an old date.
  bool is_wall_credible() const { return is_wall_synchronised || was_wall_set_back; }
};

struct HeardClock {
  core::Hlc reading;
  core::Hlc wall;
  bool is_confirmed = false;
  bool is_inviter = false;
  bool is_synchronised = false;  // The reading is near a wall clock that NTP has set.
  bool has_kept_time = false;    // It once agreed with this node, and has not jumped since.
};

inline bool are_near(core::Hlc one, core::Hlc other) {
  return std::max(one, other).ms() - std::min(one, other).ms() <= core::limits::clock_follow_ms_max;
}

// Whether this node adopts the later of the two times, and counts as confirmed.
inline bool follows(const OwnClock& ours, const HeardClock& theirs) {
  if (are_near(ours.reading, theirs.reading)) return true;
  if (theirs.reading < ours.reading) return false;
  if (ours.is_joiner && theirs.is_inviter) return true;
  const bool is_in_range = theirs.reading.ms() - ours.reading.ms() <= limits::clock_catch_up_ms_max;
  // This node was off or paused. It would have that time if it had kept running.
  if (theirs.has_kept_time && is_in_range) return true;
  // NTP outweighs a confirmation, because two hosts with the same wrong date confirm each other. It
  // does not disprove a lead that remains after a correction, which the whole cluster may share.
  const bool is_refuted =
      ours.is_wall_synchronised && theirs.wall > ours.wall && !are_near(theirs.wall, ours.wall);
  // When all hosts boot in the morning, nobody is confirmed, and only NTP tells who is right.
  const bool is_better = theirs.is_synchronised && !ours.is_wall_credible();
  // A confirmed node can be behind, too: its VM was paused, or its neighbour has the same old date.
  // But one member's NTP does not outweigh another's.
  const bool has_evidence = ours.is_confirmed
                                ? is_better && (theirs.is_confirmed || !ours.has_met_synchronised)
                                : is_better || theirs.is_confirmed;
  if (!core::meets(core::Guard::ahead_alone, has_evidence && !is_refuted)) return false;
  return ours.is_joiner || is_in_range;
}

// Whether only this node was ahead, in which case it must set aside its future-stamped records. It
// never goes back below `confirmed_at`, because members may hold its records up to that point.
inline bool must_go_back(const OwnClock& ours, core::Hlc theirs) {
  return theirs < ours.reading && !are_near(ours.reading, theirs) && ours.is_wall_credible() &&
         are_near(ours.wall, theirs) &&
         core::meets(core::Guard::ahead_together, theirs >= ours.confirmed_at);
}

}
