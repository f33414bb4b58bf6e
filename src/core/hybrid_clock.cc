#include "core/hybrid_clock.h"

#include <algorithm>
#include <chrono>

#include "core/limits.h"

namespace starling::core {

Hlc hlc_of(WallTime wall) {
  const auto ms = std::clamp<std::int64_t>(wall.ms, 0, static_cast<std::int64_t>(Hlc::ms_max));
  return Hlc::from_ms(static_cast<std::uint64_t>(ms));
}

void HybridClock::advance(Hlc date, Instant now) {
  if (!anchor_) anchor_ = {timestamp_.ms(), now};
  const auto slowed = (now - anchor_->at) / limits::clock_lead_slowdown;
  const auto slowed_ms = slowed / std::chrono::milliseconds{1};
  timestamp_ = std::max(timestamp_, hlc_of({static_cast<std::int64_t>(anchor_->ms) + slowed_ms}));
  follow(date, now);
}

void HybridClock::follow(Hlc theirs, Instant now) {
  if (is_future(theirs)) anchor_ = {theirs.ms(), now};
  timestamp_ = std::max(timestamp_, theirs);
}

bool HybridClock::observe(Hlc stamp) {
  if (is_future(stamp)) return false;
  timestamp_ = std::max(timestamp_, stamp);
  return true;
}

std::optional<Hlc> HybridClock::issue(Hlc floor) {
  if (!observe(floor) || timestamp_.value == ~std::uint64_t{0}) return std::nullopt;
  ++timestamp_.value;
  return timestamp_;
}

}
