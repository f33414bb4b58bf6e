#pragma once
// What this node knows of one peer's clock: an interval, as in NTP (RFC 5905, section 8). Delay
// widens the interval, and never moves it off the truth.
//
//   lower bound   every message was stamped before it arrived. The largest of 10 to 20 s counts
//   upper bound   the answer to a probe was stamped after the probe left
//
// Both are kept relative to the monotonic clock, so that a step of our own clock shows at once.

#include <cstdint>
#include <optional>

#include "core/common_clock.h"
#include "core/stamp.h"
#include "core/time.h"

namespace starling::node {

class PeerClock {
 public:
  // `over_wall`: the lead of this reading over the peer's wall clock.
  void on_heard(core::Hlc theirs, const core::ClockLead& over_wall, core::Instant now);
  // The reading of the last on_heard() was taken after `sent_at`.
  void on_answered(core::Instant sent_at);

  // The peer's reading minus ours, in milliseconds.
  struct Offset {
    std::int64_t least;
    std::optional<std::int64_t> most;  // None: not probed since the peer's clock last jumped.
  };
  Offset offset(core::Hlc ours, core::Instant now) const;
  Offset wall_offset(core::Hlc ours, core::Instant now) const {
    return offset(core::Hlc::from_ms(ours.ms() + over_wall_.ms), now);
  }

  bool is_fresh(core::Instant now) const;
  core::Instant heard_at() const { return heard_at_; }
  const core::ClockLead& over_wall() const { return over_wall_; }

 private:
  // Forgets both bounds, except what the last reading shows.
  void start_over();

  core::Hlc reading_{};
  core::Instant heard_at_{};
  core::ClockLead over_wall_{};
  // These three are readings minus the monotonic clock, in milliseconds.
  std::int64_t least_ = 0;         // Of the messages since `period_began_`.
  std::int64_t least_before_ = 0;  // Of the period before.
  std::optional<std::int64_t> most_;
  core::Instant period_began_{};
};

}
