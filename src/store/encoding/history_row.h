#pragma once
// The storage format of a history row.
//
//   key    its position (ports/history.h), which contains the record's key and the row's end
//   value  ending (1 byte)  length of the value (4)  length of the next field (1)  successor record

#include <optional>

#include "ports/store.h"

namespace starling::store {

core::Bytes row_value(const ports::Row& row);
// Returns zero if the bytes are not a valid position.
core::Hlc end_at(core::BytesView position);
// Returns nothing if `position` is invalid. If only `value` is invalid, the row is `damaged`.
std::optional<ports::Row> decode_row(ports::Family family, core::BytesView position,
                                     core::BytesView value);

inline bool shares_value(const ports::Row& row) {
  return row.record.is_bare && row.value_bytes > 0;
}

// Rows mean nothing without their ledger. So a batch that empties Meta::history makes the store
// drop the whole history, as if it never had one. Only for a store whose node is not running.
inline void drop_history(ports::Batch& batch) { batch.meta.emplace_back(ports::Meta::history, ""); }
bool drops_history(const ports::Batch& batch);

// Collects rows up to the limits of a listing.
class RowListingBuilder {
 public:
  RowListingBuilder(const core::Range& positions, core::Hlc ends_after, ports::ListOptions options)
      : ends_after_{ends_after}, options_{options}, listing_{{}, positions.end} {}

  // False: the listing is full, and ends before this row. It never ends between two rows that have
  // one position in different families.
  bool add(ports::Family family, core::BytesView position, core::BytesView value);
  ports::RowListing take() { return std::move(listing_); }

 private:
  core::Hlc ends_after_;
  ports::ListOptions options_;
  ports::RowListing listing_;
  std::size_t passed_ = 0;
  std::size_t bytes_ = 0;
  std::optional<core::Bytes> full_at_;
};

}
