#pragma once
// Limits used only by membership/, with the reason for each. See core/limits.h for shared limits.

#include <cstddef>

namespace starling::membership::limits {

// Ids that were forgotten. They are never dropped: each one keeps a lost or stolen host out. Enough
// for five years if nine hosts lose their disks every day; 32 bytes each.
inline constexpr std::size_t roster_forgotten_max = 16 * 1024;
// For this many recently forgotten nodes, the roster also records which member removed them.
inline constexpr std::size_t roster_removals_max = 256;

// Join tokens, including revoked ones, which must stay known. Enough for a daily rotation over
// eleven years; 74 bytes each.
inline constexpr std::size_t tokens_max = 4096;
// Expulsions by operators. Each one also uses up a token, so more would be of no use.
inline constexpr std::size_t expulsions_max = tokens_max;

}
