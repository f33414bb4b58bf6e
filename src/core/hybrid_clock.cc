#include "core/hybrid_clock.h"

#include <algorithm>
#include <chrono>

namespace starling::core {
namespace {

// Node time loses one part in this many. That is well above the error of a crystal, so even the
// fastest member cannot keep a lead alive, and it lengthens a TTL by only 0.1%.
constexpr std::int64_t slew_divisor = 1000;

}

Hlc hlc_of(WallTime wall) {
  const auto ms = std::clamp<std::int64_t>(wall.ms, 0, static_cast<std::int64_t>(Hlc::ms_max));
  return Hlc::from_ms(static_cast<std::uint64_t>(ms));
}

std::uint64_t HybridClock::advance(Now now) {
  if (!anchor_) anchor_ = {reading_.ms(), now.instant};
  const auto passed = now.instant - anchor_->at;
  const auto slewed_ms = (passed - passed / slew_divisor) / std::chrono::milliseconds{1};
  reading_ = std::max(reading_, hlc_of({static_cast<std::int64_t>(anchor_->ms) + slewed_ms}));

  // After a long suspend the slew alone amounts to many seconds, which are no jump.
  const auto expected_ms =
      anchor_->ms + static_cast<std::uint64_t>(passed / std::chrono::milliseconds{1});
  const auto wall = hlc_of(now.wall);
  follow(wall, now.instant);
  return wall.ms() - std::min(wall.ms(), expected_ms);
}

void HybridClock::follow(Hlc theirs, Instant now) {
  if (is_future(theirs)) anchor_ = {theirs.ms(), now};
  reading_ = std::max(reading_, theirs);
}

bool HybridClock::observe(Hlc stamp) {
  if (is_future(stamp)) return false;
  reading_ = std::max(reading_, stamp);
  return true;
}

std::optional<Hlc> HybridClock::issue(Hlc floor) {
  if (!observe(floor) || reading_.value == ~std::uint64_t{0}) return std::nullopt;
  ++reading_.value;
  return reading_;
}

}
