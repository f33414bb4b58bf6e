#pragma once
// The single source of time for a node. All components use this class instead of reading a clock.
//
//   driver ──set_now──┬─▶ monotonic instant ─────────────────────▶ timeouts
//                     └─▶ wall clock ──▶ date ──▶ node time ─────▶ stamps, cuts, TTLs, the horizon
//   members ─────────────────adopt_date───┘          │
//           ─────────────────follow──────────────────┘
//
// See stability/date.h and core/hybrid_clock.h. node/clock/clock_guard.h decides whom to follow.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

#include "core/hybrid_clock.h"
#include "core/time.h"
#include "replica/state/options.h"
#include "stability/date.h"

namespace starling::replica {

class Clock {
 public:
  // Resumes above every timestamp that the previous process has stored or promised to a peer.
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
  // Node time. It never goes back within a process.
  core::Hlc hlc() const { return hybrid_.timestamp(); }
  stability::NodeTime node_time() const { return {hlc().signed_ms(), date().ms}; }
  // Node time minus the wall clock. It is negative if the wall clock is known to be fast.
  std::int64_t ahead_of_wall_ms() const {
    return node_time().ms - static_cast<std::int64_t>(core::hlc_of(now_.wall).ms());
  }
  // The timestamp at the first set_now(), and the time since.
  core::Hlc first_timestamp() const { return *first_timestamp_; }
  core::Duration uptime() const { return now_.instant - started_at_; }
  // When the last long suspend ended.
  core::Instant resumed_at() const { return resumed_at_; }

  // ---- stamps: see core::HybridClock ------------------------------------------------------------
  bool is_future(core::Hlc stamp) const { return hybrid_.is_future(stamp); }
  bool observe(core::Hlc stamp);
  std::optional<core::Hlc> issue_above(core::Hlc floor);
  // The first timestamp that this process has issued.
  const std::optional<core::Hlc>& first_stamp() const { return first_stamp_; }

  // ---- what survives a restart ------------------------------------------------------------------
  // A restart resumes at the lease, which is above every timestamp that a batch depends on.
  core::Hlc lease() const { return lease_; }
  // Only a rewind goes below the lease, and never below the floor. The floor is above all stored
  // stamps, and all timestamps given to commit_to(). While the time is confirmed, the two are
  // equal.
  core::Hlc floor() const { return floor_; }
  // This timestamp, which is not in the future, is about to be stored or promised to a peer.
  void commit_to(core::Hlc timestamp) { committed_ = std::max(committed_, timestamp); }
  // What floor() has to cover.
  core::Hlc committed() const { return std::max(floor_, committed_); }
  // Raises the lease and the floor as needed. If it returns true, persist lease() and saved().
  bool renew_lease();
  stability::SavedClock saved() const;

  // ---- the date ---------------------------------------------------------------------------------
  const stability::Date& date() const { return tracker_.date(); }
  bool follows_ntp() const { return tracker_.follows_ntp(); }
  bool expects_source() const { return tracker_.expects_source(); }
  void set_synchronised(bool is_synchronised);
  void adopt_date(const stability::Date& theirs);
  void share_epoch(std::int64_t epoch_ms) { tracker_.share_epoch(epoch_ms); }
  // Whether the date has jumped back since the last call.
  bool take_has_gone_back() { return std::exchange(has_gone_back_, false); }

  // ---- the clocks of members --------------------------------------------------------------------
  // Moves node time forward to a peer's current timestamp.
  void follow(core::Hlc theirs) { hybrid_.follow(theirs, now_.instant); }
  // A member agrees with node time. That holds until a restart, a long suspend or a clock jump.
  void confirm();
  bool is_confirmed() const { return is_confirmed_; }
  // The timestamp at the last confirm(), in this process or an earlier one.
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
  // The same, unless the date is over a day ahead. It keeps up on a host that is offline for
  // months.
  core::Hlc probable_time() const;

  // ---- on a satellite ---------------------------------------------------------------------------
  // The next reply may come from another member, or from one that has been off.
  void on_upstream_link() { is_upstream_new_ = true; }
  // Takes the timestamp of a reply. No member follows a satellite, so one that has got ahead of an
  // upstream with a lead has to wait for it.
  void on_upstream_time(core::Hlc theirs, bool has_lead);
  // The least time that the members should have reached, if node time is clearly ahead of that.
  std::optional<std::uint64_t> members_time_if_apart() const;

 private:
  // `expected` is what the clock would read without a jump.
  void follow_date(stability::NodeTime expected);
  // The least time that the upstream has reached, if it has kept running.
  std::int64_t upstream_ms() const;

  stability::DateTracker tracker_;
  core::HybridClock hybrid_;
  core::Hlc lease_;
  core::Hlc floor_;
  core::Hlc committed_{};
  core::Hlc confirmed_at_;
  core::Now now_;
  core::Instant started_at_;
  core::Instant resumed_at_{};
  std::optional<core::Instant> confirmed_instant_;  // Of the last confirm() in this process.
  std::optional<core::Hlc> first_timestamp_;
  std::optional<core::Hlc> first_stamp_;
  core::Hlc upstream_time_{};  // Of the reply that was delayed least.
  core::Instant upstream_heard_at_{};
  bool is_upstream_new_ = true;
  bool has_gone_back_ = false;
  bool has_unsaved_date_ = false;
  bool is_confirmed_ = false;
  bool is_disputed_ = false;
  bool needs_confirmation_ = false;
};

}
