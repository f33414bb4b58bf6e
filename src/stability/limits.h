#pragma once
// Limits used only by stability/, with the reason for each. See core/limits.h for shared limits.

#include <cstddef>
#include <cstdint>

namespace starling::stability::limits {

// A database with a max_ttl keeps dead records for max_ttl plus this margin. Node times differ by
// the delay of a message. The margin is not configurable, because all
// members must purge at the same cut.
inline constexpr std::uint64_t max_ttl_margin_seconds = 1;
// These records are purged in steps of about max_ttl. Like a horizon step, each one ends open
// sessions and suspends roots for two cuts, so steps must be short but still leave time for a
// repair.
inline constexpr std::uint64_t max_ttl_step_seconds_min = 8;
inline constexpr std::uint64_t max_ttl_step_seconds_max = 64;

// The horizon's step is multiplied by the number of members divided by this. The member sets that a
// step needs then cost a node the same at every cluster size.
inline constexpr std::size_t members_per_horizon_step = 300;

// A host may have received other members' writes for this long after the last proof of its own.
inline constexpr std::uint64_t last_contact_margin_ms = 3'600'000;

// Nodes whose times differ by less are in step. A smaller lead is not worth a restart.
inline constexpr std::int64_t clock_in_step_ms = 60'000;
// An offset counts once a member's timestamps have shown it for this long: several round trips.
inline constexpr std::int64_t clock_steady_ms = 5'000;
// How far a node without a source follows one that has. A time server that is further off is wrong.
inline constexpr std::int64_t clock_source_jump_ms_max = 365 * 86'400'000LL;
// How far a date jumps forward without any source. A host without a real-time clock is behind by
// however long it was switched off.
inline constexpr std::int64_t clock_catch_up_ms = 7 * 86'400'000LL;
// The largest error of one boot that is expected again at the next: an hour, as after a change to
// or from summer time, and some drift.
inline constexpr std::int64_t clock_guessed_error_ms_max = 70 * 60'000;
// A start this soon after the last saved date may be a mere restart. An idle node saves its date
// every ten minutes.
inline constexpr std::int64_t clock_restart_ms_max = 20 * 60'000;
// Without a source, a date that has run this much longer than another outranks it.
inline constexpr std::int64_t clock_seniority_ms = 86'400'000;

}
