#pragma once
// Holds back the replacements (stability/replacement.h) that a repair has fetched from either side
// until the other side has their elements.
//
//   collecting ──all else has moved──▶ checking ──a second walk has ended──▶ releasing
//                                         ▲                                      │
//                                         └────once, if that walk found more─────┘
//
// A node that holds a replacement also holds its elements, or newer versions. However, they may
// have arrived after the session compared their range, or be newer than the cut. The session
// therefore walks again, at a cut that covers the time of the last fetch.
//
// The first walk uses a cut that is about two seconds old, so just after an outage only the second
// walk finds the last missed replacements. A third walk checks those.

#include <cstddef>
#include <set>
#include <vector>

#include "core/range.h"
#include "core/stamp.h"
#include "ports/store.h"

namespace starling::reconcile {

class HeldReplacements {
 public:
  enum class State { collecting, checking, releasing };
  enum class Side { ours, theirs };  // The side that a record comes from.
  using Records = std::vector<ports::KeyedRecord>;

  // Removes the replacements from `records`. Holds them if it has room and a further walk can check
  // them, and leaves the others to the next session. `present`: the cut that covers this moment.
  void hold_back(Records& records, Side from, core::Cut present);
  // The session leaves out elements of this side, so none of its replacements may move.
  void give_up(Side from) { of(from) = {.is_given_up = true}; }
  bool is_empty() const { return size() == 0; }
  // Whether any replacement waits only for the end of the present walk.
  bool has_due() const { return !ours_.due.empty() || !theirs_.due.empty(); }

  // A replacement that the first walk has found is left to the next session.
  bool has_left_any() const { return has_left_any_ || ours_.is_given_up || theirs_.is_given_up; }

  State state() const { return state_; }
  // Returns the first cut at which the next walk may compare. `is_last`: no walk may follow it.
  core::Cut begin_check(bool is_last);
  // What that walk must compare, in key order: all but the elements of other keys.
  std::vector<core::Range> ranges_to_check() const;
  // Returns the next batch; empty: there is none.
  Records release(Side from);

 private:
  struct Held {
    Records fetched{};  // Since the present walk began.
    Records due{};      // Fetched before it.
    bool is_given_up = false;
  };
  Held& of(Side side) { return side == Side::ours ? ours_ : theirs_; }
  std::size_t size() const;

  State state_ = State::collecting;
  Held ours_;
  Held theirs_;
  std::size_t bytes_ = 0;
  bool has_left_any_ = false;
  core::Cut fetched_at_;
  core::Cut holds_until_;  // While checking, only replacements of this cut or earlier are held.
  std::set<core::Stamp> seen_;  // Each walk fetches the held replacements again.
};

}
