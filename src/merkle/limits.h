#pragma once
// Limits used only by merkle/, with the reason for each. See core/limits.h for shared limits.

#include <cstddef>
#include <cstdint>

namespace starling::merkle::limits {

// Changed keys to remember while a listing is running. If more keys change, the listing is
// requested again.
inline constexpr std::size_t watched_changes_max = 64 * 1024;
// After a longer walk, a leaf's chain of changes moves to the buckets. Up to about half this
// length, moving it would cost more than walking it for each of its boundaries.
inline constexpr std::uint64_t steps_per_boundary_max = 4096;
// The same for a search of one key, which may be repeated for every key in the chain.
inline constexpr std::uint64_t steps_per_key_max = 256;
// This constant belongs to the digest version: changing it changes every tree in the cluster.
inline constexpr std::uint64_t leaf_records_mean = 48;

}
