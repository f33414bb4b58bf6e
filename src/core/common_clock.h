#pragma once
// The clock that stamps, cuts and the horizon follow. Normally it is the wall clock. After the
// clocks of all members were ahead and have been set right, it goes on from their newest stamps,
// but slower than real time, until the wall clock has caught up:
//
//        set right │   ·· common clock: 15 s in 16 s of real time
//                  │·· ╱
//               ╱··│  ╱
//              ╱   │ ╱ wall clock
//                   ╱
//
// Whether it goes on or falls back is decided elsewhere (stability/clock_vote.h). TTLs follow
// the wall clock, always.

#include <cstdint>
#include <optional>

#include "core/time.h"

namespace starling::core {

// The state of its clock that a node sends with each clock reading.
struct ClockLead {
  std::uint64_t ms = 0;    // The lead over the wall clock; 0 if within the allowed clock skew.
  bool is_common = false;  // The members' common clock has this lead; others may follow it.

  friend bool operator==(const ClockLead&, const ClockLead&) = default;
};

class CommonClock {
 public:
  // Never behind the wall clock.
  WallTime read(Now now);
  // The reading that this clock would have if the wall clock had not been set back since the newest
  // reading. Members that were ahead together agree on it, whenever each of them was corrected.
  WallTime undisturbed(Now now) const;
  // Continues from `reading`. If that is not ahead of the wall clock, this clock follows the wall
  // clock again.
  void go_on_from(WallTime reading, Now now);
  // A member's common clock reads a little more than ours: keeps up with it. This only makes up for
  // our own slowness: since go_on_from(), the clock never runs faster than real time. So no member
  // can pull it ahead.
  void keep_up_with(WallTime theirs, Now now);
  // How far it is ahead of the wall clock.
  std::uint64_t lead_ms(Now now) { return static_cast<std::uint64_t>(read(now).ms - now.wall.ms); }

 private:
  struct Mark {
    WallTime reading;
    Instant at;
  };
  struct Course {
    Mark begun;  // Set by go_on_from().
    Mark last;   // The clock has been running slowly since this mark.
  };
  std::optional<Course> course_;  // None: it is the wall clock.
  Mark newest_{};
};

}
