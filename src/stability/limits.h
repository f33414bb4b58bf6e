#pragma once
// The limits that only stability/ uses, each with its reason. Shared limits: core/limits.h.

#include <cstddef>
#include <cstdint>

namespace starling::stability::limits {

// A database with a max_ttl keeps dead records for max_ttl plus this margin. Node times differ by
// the delay of a message. The margin is not configurable, because all
// members must purge at the same cut.
inline constexpr std::uint64_t max_ttl_margin_seconds = 1;
// Such records leave in steps of about max_ttl. Like a step of the horizon, each one ends open
// sessions and stops roots for two cuts. So steps must leave time for a repair, and be short.
inline constexpr std::uint64_t max_ttl_step_seconds_min = 8;
inline constexpr std::uint64_t max_ttl_step_seconds_max = 64;

// The horizon's step is multiplied by the number of members divided by this. The member sets that a
// step needs then cost a node the same at every cluster size.
inline constexpr std::size_t members_per_horizon_step = 300;

// A node that has just started follows a confirmed member this far: a host without a real-time
// clock is behind by the time for which it was off.
inline constexpr std::uint64_t clock_catch_up_ms_max = 7 * 86'400'000;

}
