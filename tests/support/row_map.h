#pragma once
// The rows of the history, for stores that live in memory.

#include <map>
#include <optional>

#include "ports/store.h"

namespace starling::testing {

using RowMap = std::map<core::Bytes, ports::Row>;  // By position.

// Gives the row a copy of the value that it shares. `stored`: its key's record before the batch.
inline void copy_shared_value(ports::Row& row, const core::Record* stored,
                              const ports::Batch& batch) {
  if (!row.record.is_bare || row.value_bytes == 0) return;
  const auto& stamp = row.record.head.stamp;
  std::optional<core::BytesView> value;
  if (stored != nullptr && stored->head.stamp == stamp) value = stored->value;
  for (const auto& change : batch.records.writes()) {
    if (change.key == row.key && change.after.stamp == stamp) value = change.value;
  }
  if (!value) return;
  row.record.value = *value;
  row.record.is_bare = false;
}

inline ports::RowListing list_rows(const RowMap& rows, const core::Range& positions,
                                   core::Hlc ends_after, ports::ListOptions options) {
  ports::RowListing listing{{}, positions.end};
  for (auto at = rows.lower_bound(positions.begin); at != rows.end() && at->first < positions.end;
       ++at) {
    if (listing.rows.size() >= options.records_max) {
      listing.covered_end = at->first;
      break;
    }
    if (at->second.end > ends_after) listing.rows.push_back(at->second);
  }
  return listing;
}

}
