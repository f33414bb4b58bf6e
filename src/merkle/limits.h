#pragma once
// Limits used only by merkle/, with the reason for each. See core/limits.h for shared limits.

#include <cstddef>
#include <cstdint>

namespace starling::merkle::limits {

// Changed keys to remember while a listing is running. If more keys change, the listing is
// requested again.
inline constexpr std::size_t watched_changes_max = 64 * 1024;
// This constant belongs to the digest version: changing it changes every tree in the cluster.
inline constexpr std::uint64_t leaf_records_mean = 48;

}
