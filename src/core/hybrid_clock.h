#pragma once
// The hybrid logical clock of one node. It never issues a stamp twice, whatever the wall clock does
// and wherever the process is killed. A peer with a wrong clock cannot move it.
//
//   wall ──▶ now() ──▶ reading = max(wall, last + 1)          lease: a persisted bound above every
//   peer ──▶ observe(), only if at most ε ahead of the wall   reading that may leave this node

#include <cstdint>
#include <optional>

#include "core/stamp.h"
#include "core/time.h"

namespace starling::core {

// The wall clock as a reading. A date before 1970 or after year 10889 comes from a broken clock: it
// becomes the first or the last reading that 48 bits can hold.
Hlc hlc_of(WallTime wall);

struct ClockOptions {
  std::uint64_t ahead_ms_max;  // ε: a reading further ahead than this never moves the clock.
  std::uint64_t lease_ms;      // How far above the readings in use the persisted bound lies.
};

// `wall` is the common clock of the members (common_clock.h), which normally is the wall clock.
class HybridClock {
 public:
  // `lease` is the bound that the former run persisted (zero on a new store). The clock resumes
  // above it.
  HybridClock(ClockOptions options, Hlc lease);

  // The reading at `wall`, without issuing it. Never goes back. After a restart, the first reading
  // is one lease ahead of the wall: a store restored from a backup contains an old lease, and
  // stamps issued since that backup must not be issued again.
  Hlc read(WallTime wall);
  // A reading above every earlier one and above `floor`. It is never issued again. None if `floor`
  // is more than ε ahead of the wall; the caller must then refuse the write and say why.
  std::optional<Hlc> issue(WallTime wall, Hlc floor = {});
  // Takes a peer's reading into account. If it is more than ε ahead of the wall, changes nothing
  // and returns false.
  bool observe(WallTime wall, Hlc heard);
  // The same for a stamp that is to be stored: from now on, our own stamps must lie above it.
  bool observe_stored(WallTime wall, Hlc stamp);
  bool is_too_far_ahead(WallTime wall, Hlc heard) const;

  // The bound to persist now; none while half of the lease is left. Write it in the same batch as
  // the records that need it: then no record survives power loss without the bound.
  std::optional<Hlc> lease_to_persist(WallTime wall);
  // The largest bound that was persisted or returned by lease_to_persist().
  Hlc lease() const { return lease_; }
  // A stamp that is to be stored lies above the persisted bound. Without a new one, a restart with
  // a wrong clock could begin below what this node holds.
  bool has_outgrown_lease() const { return issued_ > lease_; }

  // The wall clock is so far behind our readings that peers would refuse new stamps as too far
  // ahead.
  bool must_refuse_writes(WallTime wall) const;
  // As must_refuse_writes(), but no stamp uses these readings: the wall clock was ahead and has
  // been set back, and nothing was written meanwhile. A new process would start at the right time.
  bool was_ahead_in_vain(WallTime wall) const;

  // How far our readings are ahead of the wall clock, in milliseconds.
  std::uint64_t ahead_ms(WallTime wall) const;

  Hlc newest() const { return last_; }

 private:
  bool is_stuck_at(Hlc reading, WallTime wall) const;

  ClockOptions options_;
  Hlc lease_;
  bool has_started_ = false;
  Hlc last_;    // The largest reading issued, observed or read.
  Hlc issued_;  // The largest one issued, stored, or covered by a lease.
};

}
