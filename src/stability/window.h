#pragma once
// The tombstone window is how far the horizon trails the point that all members have acknowledged.
// Every record above the horizon is merged, so a store that returns within the window recovers just
// as it would from a partition.
//
//   ── purged ──│──────── window: dead records stay ────────│── not yet everywhere ──│
//            horizon                              lowest acknowledgement            now

#include <cstdint>

#include "core/age_histogram.h"
#include "core/stamp.h"

namespace starling::stability {

struct Window {
  std::uint64_t keep_ms = std::uint64_t{30} * 86'400'000;
  // If its dead records exceed this size, the window shrinks until a quarter of the budget is free.
  std::uint64_t bytes_max = 16 * 1024 * 1024;
};

// Deletes are purged as soon as all members have them.
inline constexpr Window no_window{0, 0};

// How far `horizon` may move if all members hold everything up to `acknowledged`. The result may be
// below `horizon`. `dead`: tombstones and expired records, by the cut from which they are
// purgeable.
//
// Nothing above `acknowledged` counts, and no clock is read. Otherwise one host with a wrong date
// would close the window for all members.
core::Hlc passable(const Window& window, const core::AgeHistogram& dead, core::Hlc horizon,
                   core::Hlc acknowledged);

}
