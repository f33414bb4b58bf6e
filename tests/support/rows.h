#pragma once
// Batches with rows of the history, for tests of stores.

#include "support/records.h"
#include "support/writes.h"

namespace starling::testing {

inline ports::Row make_row(core::Bytes key, core::Record record, std::uint64_t end_ms,
                           ports::Family family = ports::Family::seconds) {
  const auto bytes = record.value.size();
  return {std::move(key),
          std::move(record),
          bytes,
          ports::Ending::replaced,
          make_tombstone(end_ms).head,
          core::Hlc::from_ms(end_ms),
          family};
}

// Deletes a stored record. Its row shares the value.
inline void delete_sharing(ports::Batch& batch, core::BytesView user_key,
                           const core::Record& record, std::uint64_t end_ms,
                           ports::Family family = ports::Family::seconds) {
  add_write(batch.records, make_change(user_key, make_tombstone(end_ms), record));
  batch.rows.push_back(make_row(core::encode_key(user_key), record, end_ms, family));
  batch.rows.back().record = {record.head, {}, true};
}

inline ports::RowListing all_rows(const ports::Snapshot& snapshot, std::uint64_t after_ms = 0) {
  constexpr std::size_t no_limit = 1 << 30;
  return snapshot
      .list_rows(core::all_keys(), core::Hlc::from_ms(after_ms),
                 {ports::Want::values, no_limit, no_limit})
      .value();
}

}
