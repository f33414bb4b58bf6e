#pragma once
// The limits that only store/ uses, each with its reason. Shared limits: core/limits.h.

#include <cstddef>
#include <cstdint>

namespace starling::store::limits {

// The size of the conflict journal of a node.
inline constexpr std::uint64_t conflicts_bytes_max = 64 * 1024 * 1024;

// The largest block that the loop reads from the kernel's page cache. Workers read larger ones:
// filters, indexes, large values.
inline constexpr std::size_t cached_read_bytes_max = 16 * 1024;

// The least free space that any store needs: room for tombstones, until the records that they
// replace have left the disk.
inline constexpr std::uint64_t disk_to_delete_bytes = 16 * 1024 * 1024;

// The bytes of values that a worker reads for many keys in one step. Beyond this limit it reads
// only heads.
inline constexpr std::size_t fetch_bytes_max = 8 * 1024 * 1024;

}
