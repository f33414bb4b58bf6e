#pragma once
// The durations that several parts of a run must agree on.

#include <chrono>

#include "core/time.h"
#include "gossip/limits.h"

namespace starling::sim {

// Time between the key changes of one host and the next.
inline constexpr core::Duration keys_last = std::chrono::seconds{7};
// Longest time until all hosts are equal. It covers the after-effects of faults: blocked links,
// and backoffs of 15 s.
inline constexpr core::Duration equal_within =
    std::chrono::seconds{30} + gossip::limits::catch_up_max;
inline constexpr core::Duration quiet_for = std::chrono::seconds{12};
// Unchanged roots are sent at every 8th cut only. Acknowledgements need two more rounds, and the
// purge runs once a second. Before the first step of the horizon all of this happens twice.
inline constexpr core::Duration acknowledged_within = std::chrono::seconds{35};
// In a large cluster frontiers and acknowledgements travel from neighbour to neighbour. A purge
// needs up to four such rounds, and each may begin a step of the horizon later.
inline constexpr core::Duration round_if_large = std::chrono::seconds{30};

}
