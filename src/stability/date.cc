#include "stability/date.h"

#include <chrono>
#include <utility>

#include "core/byte_reader.h"
#include "core/hybrid_clock.h"
#include "core/little_endian.h"
#include "stability/limits.h"

namespace starling::stability {
namespace {

using namespace std::chrono_literals;

// A date without a source loses one part in this many. That is well above the error of a crystal,
// so members that follow each other cannot drift away from all their wall clocks.
constexpr std::int64_t slew_divisor = 1000;

}

// NTP normally corrects the hardware clock, too, and a wrong guess puts the date behind by the
// whole error. So one boot is enough only for an error that does little harm.
std::int64_t BootError::expected_lead_ms() const {
  const auto expected_max =
      is_repeated ? core::limits::clock_lead_ms_max : limits::clock_guessed_error_ms_max;
  return ms <= expected_max ? ms : 0;
}

core::Bytes SavedClock::encode() const {
  auto bytes = core::little_endian(confirmed_at.value) + core::little_endian(floor.value);
  for (const auto ms : {date_ms, fast_by_ms, source_at_ms, boot_error.ms})
    bytes += core::little_endian(static_cast<std::uint64_t>(ms));
  return bytes + core::little_endian(boot_error.is_repeated ? 1 : 0);
}

SavedClock SavedClock::decode(core::BytesView bytes, core::Hlc lease) {
  core::ByteReader in{bytes};
  const auto confirmed_at = in.timestamp();
  if (bytes.size() < 7 * 8)
    return {.confirmed_at = confirmed_at, .floor = lease, .date_ms = lease.signed_ms()};
  const auto read_ms = [&] {
    return static_cast<std::int64_t>(std::min(in.number(), core::Hlc::ms_max));
  };
  return {.confirmed_at = confirmed_at,
          .floor = in.timestamp(),
          .date_ms = read_ms(),
          .fast_by_ms = read_ms(),
          .source_at_ms = read_ms(),
          .boot_error = {.ms = read_ms(), .is_repeated = in.number() != 0}};
}

DateTracker::DateTracker(const SavedClock& saved)
    : saved_{saved},
      date_{.ms = saved.date_ms},
      fast_by_ms_{saved.fast_by_ms},
      fast_at_boot_ms_{saved.fast_by_ms},
      boot_error_{saved.boot_error},
      source_at_ms_{saved.source_at_ms} {}

void DateTracker::start(core::Now now) {
  now_ = started_ = now;
  was_corrected_earlier_ = wall_ms() - fast_by_ms_ < date_.ms - core::limits::clock_close_ms;
  if (was_corrected_earlier_) fast_by_ms_ = 0;
  follow_wall_clock();
  date_.epoch_ms = date_.ms;
}

void DateTracker::advance(core::Now now) {
  if (!now_) return start(now);
  const auto wall_before_ms = wall_ms();
  const auto passed = now.instant - std::exchange(*now_, now).instant;
  run_for(passed);

  const auto step_ms = wall_ms() - wall_before_ms - passed / 1ms;
  // Only the next check tells whether NTP has made this step.
  if (std::abs(step_ms) > core::limits::clock_close_ms) ntp_ = Ntp::absent;
  if (step_ms < -core::limits::clock_close_ms)
    fast_by_ms_ = std::max<std::int64_t>(0, fast_by_ms_ + step_ms);

  // The kernel takes the length of a suspend from the real-time clock, which may be wrong.
  const bool was_suspended = passed / 1ms > core::limits::clock_near_ms;
  if (was_suspended) {
    ntp_ = Ntp::absent;
    date_.vouched_ms = 0;
  }
  follow_wall_clock();
  if (was_suspended) date_.epoch_ms = date_.ms;
}

void DateTracker::run_for(core::Duration passed) {
  fraction_ += date_.has_source() ? passed : passed - passed / slew_divisor;
  date_.ms = core::hlc_of({date_.ms + fraction_ / 1ms}).signed_ms();
  fraction_ %= 1ms;
}

void DateTracker::set_synchronised(bool is_synchronised) {
  if (!is_synchronised) ntp_ = Ntp::absent;
  if (is_synchronised && ntp_ == Ntp::absent) ntp_ = Ntp::followed;
  follow_wall_clock();
}

void DateTracker::follow_wall_clock() {
  const bool agrees = wall_ms() >= date_.ms - core::limits::clock_close_ms;
  if (ntp_ == Ntp::outvoted && (agrees || !date_.has_source())) ntp_ = Ntp::followed;

  if (ntp_ == Ntp::followed) {
    step_to(wall_ms());
    date_.vouched_ms = date_.ms;
  } else if (const auto corrected_ms = wall_ms() - fast_by_ms_;
             !date_.has_source() && corrected_ms > date_.ms) {
    step_to(corrected_ms);
  }
  measure_wall_clock();
}

void DateTracker::adopt(const Date& theirs) {
  if (ntp_ == Ntp::followed) ntp_ = Ntp::outvoted;
  const bool is_far = std::abs(theirs.ms - date_.ms) > core::limits::clock_near_ms;
  date_ = {theirs.ms, theirs.vouched_ms,
           std::min(theirs.ms, is_far ? theirs.epoch_ms : date_.epoch_ms)};
  fraction_ = {};
  measure_wall_clock();
}

void DateTracker::step_to(std::int64_t ms) {
  const bool is_jump = std::abs(ms - date_.ms) > core::limits::clock_jump_ms;
  date_.epoch_ms = is_jump ? ms : std::min(ms, date_.epoch_ms);
  date_.ms = ms;
  fraction_ = {};
}

void DateTracker::measure_wall_clock() {
  if (!date_.has_source()) return;
  source_at_ms_ = date_.ms;
  const auto error_ms = wall_ms() - date_.ms;
  fast_by_ms_ = error_ms > core::limits::clock_close_ms ? error_ms : 0;
  measure_boot_error();
  fast_at_boot_ms_ = std::max(fast_by_ms_, boot_error_.expected_lead_ms());
}

void DateTracker::measure_boot_error() {
  const auto uptime_ms = (now_->instant - started_.instant) / 1ms;
  const auto started_ms = date_.ms - uptime_ms;
  const auto error_ms = core::hlc_of(started_.wall).signed_ms() - started_ms;
  // The monotonic clock counts from the kernel's boot. A long absence counts as a boot, too.
  const auto booted_ms = started_ms - started_.instant.time_since_epoch() / 1ms;
  const bool was_off_long =
      !was_corrected_earlier_ && started_ms - saved_.date_ms > limits::clock_restart_ms_max;
  const bool has_booted = booted_ms > saved_.date_ms || was_off_long;
  const auto& before = saved_.boot_error;
  if (error_ms <= core::limits::clock_close_ms) {
    boot_error_ = has_booted ? BootError{} : before;
    return;
  }
  const bool is_same = std::abs(error_ms - before.ms) <= core::limits::clock_near_ms;
  boot_error_ = {.ms = error_ms, .is_repeated = is_same && (has_booted || before.is_repeated)};
}

bool DateTracker::expects_source() const {
  return source_at_ms_ != 0 && date_.ms - source_at_ms_ < limits::clock_catch_up_ms;
}

void DateTracker::save_to(SavedClock& saved) const {
  saved.date_ms = date_.ms;
  saved.fast_by_ms = fast_at_boot_ms_;
  saved.source_at_ms = source_at_ms_;
  saved.boot_error = boot_error_;
}

std::int64_t DateTracker::wall_ms() const { return core::hlc_of(now_->wall).signed_ms(); }

}
