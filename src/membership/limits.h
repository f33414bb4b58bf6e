#pragma once
// Limits used only by membership/, with the reason for each. See core/limits.h for shared limits.

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace starling::membership::limits {

// Ids that were forgotten. They are never dropped: each one keeps a lost or stolen host out. Enough
// for five years if nine hosts lose their disks every day; 32 bytes each.
inline constexpr std::size_t roster_forgotten_max = 16 * 1024;
// For this many recently forgotten nodes, the roster also records which member removed them.
inline constexpr std::size_t roster_removals_max = 256;
// The earlier keys that are kept with a return key. With monthly rotations, a roster may be four
// months out of date without revoking it. More would not fit into the largest roster.
inline constexpr std::size_t replaced_keys_max = 4;

// Join tokens, including revoked ones, which must stay known. Enough for a daily rotation over
// eleven years; 74 bytes each.
inline constexpr std::size_t tokens_max = 4096;
// Expulsions by operators. Each one also uses up a token, so more would be of no use.
inline constexpr std::size_t expulsions_max = tokens_max;

// ---- automatic removal: see removal_policy.h ----------------------------------------------------
// Dead data alone removes no host that is closed for a few days.
inline constexpr std::chrono::days absence_if_over_budget{7};
// Another host is stale or waits to return. Longer than a night, because a removal uses up an id.
inline constexpr std::chrono::days absence_if_member_waits{1};
// Another host refuses writes, or soon will. Longer than a reboot or an upgrade.
inline constexpr std::chrono::hours absence_if_disk_low{1};
// After this node has started, a member that is running has dialled it several times by then.
inline constexpr std::chrono::seconds absence_observed_min{90};
// An id that still seems alive this long after a copy of its store has joined is a running clone.
inline constexpr std::chrono::minutes clone_overlap_min{3};
// Purging less than this fraction of the budget (1 MiB by default) is not worth a removal.
inline constexpr std::uint64_t budget_per_useful_purge = 16;
// A full host that has rejoined needs a few comparisons, 30 s apart, before it can purge early.
// It gets this long again after a wait for other members.
inline constexpr std::chrono::minutes catch_up_grace{3};
// By then compaction and ordinary purges have freed what they can.
inline constexpr std::chrono::minutes stuck_timeout_min{10};
// Hosts that can reach each other have had a link by then, even if they joined during an outage.
inline constexpr std::chrono::hours sole_path_after{1};
// The doubling stops here. A host whose data never fits has used up 16 ids by then.
inline constexpr std::chrono::years stuck_timeout_max{1};

}
