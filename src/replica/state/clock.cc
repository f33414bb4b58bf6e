#include "replica/state/clock.h"

#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

using namespace std::chrono_literals;

core::Hlc with_lease(core::Hlc timestamp) {
  const auto end_ms = std::min(timestamp.ms() + limits::clock_lease_ms, core::Hlc::ms_max);
  return std::max(timestamp, core::Hlc::from_ms(end_ms));
}

stability::SavedClock saved_in(const Persisted& persisted) {
  return stability::SavedClock::decode(persisted.clock, persisted.clock_lease);
}

}

Clock::Clock(const Persisted& persisted)
    : tracker_{saved_in(persisted)},
      hybrid_{std::max({persisted.clock_lease, persisted.horizon, persisted.completeness,
                        persisted.acknowledged})},
      lease_{persisted.clock_lease},
      floor_{saved_in(persisted).floor},
      confirmed_at_{saved_in(persisted).confirmed_at} {}

void Clock::set_now(core::Now now) {
  if (first_timestamp_ && now.instant == now_.instant && now.wall == now_.wall) return;
  const auto passed_ms = (now.instant - std::exchange(now_, now).instant) / 1ms;
  const auto before = node_time();
  tracker_.advance(now);
  if (!first_timestamp_) {
    hybrid_.advance(core::hlc_of({date().ms}), now.instant);
    first_timestamp_ = hlc();
    started_at_ = now.instant;
    return;
  }
  if (passed_ms > core::limits::clock_near_ms) {
    is_confirmed_ = false;
    resumed_at_ = now.instant;
  }
  follow_date({before.ms + passed_ms, before.date_ms + passed_ms});
}

void Clock::set_synchronised(bool is_synchronised) {
  const auto before = node_time();
  tracker_.set_synchronised(is_synchronised);
  follow_date(before);
}

void Clock::adopt_date(const stability::Date& theirs) {
  const auto before = node_time();
  tracker_.adopt(theirs);
  follow_date(before);
}

void Clock::follow_date(stability::NodeTime expected) {
  hybrid_.advance(core::hlc_of({date().ms}), now_.instant);
  if (date().ms - expected.ms > core::limits::clock_jump_ms) {
    is_confirmed_ = false;
    is_disputed_ = true;
  }
  if (expected.date_ms - date().ms > core::limits::clock_jump_ms)
    has_gone_back_ = has_unsaved_date_ = true;
}

bool Clock::observe(core::Hlc stamp) {
  if (!hybrid_.observe(stamp)) return false;
  commit_to(stamp);
  return true;
}

std::optional<core::Hlc> Clock::issue_above(core::Hlc floor) {
  const auto issued = hybrid_.issue(floor);
  if (issued) commit_to(*issued);
  if (!first_stamp_) first_stamp_ = issued;
  return issued;
}

bool Clock::renew_lease() {
  const auto before = std::pair{lease_, floor_};
  if (hlc() >= lease_) lease_ = with_lease(hlc());
  if (is_confirmed_) floor_ = lease_;
  if (committed_ >= floor_) floor_ = std::min(lease_, with_lease(committed_));
  return std::exchange(has_unsaved_date_, false) || before != std::pair{lease_, floor_};
}

stability::SavedClock Clock::saved() const {
  stability::SavedClock saved{.confirmed_at = confirmed_at_, .floor = floor_};
  tracker_.save_to(saved);
  return saved;
}

void Clock::confirm() {
  is_confirmed_ = true;
  confirmed_at_ = hlc();
  confirmed_instant_ = now_.instant;
}

core::Hlc Clock::probable_time() const {
  return std::max(certain_time(), core::hlc_of({node_time().ms - core::limits::clock_lead_ms_max}));
}

void Clock::on_upstream_time(core::Hlc theirs, bool has_lead) {
  if (std::exchange(is_upstream_new_, false) || theirs.signed_ms() > upstream_ms()) {
    upstream_time_ = theirs;
    upstream_heard_at_ = now_.instant;
  }
  if (!has_lead) return hybrid_.stop_waiting(now_.instant);
  if (hlc().signed_ms() > upstream_ms())
    hybrid_.wait_for(core::hlc_of({upstream_ms()}), now_.instant);
}

std::int64_t Clock::upstream_ms() const {
  const auto slowed = (now_.instant - upstream_heard_at_) / core::limits::clock_lead_slowdown;
  return upstream_time_.signed_ms() + slowed / 1ms;
}

// The members may have a lead of their own, so the date is only a lower bound for their time.
std::optional<std::uint64_t> Clock::members_time_if_apart() const {
  const auto members_ms = std::max(date().ms, upstream_ms());
  if (hlc().signed_ms() - members_ms <= core::limits::clock_close_ms) return std::nullopt;
  return static_cast<std::uint64_t>(members_ms);
}

core::Hlc Clock::certain_time() const {
  if (is_confirmed_ || !needs_confirmation_) return hlc();
  const auto running = now_.instant - confirmed_instant_.value_or(started_at_);
  const auto running_ms = static_cast<std::uint64_t>(running / 1ms);
  return core::Hlc::from_ms(std::min(hlc().ms(), confirmed_at_.ms() + running_ms));
}

}
