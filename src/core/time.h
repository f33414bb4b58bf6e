#pragma once
// Two kinds of time, both passed as arguments. `Instant` is monotonic, includes suspends, and
// measures deadlines. `WallTime` is the host's date and may jump. NodeClock has no now(), so pure
// code cannot ask for the time.

#include <chrono>
#include <cstdint>
#include <optional>

namespace starling::core {

struct NodeClock {
  using rep = std::int64_t;
  using period = std::nano;
  using duration = std::chrono::nanoseconds;
  using time_point = std::chrono::time_point<NodeClock>;
  static constexpr bool is_steady = true;
};

using Duration = NodeClock::duration;
using Instant = NodeClock::time_point;

// Whole milliseconds, rounded towards zero.
constexpr std::int64_t ms_of(Duration duration) { return duration / std::chrono::milliseconds{1}; }

// Milliseconds since 1970-01-01 UTC.
struct WallTime {
  std::int64_t ms = 0;

  friend auto operator<=>(const WallTime&, const WallTime&) = default;
};

// Both clocks, read once per turn of the event loop and passed with every event.
struct Now {
  Instant instant;
  WallTime wall;
};

// Sets `earliest` to the earlier of the two moments. An empty optional means "never".
template <typename Moment>
void keep_earlier(std::optional<Moment>& earliest, const std::optional<Moment>& other) {
  if (other && (!earliest || *other < *earliest)) earliest = other;
}

}
