#include "core/hybrid_clock.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/limits.h"

namespace starling::core {
namespace {

constexpr auto waiting_slowdown = limits::clock_lead_slowdown * limits::clock_lead_slowdown;

}

Hlc hlc_of(WallTime wall) {
  const auto ms = std::clamp<std::int64_t>(wall.ms, 0, static_cast<std::int64_t>(Hlc::ms_max));
  return Hlc::from_ms(static_cast<std::uint64_t>(ms));
}

Hlc HybridClock::Anchor::slowed(std::int64_t slowdown, Instant now) const {
  const auto passed_ms = (now - at) / slowdown / std::chrono::milliseconds{1};
  return hlc_of({static_cast<std::int64_t>(ms) + passed_ms});
}

void HybridClock::advance(Hlc date, Instant now) {
  if (!anchor_) anchor_ = {timestamp_.ms(), now};
  timestamp_ = std::max(timestamp_, anchor_->slowed(limits::clock_lead_slowdown, now));
  if (waiting_from_)
    timestamp_ = std::max(timestamp_, waiting_from_->slowed(waiting_slowdown, now));
  follow(date, now);
}

void HybridClock::wait_for(Hlc theirs, Instant now) {
  anchor_ = {theirs.ms(), now};
  // Starting over at each call would round the time of a busy link down to a standstill.
  if (!waiting_from_ || waiting_from_->slowed(waiting_slowdown, now).ms() < timestamp_.ms())
    waiting_from_ = {timestamp_.ms(), now};
}

void HybridClock::stop_waiting(Instant now) {
  if (std::exchange(waiting_from_, std::nullopt)) anchor_ = {timestamp_.ms(), now};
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
