#pragma once
// Decides whose clock was wrong when the stamps of a node are far ahead of its wall clock. Its wall
// clock was set back, or the process has started with an earlier time. Pure: the members that were
// heard lately are the witnesses.
//
//   most members have stamped as far ahead   all were ahead: they go on above their newest stamps
//   no member is heard                       the same, on trial until members are heard
//   most members read what our wall says     this node was ahead alone: it sets aside what it
//                                            stamped ahead, and takes a new id
//
// A member that was down or is new follows the common clock of the others if they are at least as
// many as the members that agree with its own clock. If they are fewer, they move their clock back.
// So one member can neither pull the others ahead nor hold them back.
//
// Some members may have been down while the others went on, and have gone on from older stamps.
// Then all were ahead, and the one furthest ahead counts.

#include <cstdint>
#include <optional>
#include <span>

namespace starling::stability {

// Times are in milliseconds. See core/common_clock.h.
struct HeardClock {
  std::int64_t common;  // The member's common clock minus ours.
  std::int64_t wall;    // The member's wall clock minus ours.
  bool has_lead;        // It says that its common clock is ahead of its wall clock.
};
struct OwnClock {
  std::int64_t stamped;      // How far our newest stamps are ahead of our common clock.
  std::int64_t lead = 0;     // How far our common clock is ahead of our wall clock.
  bool is_on_trial = false;  // The lead is provisional: no member has confirmed it yet.
  // The wall clock was set back while this process ran. Other members may be corrected a little
  // later.
  bool was_set_back = false;
};

struct ClockVerdict {
  enum class Kind : std::uint8_t {
    agreed,     // Nothing is to be done.
    unclear,    // Our wall clock may be the wrong one: refuse writes.
    soon,       // A decision follows within seconds. Only node/clock/clock_watch.h returns this.
    go_on,      // The common clock moves forward by `by`, to our newest stamps.
    follow,     // It moves forward by `by`, to that of the other members.
    give_way,   // It moves back by `by`: most members have a lower one.
    set_aside,  // This node was ahead alone.
  };
  Kind kind;
  std::int64_t by = 0;

  friend bool operator==(const ClockVerdict&, const ClockVerdict&) = default;
};

// Clocks that differ by `tolerance_ms` or less agree.
ClockVerdict vote(const OwnClock& ours, std::span<const HeardClock> members,
                  std::int64_t tolerance_ms);

// Returns the error of our wall clock in milliseconds if most members agree with our stamps but not
// with our wall clock. The error matters because TTLs follow the wall clock.
std::optional<std::int64_t> wall_off_by(std::span<const HeardClock> members,
                                        std::int64_t tolerance_ms);

}
