#pragma once
// What a node does about the clock of a member. The host with the wrong clock pays, and nothing
// that has left a node is taken back.
//
// Each node has a date, which may go back (stability/date.h), and node time, which only waits for
// the date (core/hybrid_clock.h). decide_date() says whose date wins. The other functions concern
// node time. All times are milliseconds.

#include <cstdint>

#include "stability/date.h"

namespace starling::stability {

struct OwnClock {
  std::int64_t time = 0;  // Node time.
  Date date{};
  std::int64_t wall = 0;
  std::int64_t floor = 0;         // Node time cannot go back below this without losing something.
  std::int64_t confirmed_at = 0;  // Members may hold this node's records up to here.
  bool is_confirmed = false;
  bool is_joiner = false;
  bool follows_ntp = false;     // The source of the date is on this host.
  bool expects_source = false;  // See DateTracker.

  std::int64_t lead() const { return time - date.ms; }
};

struct HeardClock {
  std::int64_t time = 0;
  Date date{};
  bool is_inviter = false;
  bool has_agreed_lately = false;  // By our monotonic clock, which stands still during a pause.
  // A delayed message looks early, but the delays of several messages differ. This is how long the
  // member's dates have had the same distance from ours.
  std::int64_t steady_for = 0;
  std::int64_t apart_for = 0;  // How long its node times have been over a minute from ours.

  std::int64_t lead() const { return time - date.ms; }
};

// The first row that applies decides. All but `keep` take the member's date.
enum class DateRule : std::uint8_t {
  keep,
  inviter,     // This node is joining, and its inviter is later.
  pause,       // Both have the same epoch, but the member is far later: this node was paused.
  source,      // Only the member has a source.
  fresher,     // Both have one, the dates hardly differ, and NTP has vouched for its date later.
  nearby,      // It is later, but by little. Otherwise two time servers could split the cluster.
  catch_up,    // Neither has a source, and it has been far later for a minute.
  correction,  // Neither has a source, and it agrees with our wall clock, which was set back.
};

DateRule decide_date(const OwnClock& ours, const HeardClock& theirs);

// The clock of a member on release 0.4, which sends only its node time.
Date date_of_release_0_4(const OwnClock& ours, std::int64_t time, bool is_synchronised);

// Whether this node moves its node time forward to the member's.
bool follows_time(const OwnClock& ours, const HeardClock& theirs);

// Whether the two can exchange records and compare roots, or soon will.
bool are_in_step(const OwnClock& ours, const HeardClock& theirs);
// Whether a member that is in step confirms this node's time, which then cannot go back.
bool may_be_confirmed(const OwnClock& ours);

// Whether the node times of the two differ by more than a delay can explain.
bool are_apart(const OwnClock& ours, const HeardClock& theirs);

// Which of two nodes that are apart has the wrong time.
enum class Blame : std::uint8_t {
  ours,
  theirs,
  probably_ours,  // Neither leads nor sources tell, and its epoch is not younger.
};
Blame blame(const OwnClock& ours, const HeardClock& theirs);

// After its date has gone back: whether the node restarts at max(date, floor), under the same id.
bool should_rewind(const OwnClock& ours);
// Whether it would take too long to wait for the date. The node then sets aside what it has written
// while ahead, and takes a new id.
bool must_set_aside(const OwnClock& ours, const HeardClock& theirs);

}
