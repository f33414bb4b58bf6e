#pragma once
// Limits on comparisons, and the reason for each. Shared limits are in core/limits.h.

#include <chrono>
#include <cstddef>

namespace starling::diff::limits {

using namespace std::chrono_literals;

// ---- what a client may ask, and what it is shown ------------------------------------------------
// Prefixes and exclusions, together. Each becomes up to 48 ranges: 16 databases, 3 spaces.
inline constexpr std::size_t filters_max = 64;
inline constexpr std::size_t filter_bytes_max = 8 * 1024;
// Enough to recognise a value. The full value can be read on the node that holds it.
inline constexpr std::size_t shown_value_bytes = 1024;
inline constexpr std::size_t shown_elements = 10;
inline constexpr std::size_t shown_groups = 12;
inline constexpr std::size_t group_prefix_bytes_max = 128;
// Rendering a page as JSON blocks the event loop for a few milliseconds.
inline constexpr std::size_t page_entries_max = 512;
inline constexpr std::size_t page_bytes_max = 128 * 1024;

// ---- questions ----------------------------------------------------------------------------------
// Answers grow between these sizes while the link is fast. The first takes 2 s at 64 kbit/s.
inline constexpr std::size_t answer_bytes_least = 16 * 1024;
inline constexpr std::size_t answer_bytes_max = 128 * 1024;
// Dividing a piece takes the event loop up to a millisecond.
inline constexpr std::size_t pieces_max = 32;
// One chunk of records. Each range costs a listing. The answering node reads up to twice as much.
inline constexpr std::size_t chunk_ranges_max = 128;
inline constexpr std::size_t chunk_records_max = 2048;
inline constexpr std::size_t chunk_bytes_max = 384 * 1024;            // Held in memory.
inline constexpr std::size_t chunk_read_bytes_max = 8 * 1024 * 1024;  // Read from the store.
// More cells would cost as much as the records of the chunk.
inline constexpr std::size_t cells_max = 2048;
// Client calls on these keys wait until all the keys have been read.
inline constexpr std::size_t looked_keys_max = 512;
// The longest context, and a share with the most runs and a shortened name.
inline constexpr std::size_t looked_record_bytes_max = 24 * 1024;
// A download sends such a value even if the other side may have it, to save a request.
inline constexpr std::size_t small_value_bytes = 256;
// Conflict rules do not combine larger values (reports/combine.h).
inline constexpr std::size_t ruled_value_bytes_max = 256 * 1024;

// ---- judging ------------------------------------------------------------------------------------
// A version is in flight if the other side is seen to receive it within this time.
inline constexpr auto arrival_timeout = 10s;
// After this many timeouts, assume that the nodes are not replicating and stop waiting.
inline constexpr std::size_t waits_in_vain_max = 3;
// TTL records kept in memory per key. Only ended generations can reach this number.
inline constexpr std::size_t generations_max = 4096;
// The siblings of one key that are combined: one for each writer.
inline constexpr std::size_t siblings_max = 255;

}
