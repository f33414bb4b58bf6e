#pragma once
// A node's estimate of the true time. Unlike node time (core/hybrid_clock.h), the date may go back.
//
//   the date has                 it follows
//   NTP on this host             the wall clock
//   a source, but no NTP now     the monotonic clock; the wall clock is ignored
//   no source                    the wall clock forwards, less the amount by which that was fast
//
// A date has a source for an hour after NTP has vouched for it, on this host or on a member.
// clock_rules.h decides when a node takes a member's date.

#include <algorithm>
#include <cstdint>
#include <optional>

#include "core/bytes.h"
#include "core/limits.h"
#include "core/stamp.h"
#include "core/time.h"

namespace starling::stability {

// A date, and the evidence for it. All fields are milliseconds since 1970.
struct Date {
  std::int64_t ms = 0;
  // When NTP last vouched for it; 0: never. An age would be renewed by its own echo.
  std::int64_t vouched_ms = 0;
  // Since when it has run without a start, a long suspend or a jump, on some member.
  std::int64_t epoch_ms = 0;

  bool has_source() const {
    return vouched_ms != 0 && ms - vouched_ms < core::limits::clock_source_ms;
  }
  std::int64_t age_ms() const { return ms - epoch_ms; }

  friend bool operator==(const Date&, const Date&) = default;
};

// How far the wall clock was ahead at the last boot, as a source has shown afterwards.
struct BootError {
  std::int64_t ms = 0;
  bool is_repeated = false;  // The boot before it had the same error.

  // How far the clock will probably be ahead at the next boot, even if NTP corrects it now.
  std::int64_t expected_lead_ms() const;

  friend bool operator==(const BootError&, const BootError&) = default;
};

// What a node remembers of its clock across a restart, besides the lease.
struct SavedClock {
  core::Hlc confirmed_at{};  // Node time when a member last agreed with it.
  core::Hlc floor{};         // Above all stored stamps and promised cuts.
  std::int64_t date_ms = 0;
  std::int64_t fast_by_ms = 0;    // How far the wall clock will probably be ahead at the next boot.
  std::int64_t source_at_ms = 0;  // The last date that had a source.
  BootError boot_error{};

  // Seven numbers of 8 bytes. Release 0.4 stored only the first, so its floor and date are `lease`.
  core::Bytes encode() const;
  static SavedClock decode(core::BytesView bytes, core::Hlc lease);

  friend bool operator==(const SavedClock&, const SavedClock&) = default;
};

class DateTracker {
 public:
  explicit DateTracker(const SavedClock& saved);

  // Call it before anything else, and whenever time has passed.
  void advance(core::Now now);
  // Whether NTP vouches for the wall clock. A step or a long suspend withdraws that.
  void set_synchronised(bool is_synchronised);
  // Continues with the date of a member.
  void adopt(const Date& theirs);
  // A member has the same date, and has kept it since then.
  void share_epoch(std::int64_t epoch_ms) { date_.epoch_ms = std::min(date_.epoch_ms, epoch_ms); }

  const Date& date() const { return date_; }
  bool follows_ntp() const { return ntp_ == Ntp::followed; }
  // Whether the date has had a source within the last week, and so will probably get one again.
  bool expects_source() const;
  // Fills in the fields that concern the date.
  void save_to(SavedClock& saved) const;

 private:
  enum class Ntp : std::uint8_t {
    absent,
    followed,
    outvoted,  // A member has another time server, which is ahead of ours.
  };

  void start(core::Now now);
  void run_for(core::Duration passed);
  void follow_wall_clock();
  void step_to(std::int64_t ms);
  void measure_wall_clock();
  void measure_boot_error();
  std::int64_t wall_ms() const;

  SavedClock saved_;  // By the previous process.
  Date date_;
  core::Duration fraction_{};  // Of a millisecond, which `date_` omits.
  Ntp ntp_ = Ntp::absent;
  std::optional<core::Now> now_;
  core::Now started_{};
  std::int64_t fast_by_ms_;  // Of the wall clock as it is now.
  std::int64_t fast_at_boot_ms_;
  BootError boot_error_;
  // The clock had been corrected before this process began, which says nothing about a boot.
  bool was_corrected_earlier_ = false;
  std::int64_t source_at_ms_;
};

// Node time and the date at one moment. Converts between durations and deadlines in node time,
// which runs slowly while it is ahead of the date.
struct NodeTime {
  std::int64_t ms = 0;
  std::int64_t date_ms = 0;  // Never above `ms`.

  std::int64_t lead_ms() const { return ms - date_ms; }
  // The node time after this duration. A duration that is not positive ends in the past.
  std::int64_t after(std::int64_t duration_ms) const {
    if (duration_ms <= 0) return ms + duration_ms;
    const auto slowed = (duration_ms - 1) / core::limits::clock_lead_slowdown + 1;
    return std::max(ms + slowed, date_ms + duration_ms);
  }
  // The inverse of after().
  std::int64_t until(std::int64_t deadline_ms) const {
    if (deadline_ms <= ms) return deadline_ms - ms;
    return std::min((deadline_ms - ms) * core::limits::clock_lead_slowdown, deadline_ms - date_ms);
  }
};

// How long it takes until a lead has worn off.
constexpr std::int64_t end_of_lead_ms(std::int64_t lead_ms) {
  return lead_ms * core::limits::clock_lead_slowdown / (core::limits::clock_lead_slowdown - 1);
}

}
