#pragma once
// The limits that only store/ uses, each with its reason. Shared limits: core/limits.h.

#include <cstddef>
#include <cstdint>

namespace starling::store::limits {

// The size of the conflict journal of a node.
inline constexpr std::uint64_t conflicts_bytes_max = 64 * 1024 * 1024;

// Blocks of the store that the loop reads from the kernel's page cache in one turn: some
// milliseconds. Workers read the others, and all that are larger: filters, indexes, large values.
inline constexpr std::size_t cached_read_bytes_max = 16 * 1024;

// No store needs less: room for tombstones, until the records that they replace have left the disk.
inline constexpr std::uint64_t disk_to_delete_bytes = 16 * 1024 * 1024;

// Values that a worker reads for many keys in one step. Of further ones it reads the heads.
inline constexpr std::size_t fetch_bytes_max = 8 * 1024 * 1024;

}
