#include "core/common_clock.h"

#include <algorithm>
#include <chrono>

namespace starling::core {
namespace {

// After the clocks of all members were ahead, their common clock loses one second in this many, so
// it makes up an hour in four days. If it lost time faster, a reading that a member sent some
// seconds ago would seem to be ahead.
constexpr std::int64_t common_clock_slowness = 100;

std::int64_t ms_between(Instant from, Instant to) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(to - from).count();
}

}

WallTime CommonClock::read(Now now) {
  auto reading = now.wall;
  if (course_) {
    const auto passed = ms_between(course_->last.at, now.instant);
    const auto slow = passed - passed / common_clock_slowness;
    reading = std::max(reading, WallTime{course_->last.reading.ms + slow});
    if (reading == now.wall) course_.reset();
  }
  if (reading >= newest_.reading) newest_ = {reading, now.instant};
  return reading;
}

WallTime CommonClock::undisturbed(Now now) const {
  return {newest_.reading.ms + ms_between(newest_.at, now.instant)};
}

void CommonClock::go_on_from(WallTime reading, Now now) {
  course_.reset();
  newest_ = {};
  if (reading > now.wall) course_ = {{reading, now.instant}, {reading, now.instant}};
}

void CommonClock::keep_up_with(WallTime theirs, Now now) {
  const auto ours = read(now);
  if (!course_ || theirs <= ours) return;
  const auto& begun = course_->begun;
  const WallTime fastest{begun.reading.ms + ms_between(begun.at, now.instant)};
  if (fastest > ours) course_->last = {std::min(theirs, fastest), now.instant};
}

}
