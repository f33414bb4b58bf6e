#pragma once
// Limits used only by history/, each with its rationale.

#include <cstddef>
#include <cstdint>

namespace starling::history::limits {

// Older rows are not listed, so an erasure need not be remembered for longer.
inline constexpr std::uint64_t age_seconds_max = 30 * 86'400;

// An undo takes a first TTL as part of the creation of its key if it follows within this time. A
// generation is named by the start of its second, which leaves the client at least one more.
inline constexpr std::uint64_t first_ttl_within_ms = 2000;

// If more keys than this are written and deleted many times a second, some leave redundant rows.
inline constexpr std::size_t recent_traces = 256;

// ---- the step -----------------------------------------------------------------------------------

// The step grows when this many rows within one window come from overwrites of young records. At
// that rate, rows take about one percent of a core.
inline constexpr std::uint64_t busy_rows = 20'000;
inline constexpr std::uint64_t busy_window_ms = 10'000;
inline constexpr std::uint64_t young_ms = 60'000;
// Undoing one member's changes requires the other members' records that it overwrote. These keep
// their rows up to this multiple of the rate, and during any single burst.
inline constexpr std::uint64_t of_others_factor = 10;
// The step returns to one second after this time without such a window.
inline constexpr std::uint64_t quiet_ms = 60'000;

// ---- the ledger, which is written as a whole ----------------------------------------------------

// Above these limits the oldest entries are merged, so the ledger understates what is available.
inline constexpr std::size_t periods_max = 32;
inline constexpr std::size_t gaps_max = 64;
// Ledger::heard is saved this often, with other changes. It bounds the gaps of idle writers.
inline constexpr std::uint64_t heard_saved_ms = 10'000;
// Twice the number that one node creates: both sides of a partition may have done so.
inline constexpr std::size_t points_max = 32;

// ---- pages --------------------------------------------------------------------------------------

// Strings and elements in one page. An undo writes them in one call, in a few milliseconds.
inline constexpr std::size_t page_items = 256;
// A page also ends after it has read this much, whatever it has found.
inline constexpr std::size_t page_versions = 4096;
inline constexpr std::size_t page_bytes = 512 * 1024;
// One listing of the store mostly serves a whole page.
inline constexpr std::size_t listing_records = page_items + 8;
// An item whose relevant versions take more memory, beside three values, counts as not kept.
inline constexpr std::size_t item_bytes_max = 16 * 1024 * 1024;
// The newest changes of each item that a query lists, and the bytes shown of each value.
inline constexpr std::size_t changes_max = 100;
inline constexpr std::size_t preview_bytes = 256;

}
