#pragma once
// Limits specific to anchors/, with the rationale for each. Document limits are in
// policy/anchors.h.

#include <cstddef>

namespace starling::anchors::limits {

// A pass may pause or end after this many items, which take a few milliseconds.
inline constexpr std::size_t step_items = 1024;

// One read or write of the table. Writes of clients wait behind a batch, and an open read keeps
// memtables in memory.
inline constexpr std::size_t chunk_bytes = 32 * 1024;

// Longer documents are not read. An anchor with the longest prefixes has less than 8 KiB.
inline constexpr std::size_t document_bytes_max = 16 * 1024;
// The witnesses of one hour: those of two specifications that follow each other.
inline constexpr std::size_t testimonies_max = 10;
// These hours are read after each change of a document, the others once a minute at most.
inline constexpr std::size_t recent_hours = 3;

// Changed items that a witness names beside its evidence.
inline constexpr std::size_t changes_named_max = 20;

}
