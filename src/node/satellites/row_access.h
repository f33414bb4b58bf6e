#pragma once
// Reads, writes and lists the rows of a write prefix (satellite/rows.h), on either side of a link.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "core/range.h"
#include "node/satellites/own_calls.h"
#include "satellite/upload_messages.h"

namespace starling::node {

// The key's own row, without elements.
satellite::KeyRows read_key_row(RecordAccess& records, const core::Bytes& key);
// Appends the element with this sub-key to `rows` of a collection, as present or as removed.
void read_element_row(RecordAccess& records, const core::Bytes& sub_key, satellite::KeyRows& rows);

// Writes only what differs, and replaces a key of another type. Requires satellite::is_valid().
// Returns the key's number of elements; none if it is no collection, or has expired.
std::optional<std::uint64_t> write_rows(RecordAccess& records, const satellite::KeyRows& rows);

struct RowQuery {
  core::Range range;  // Of row names, within one write prefix.
  // The listing ends when it has reached one of these limits.
  std::size_t rows_max;
  std::size_t bytes_max;
  bool has_values = false;
  std::uint64_t expired_by_ms = 0;  // It also leaves out the keys that expire by then.
};
// It leaves out whatever a satellite could not hold, so a comparison never deletes that.
struct RowPage {
  core::Bytes end{};                         // It covers the range up to here, which is not empty.
  std::vector<satellite::RowHash> hashes{};  // In order. Only without `has_values`.
  std::vector<satellite::KeyRows> keys{};    // Only with it.
  std::size_t rows = 0;                      // These two include what was left out.
  std::size_t bytes = 0;
  bool is_damaged = false;  // It also leaves out a corrupt key.
  // The first key that a satellite could not hold as it is: a list, a stream, a long key, or one
  // with a field TTL or with a value that is too large for a row. Empty: none.
  core::Bytes unfit{};
};
// Takes several turns, which `calls` must outlive. `done` gets nothing if the node is too busy.
void list_rows(OwnCalls& calls, RowQuery query, std::function<void(std::optional<RowPage>)> done);

}
