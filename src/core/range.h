#pragma once
// A half-open range of encoded keys.

#include <compare>
#include <cstdint>

#include "core/bytes.h"
#include "core/key.h"

namespace starling::core {

struct Range {
  Bytes begin;
  Bytes end;

  bool contains(BytesView key) const { return begin <= key && key < end; }
  bool is_empty() const { return begin >= end; }
  friend auto operator<=>(const Range&, const Range&) = default;
};

// Largest cursor of a scan. Many Redis clients read cursors as floating-point numbers.
inline constexpr std::uint64_t cursor_max = (std::uint64_t{1} << 53) - 1;

// Everything that the tree covers.
inline Range all_keys() { return {Bytes{keys_begin}, Bytes{keys_end}}; }

// All databases, without the system's documents.
inline Range all_databases() { return {Bytes{keys_begin}, begin_of_user_keys({}, documents)}; }

// The siblings of the records in `range`, which begins and ends between user keys.
inline Range siblings_of(const Range& range) {
  const Bytes space(1, static_cast<char>(first_space + siblings));
  return {space + range.begin, space + range.end};
}

enum class Direction : std::uint8_t { forwards, backwards };

// All keys that begin with these bytes.
inline Range range_beginning(Bytes prefix) {
  auto end = end_of_prefix(prefix);
  return {std::move(prefix), std::move(end)};
}

// The elements of the keys in `range`, and their key metadata. The range begins and
// ends between user keys.
inline Range elements_of(const Range& range) {
  return {begin_of_elements(range.begin), begin_of_elements(range.end)};
}
inline Range metadata_of(const Range& range) {
  return {metadata_key(range.begin), metadata_key(range.end)};
}

// All records of one space whose user key starts with `prefix`.
inline Range range_of_prefix(BytesView prefix, Space space = 0) {
  return range_beginning(begin_of_user_keys(prefix, space));
}

}
