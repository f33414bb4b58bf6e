#include "core/hybrid_clock.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"

namespace starling::core {
namespace {

Hlc plus_ms(Hlc hlc, std::uint64_t ms) {
  return Hlc::from_ms(std::min(hlc.ms() + ms, Hlc::ms_max));
}

}

Hlc hlc_of(WallTime wall) {
  const auto ms = std::clamp<std::int64_t>(wall.ms, 0, static_cast<std::int64_t>(Hlc::ms_max));
  return Hlc::from_ms(static_cast<std::uint64_t>(ms));
}

HybridClock::HybridClock(ClockOptions options, Hlc lease)
    : options_{options}, lease_{lease}, last_{lease}, issued_{lease} {
  STARLING_ASSERT(options.lease_ms > 1);
}

Hlc HybridClock::read(WallTime wall) {
  const bool is_first = !std::exchange(has_started_, true);
  const bool ran_before = lease_ != Hlc{};
  last_ = std::max(last_, plus_ms(hlc_of(wall), is_first && ran_before ? options_.lease_ms : 0));
  return last_;
}

std::optional<Hlc> HybridClock::issue(WallTime wall, Hlc floor) {
  if (is_too_far_ahead(wall, floor)) return std::nullopt;
  const auto above = std::max(last_, floor);
  if (above.value == ~std::uint64_t{0}) return std::nullopt;  // Refuse; never wrap around.
  last_ = std::max(hlc_of(wall), Hlc{above.value + 1});
  issued_ = last_;
  return last_;
}

bool HybridClock::observe(WallTime wall, Hlc heard) {
  if (is_too_far_ahead(wall, heard)) return false;
  last_ = std::max(last_, heard);
  return true;
}

bool HybridClock::observe_stored(WallTime wall, Hlc stamp) {
  if (!observe(wall, stamp)) return false;
  issued_ = std::max(issued_, stamp);
  return true;
}

bool HybridClock::is_too_far_ahead(WallTime wall, Hlc heard) const {
  return heard.ms() > hlc_of(wall).ms() + options_.ahead_ms_max && heard > last_;
}

std::optional<Hlc> HybridClock::lease_to_persist(WallTime wall) {
  const auto used = std::max(last_, hlc_of(wall));
  if (plus_ms(used, options_.lease_ms / 2) < lease_) return std::nullopt;
  lease_ = plus_ms(used, options_.lease_ms);
  issued_ = std::max(issued_, lease_);
  return lease_;
}

bool HybridClock::must_refuse_writes(WallTime wall) const { return is_stuck_at(last_, wall); }

bool HybridClock::was_ahead_in_vain(WallTime wall) const {
  return is_stuck_at(last_, wall) && !is_stuck_at(issued_, wall);
}

std::uint64_t HybridClock::ahead_ms(WallTime wall) const {
  return last_.ms() - std::min(last_.ms(), hlc_of(wall).ms());
}

bool HybridClock::is_stuck_at(Hlc reading, WallTime wall) const {
  return reading.ms() > hlc_of(wall).ms() + options_.ahead_ms_max + options_.lease_ms;
}

}
