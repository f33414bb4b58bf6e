#pragma once
// The owner of a node's time. Every part of the node asks this class; none reads a clock itself.
//
//   driver ──set_now──┬─▶ monotonic instant                           timeouts
//                     └─▶ wall clock ─▶ common clock ─▶ HLC ─┬──────▶ stamps, cuts, the horizon
//                                                            └─lead─▶ TTLs: expiry_now()
//
// The algorithms are in core/hybrid_clock.h and core/common_clock.h. Whether the clock agrees with
// those of the peers is decided in node/clock/clock_guard.h; this class holds the verdict.

#include <chrono>
#include <cstdint>
#include <optional>

#include "core/common_clock.h"
#include "core/hybrid_clock.h"
#include "core/record.h"
#include "core/time.h"

namespace starling::replica {

class Clock {
 public:
  // `ahead_ms_max`: how far the reading of a peer may be ahead of the common clock. `lease`: as the
  // previous process has persisted it; zero for a new store.
  Clock(std::uint64_t ahead_ms_max, core::Hlc lease);

  // ---- the present time -------------------------------------------------------------------------
  // Call it before each event. The time stands still until the next call.
  void set_now(core::Now now);
  core::Now present() const { return now_; }
  core::Instant instant() const { return now_.instant; }
  // A deadline that the driver meets in the next turn of its loop. It is rounded down, because the
  // driver's timers count whole milliseconds.
  core::Instant next_turn() const {
    return std::chrono::floor<std::chrono::milliseconds>(now_.instant);
  }
  // The reading of the hybrid logical clock. It never goes back.
  core::Hlc hlc() { return hybrid_.read(common_); }
  // The time that expiries are compared with, and that people read. It follows the wall clock.
  core::Hlc expiry_now() { return {hlc().value - core::Hlc::from_ms(lead_ms()).value}; }
  // The instant and the reading at the first set_now().
  core::Instant started_at() const { return started_at_; }
  core::Hlc first_reading() const { return *first_reading_; }
  core::Duration uptime() const { return now_.instant - started_at_; }

  // ---- the common clock -------------------------------------------------------------------------
  // The time that stamps are compared with: the wall clock, or a time ahead of it.
  core::WallTime common() const { return common_; }
  std::uint64_t ahead_of_wall_ms() { return hlc().ms() - core::hlc_of(now_.wall).ms(); }
  // As ahead_of_wall_ms(), but 0 unless the common clock is ahead of the wall clock, too.
  std::uint64_t lead_ms() { return common_ > now_.wall ? ahead_of_wall_ms() : 0; }
  // How far the common clock is behind what it would read if the wall clock had not been set back.
  std::int64_t set_back_by_ms() const { return common_clock_.undisturbed(now_).ms - common_.ms; }
  // `by_ms` may be negative, but the common clock never falls below the wall clock.
  void move_common_clock(std::int64_t by_ms);

  // ---- readings of peers ------------------------------------------------------------------------
  // Advances the HLC to a peer's reading. Returns false, and changes nothing, if that reading is
  // too far ahead.
  bool observe(core::Hlc theirs);
  // The same for a stamp that will be stored: all later stamps of this node lie above it.
  bool observe_stored(core::Hlc theirs) { return hybrid_.observe_stored(common_, theirs); }
  // A record stamped above this reading is too far ahead of the common clock.
  core::Hlc newest_acceptable() const;

  // ---- stamps and the lease ---------------------------------------------------------------------
  // Returns a reading above `floor` that is never issued again; none if `floor` is too far ahead.
  std::optional<core::Hlc> issue_above(core::Hlc floor);
  // Whether issue_above() can give a stamp that wins over this record.
  bool can_stamp_above(const core::RecordHead& stored) const {
    return !hybrid_.is_too_far_ahead(common_, stored.made().hlc);
  }
  // The first reading that this process has issued.
  const std::optional<core::Hlc>& first_stamp() const { return first_stamp_; }
  // The lease is a persisted bound above all stamps ever issued: see core::HybridClock.
  core::Hlc lease() const { return hybrid_.lease(); }
  bool has_outgrown_lease() const { return hybrid_.has_outgrown_lease(); }
  std::optional<core::Hlc> lease_to_persist() { return hybrid_.lease_to_persist(common_); }

  // ---- whether the clock is right ---------------------------------------------------------------
  // Nothing shows that the clock is wrong.
  bool is_trusted() const { return !is_unjudged_ && !off_by_ms_ && !is_behind_stamps(); }
  // The clock has yet to be compared with that of a peer. Writes wait meanwhile.
  bool is_unjudged() const { return is_unjudged_; }
  void set_unjudged(bool is_unjudged) { is_unjudged_ = is_unjudged; }
  // The distance from the clocks of the peers, if it is so large that writes are refused.
  std::optional<std::uint64_t> off_by_ms() const { return off_by_ms_; }
  void set_off_by(std::optional<std::uint64_t> ms) { off_by_ms_ = ms; }
  // How far the HLC is ahead of the common clock, as after the wall clock was set back.
  std::uint64_t stamps_ahead_ms() const { return hybrid_.ahead_ms(common_); }
  // Peers would refuse new stamps of this node as too far ahead.
  bool is_behind_stamps() const { return hybrid_.must_refuse_writes(common_); }
  // Waiting until the common clock has passed the stamps would take too long.
  bool are_stamps_far_ahead() const;
  // See core::HybridClock::was_ahead_in_vain. The horizon counts like a stamp.
  bool was_ahead_in_vain(core::Hlc horizon) const {
    return hybrid_.was_ahead_in_vain(common_) && horizon <= newest_acceptable();
  }

 private:
  const std::uint64_t ahead_ms_max_;
  core::HybridClock hybrid_;  // Reads the common clock, not the wall clock.
  core::CommonClock common_clock_;
  core::Now now_;
  core::WallTime common_;
  core::Instant started_at_;
  std::optional<core::Hlc> first_reading_;
  std::optional<core::Hlc> first_stamp_;
  std::optional<std::uint64_t> off_by_ms_;
  bool is_unjudged_ = false;
};

}
