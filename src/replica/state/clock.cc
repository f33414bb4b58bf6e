#include "replica/state/clock.h"

#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {

Clock::Clock(std::uint64_t ahead_ms_max, core::Hlc lease)
    : ahead_ms_max_{ahead_ms_max}, hybrid_{{ahead_ms_max, limits::clock_lease_ms}, lease} {}

void Clock::set_now(core::Now now) {
  now_ = now;
  common_ = common_clock_.read(now);
  const auto reading = hlc();
  if (first_reading_) return;
  first_reading_ = reading;
  started_at_ = now.instant;
}

void Clock::move_common_clock(std::int64_t by_ms) {
  common_clock_.go_on_from({common_.ms + by_ms}, now_);
  set_now(now_);
}

bool Clock::observe(core::Hlc theirs) {
  if (!hybrid_.observe(common_, theirs)) return false;
  common_clock_.keep_up_with({static_cast<std::int64_t>(theirs.ms())}, now_);
  return true;
}

core::Hlc Clock::newest_acceptable() const {
  return core::Hlc::from_ms(core::hlc_of(common_).ms() + ahead_ms_max_);
}

std::optional<core::Hlc> Clock::issue_above(core::Hlc floor) {
  const auto issued = hybrid_.issue(common_, floor);
  if (!first_stamp_) first_stamp_ = issued;
  return issued;
}

bool Clock::are_stamps_far_ahead() const {
  return stamps_ahead_ms() > core::limits::clock_wait_ms_max;
}

}
