#pragma once
// The part of the store interface that deals with local history (history/README.md).

#include <array>
#include <bit>
#include <cstdint>
#include <vector>

#include "core/key.h"
#include "core/little_endian.h"
#include "core/record.h"

namespace starling::ports {

// The coarsest kind of cut that needs a row. Each family has its own limits.
enum class Family : std::uint8_t { seconds, hours, days };
inline constexpr std::size_t families = 3;

// For each family, the largest end among the rows that the store has dropped; zero: none.
using Dropped = std::array<core::Hlc, families>;

// Values of at least this size are shared with the store instead of being copied into a row.
inline constexpr std::size_t shared_value_bytes_min = 4 * 1024;

enum class Ending : std::uint8_t {
  replaced,  // By `successor`, under the same key.
  with_key,  // By a SET or DEL of the whole key. `successor` is a tombstone with that stamp.
  late,      // It has arrived after `successor`, so other versions may lie between them.
  removed,   // Its generation has ended, or it is a TTL record that was purged.
  trace,     // Only the head of a record that has expired, or that ends other records.
  missed,    // Only the stamp of a write that `successor` has replaced before it arrived here.
  damaged,   // What the key held before `end` is unknown.
};

// A record that was replaced or removed.
struct Row {
  core::Bytes key;  // Encoded.
  // In a batch, a bare record with `value_bytes` above zero shares the value that the store has,
  // or gets in this batch, under that key and stamp. The store keeps the value as long as the row.
  // In a listing of values, a bare record has lost its value.
  core::Record record;
  std::size_t value_bytes = 0;
  Ending ending = Ending::replaced;
  core::RecordHead successor{};  // Without a value hash. Zero: there is none.
  core::Hlc end{};               // No cut from here on needs the row.
  Family family = Family::seconds;

  friend bool operator==(const Row&, const Row&) = default;
};

// A record that a batch removes without a row, although earlier rows may share its value.
struct KeptValue {
  core::Bytes key;
  core::Stamp stamp;
  Family family;
  core::Hlc end;
};

// Sorts before every core::Kind.
inline constexpr char sibling_tag = 'S';

// Returns a record's position in history order, in which all records of a key are adjacent: first
// the base record (whose position is its key), then siblings, then elements.
inline core::Bytes position_of(core::BytesView key) {
  if (core::space_of(key) < core::siblings) return core::Bytes{key};
  core::Bytes position{key.substr(1)};
  if (!core::is_element(key)) position.insert(position.size() - 8, 1, sibling_tag);
  return position;
}

// The position of a row is that of its record, then this many bytes: 8 zeros, which sort before the
// generation of a share; `end`, big-endian; 8 bytes that tell versions apart.
inline constexpr std::size_t row_suffix_bytes = 24;

// A row replaces an earlier one at the same position in its family.
inline core::Bytes position_of(const Row& row) {
  const auto& head = row.record.head;
  auto position = position_of(row.key).append(8, '\0');
  core::append_little_endian(position, std::byteswap(row.end.value), 8);
  const auto version =
      head.made().hlc.value ^ std::rotl(head.made().origin.value, 32) ^ head.value_hash;
  core::append_little_endian(
      position, version + (std::uint64_t{static_cast<std::uint8_t>(row.ending)} << 60), 8);
  return position;
}

struct RowListing {
  std::vector<Row> rows;    // Of all families, by position.
  core::Bytes covered_end;  // The end of the range, or where to continue. Always beyond its begin.
  // As of the end of the listing: a snapshot does not keep rows from being dropped. The rows of a
  // file that cannot be read count as dropped.
  Dropped dropped{};
};

struct HistoryUsage {
  Dropped dropped{};
  std::uint64_t bytes = 0;  // On the disk, shared values included.
};

}
