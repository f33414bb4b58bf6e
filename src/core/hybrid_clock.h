#pragma once
// Node time, and the hybrid logical clock on top of it. Stamps, cuts and TTLs all use this clock.
//
// Node time follows the node's date (stability/date.h) forward, but never back. While it is ahead
// of the date, it advances with the monotonic clock at a quarter of its speed.

#include <cstdint>
#include <optional>

#include "core/stamp.h"
#include "core/time.h"

namespace starling::core {

// The wall clock as a timestamp. A date before 1970 or after year 10889 comes from a broken clock:
// it becomes the first or the last timestamp that 48 bits can hold.
Hlc hlc_of(WallTime wall);

class HybridClock {
 public:
  // All stamps will be above `resumed`.
  explicit HybridClock(Hlc resumed) : timestamp_{resumed} {}

  void advance(Hlc date, Instant now);
  // Moves node time forward to a peer's timestamp. `now` must not precede the moment at which the
  // peer read its clock; otherwise two nodes would keep pushing each other ahead.
  void follow(Hlc theirs, Instant now);
  // Lets a peer catch up that is behind, but also ahead of the date, and so runs no faster than
  // this clock. Until then, node time advances at a quarter of the peer's speed.
  void wait_for(Hlc theirs, Instant now);
  void stop_waiting(Instant now);

  // Never decreases.
  Hlc timestamp() const { return timestamp_; }
  bool is_future(Hlc stamp) const { return stamp.ms() > timestamp_.ms(); }
  // Makes all later stamps larger than `stamp`. Returns false, and changes nothing, if `stamp` is
  // in the future: a stamp never moves node time.
  bool observe(Hlc stamp);
  // Returns a timestamp above `floor` and all earlier ones; none if `floor` is in the future, or if
  // the 64 bits are used up.
  std::optional<Hlc> issue(Hlc floor = {});

 private:
  struct Anchor {
    std::uint64_t ms;
    Instant at;

    Hlc slowed(std::int64_t slowdown, Instant now) const;
  };

  Hlc timestamp_;
  std::optional<Anchor> anchor_;  // Where the date or a peer last set node time, or that peer was.
  std::optional<Anchor> waiting_from_;  // Where the last wait for a peer began.
};

}
