#include "replica/state/clock.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "replica/limits.h"
#include "stability/clock_rules.h"

namespace starling::replica {

Clock::Clock(const Persisted& persisted)
    : hybrid_{std::max({persisted.clock_lease, persisted.horizon, persisted.completeness,
                        persisted.acknowledged})},
      lease_{persisted.clock_lease},
      confirmed_at_{persisted.clock_confirmed},
      is_confirmed_{persisted.was_clock_set_back} {}

void Clock::set_now(core::Now now) {
  if (first_reading_ && now.instant == now_.instant && now.wall == now_.wall) return;
  const auto before = std::exchange(now_, now);
  const auto jump_ms = hybrid_.advance(now);
  if (!first_reading_) {
    first_reading_ = hlc();
    started_at_ = now.instant;
    is_confirmed_ &= stability::are_near(hlc(), lease_);
    return;
  }
  if (jump_ms > core::limits::clock_jump_ms) {
    is_confirmed_ = false;
    is_disputed_ = true;
  }
  // The kernel takes the length of a suspend from the real-time clock, which may be wrong.
  if (now.instant - before.instant > std::chrono::milliseconds{core::limits::clock_follow_ms_max}) {
    is_confirmed_ = false;
    resumed_at_ = now.instant;
  }
  if (now.wall < before.wall)
    set_back_ms_ += static_cast<std::uint64_t>(before.wall.ms - now.wall.ms);
  set_back_ms_ = std::min(set_back_ms_, lead_ms());
}

std::optional<core::Hlc> Clock::issue_above(core::Hlc floor) {
  const auto issued = hybrid_.issue(floor);
  if (!first_stamp_) first_stamp_ = issued;
  return issued;
}

bool Clock::renew_lease() {
  if (hlc() < lease_) return false;
  const auto end_ms = std::min(hlc().ms() + limits::clock_lease_ms, core::Hlc::ms_max);
  lease_ = std::max(hlc(), core::Hlc::from_ms(end_ms));
  return true;
}

void Clock::confirm() {
  is_confirmed_ = true;
  confirmed_at_ = hlc();
  confirmed_instant_ = now_.instant;
}

core::Hlc Clock::certain_time() const {
  if (is_confirmed_ || !needs_confirmation_) return hlc();
  const auto running = now_.instant - confirmed_instant_.value_or(started_at_);
  const auto running_ms = static_cast<std::uint64_t>(running / std::chrono::milliseconds{1});
  return core::Hlc::from_ms(std::min(hlc().ms(), confirmed_at_.ms() + running_ms));
}

}
