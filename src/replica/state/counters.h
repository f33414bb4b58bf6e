#pragma once
// Statistics counters for the storage engine.

#include <cstdint>

namespace starling::replica {

// All counters start at zero with the process and only grow.
struct Counters {
  std::uint64_t local_writes = 0;
  std::uint64_t future_records = 0;  // Records declined because their stamp was in the future.
  std::uint64_t same_stamp_conflicts = 0;
  std::uint64_t corrupt_records = 0;
  std::uint64_t scrubbed_records = 0;    // Read and checked by the scrub.
  std::uint64_t leaves_corrected = 0;    // Leaves that disagreed with their records.
  std::uint64_t corrupt_received = 0;    // From peers, dropped: the value does not match its hash.
  std::uint64_t conflicts = 0;           // Losers that the winner's writer had not seen.
  std::uint64_t conflicts_combined = 0;  // Likewise, but a conflict rule keeps the loser.
  std::uint64_t lost_below_horizon = 0;  // Taken while this node was current: it had lost them.
  std::uint64_t counter_rollbacks = 0;   // Merged shares that reveal an old copy of a store.
  std::uint64_t misses = 0;              // Reads that had to go to the disk.
  std::uint64_t purged = 0;              // Tombstones and expired records removed from the store.
  std::uint64_t expired = 0;             // The expired records among `purged`.
  std::uint64_t stream_entries_dropped = 0;  // Own entries, trimmed before all members had them.
};

}
