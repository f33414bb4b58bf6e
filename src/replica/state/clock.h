#pragma once
// The single source of time for a node. All components use this class instead of reading a clock.
//
//   driver ──set_now──┬─▶ monotonic instant ────────────▶ timeouts
//                     └─▶ wall clock ──┬─▶ node time ───▶ stamps, cuts, TTLs, the horizon
//   members ──follow───────────────────┘
//
// core/hybrid_clock.h computes node time. node/clock/clock_guard.h decides whom to follow.

#include <chrono>
#include <cstdint>
#include <optional>

#include "core/hybrid_clock.h"
#include "core/time.h"
#include "replica/state/options.h"

namespace starling::replica {

class Clock {
 public:
  // Resumes above every reading that the previous process has stored or promised to a peer.
  explicit Clock(const Persisted& persisted);

  // ---- the present time -------------------------------------------------------------------------
  // Call before each event. The time stands still until the next call.
  void set_now(core::Now now);
  core::Now present() const { return now_; }
  core::Instant instant() const { return now_.instant; }
  // A deadline that the driver meets in the next turn of its loop. It is rounded down, because the
  // driver's timers count whole milliseconds.
  core::Instant next_turn() const {
    return std::chrono::floor<std::chrono::milliseconds>(now_.instant);
  }
  // Node time. It never goes back.
  core::Hlc hlc() const { return hybrid_.reading(); }
  // How far node time is ahead of the wall clock.
  std::uint64_t lead_ms() const { return hlc().ms() - core::hlc_of(now_.wall).ms(); }
  // The part of that lead which arose because this process saw the wall clock step back.
  std::uint64_t set_back_ms() const { return set_back_ms_; }
  // The reading at the first set_now(), and the time since.
  core::Hlc first_reading() const { return *first_reading_; }
  core::Duration uptime() const { return now_.instant - started_at_; }
  // When the last long suspend ended.
  core::Instant resumed_at() const { return resumed_at_; }

  // ---- stamps: see core::HybridClock ------------------------------------------------------------
  bool is_future(core::Hlc stamp) const { return hybrid_.is_future(stamp); }
  bool observe(core::Hlc stamp) { return hybrid_.observe(stamp); }
  std::optional<core::Hlc> issue_above(core::Hlc floor);
  // The first reading that this process has issued.
  const std::optional<core::Hlc>& first_stamp() const { return first_stamp_; }
  // A persisted bound above all stored stamps, and above all cuts whose root was sent.
  core::Hlc lease() const { return lease_; }
  // Raises the lease if node time has reached it. Returns true then; the caller must persist it.
  bool renew_lease();

  // ---- the clocks of members --------------------------------------------------------------------
  // Moves node time forward to a peer's current reading.
  void follow(core::Hlc theirs) { hybrid_.follow(theirs, now_.instant); }
  // A member agrees with node time. That holds until a restart, a long suspend or a clock jump.
  void confirm();
  bool is_confirmed() const { return is_confirmed_; }
  // The reading at the last confirm(), in this process or an earlier one.
  core::Hlc confirmed_at() const { return confirmed_at_; }
  // Whether a member has another time, or may turn out to have one in a moment.
  void set_disputed(bool is_disputed) { is_disputed_ = is_disputed; }
  // False if node time may be far ahead. Nothing may be removed because of its age then.
  bool is_trusted() const { return is_confirmed_ || !is_disputed_; }
  // Whether only a member can show that node time is right: there are some, and NTP does not.
  void set_needs_confirmation(bool needs) { needs_confirmation_ = needs; }
  // A time that has certainly come, even if this host has booted with a wrong date and hears
  // nobody. It leaves out the time during which the node was not running, until the next confirm().
  core::Hlc certain_time() const;

 private:
  core::HybridClock hybrid_;
  core::Hlc lease_;
  core::Hlc confirmed_at_;
  core::Now now_;
  core::Instant started_at_;
  core::Instant resumed_at_{};
  std::optional<core::Instant> confirmed_instant_;  // Of the last confirm() in this process.
  std::optional<core::Hlc> first_reading_;
  std::optional<core::Hlc> first_stamp_;
  std::uint64_t set_back_ms_ = 0;
  bool is_confirmed_ = false;
  bool is_disputed_ = false;
  bool needs_confirmation_ = false;
};

}
