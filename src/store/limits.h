#pragma once
// Limits used only by store/, with the reason for each. See core/limits.h for shared limits.

#include <array>
#include <cstddef>
#include <cstdint>

namespace starling::store::limits {

// The size of the conflict journal of a node.
inline constexpr std::uint64_t conflicts_bytes_max = 64 * 1024 * 1024;

// The largest block that the loop reads from the kernel's page cache. Workers read larger ones:
// filters, indexes, large values.
inline constexpr std::size_t cached_read_bytes_max = 16 * 1024;

// The least free space that any store needs: enough for tombstones, until the records that they
// replace have left the disk.
inline constexpr std::uint64_t disk_to_delete_bytes = 16 * 1024 * 1024;

// The bytes of values that a worker reads for many keys in one step. Beyond this limit it reads
// only heads.
inline constexpr std::size_t fetch_bytes_max = 8 * 1024 * 1024;
// The keys of one listing of the purge index. Only keys of several hundred bytes reach this.
inline constexpr std::size_t purge_listing_bytes_max = 512 * 1024;

// The maximum share of the disk that the history can use.
inline constexpr std::uint64_t history_disk_percent = 5;
// Older rows are not listed (history/limits.h).
inline constexpr std::uint64_t history_seconds_max = 30 * 86'400;
// A large accidental change must not evict its own earliest rows. Rows up to this age (per family)
// are therefore kept until the history reaches this multiple of its configured size.
inline constexpr std::array<std::uint64_t, 3> recent_seconds{900, 3600, 86'400};
inline constexpr std::uint64_t recent_factor = 4;
// The history is dropped in steps of at most this part of its size.
inline constexpr std::uint64_t history_parts = 8;
// A listing reads one block of each file of a family. Smaller blocks need larger indexes.
inline constexpr std::size_t history_files_max = 48;
inline constexpr std::uint64_t history_block_bytes = 16 * 1024;
// A merged file is this many times larger than each of its parts, so a row is seldom rewritten.
inline constexpr std::uint64_t history_merge_factor = 4;
// The most rows that one listing skips for being too old. Takes a few milliseconds.
inline constexpr std::size_t rows_passed_max = 16 * 1024;
// The kept values that one write releases. Clients' writes wait meanwhile.
inline constexpr std::size_t kept_values_part = 128;

}
