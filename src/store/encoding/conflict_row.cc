#include "store/encoding/conflict_row.h"

#include <bit>
#include <utility>

#include "core/byte_reader.h"
#include "core/little_endian.h"

namespace starling::store {
namespace {

constexpr std::size_t number_bytes = 8;
constexpr std::size_t stamp_bytes = 2 * number_bytes;
constexpr std::size_t row_length_bytes = 4;

}

core::Bytes conflict_key(const ports::Kept& conflict) {
  const auto& [hlc, origin] = conflict.record.head.stamp;
  core::Bytes out;
  out.reserve(stamp_bytes + conflict.key.size());
  core::append_little_endian(out, std::byteswap(~hlc.value), number_bytes);
  core::append_little_endian(out, std::byteswap(origin.value), number_bytes);
  return out += conflict.key;
}

core::Bytes conflict_value(const ports::Kept& conflict) {
  const auto winner = core::encode_record(conflict.winner);
  core::Bytes out;
  core::append_little_endian(out, conflict.found.value, number_bytes);
  core::append_little_endian(out, winner.size(), row_length_bytes);
  return out += winner + core::encode_record(conflict.record);
}

std::optional<ports::Kept> decode_conflict(core::BytesView key, core::BytesView value) {
  core::ByteReader in{value};
  const auto found = in.timestamp();
  const auto encoded_winner = in.length_prefixed(row_length_bytes);
  if (key.size() < stamp_bytes || in.is_truncated()) return std::nullopt;
  auto winner = core::decode_record(encoded_winner);
  auto loser = core::decode_record(in.rest());
  if (!winner || !loser) return std::nullopt;
  const auto bytes = loser->value.size();
  return ports::Kept{.key = core::Bytes{key.substr(stamp_bytes)},
                     .record = *std::move(loser),
                     .winner = *std::move(winner),
                     .found = found,
                     .value_bytes = bytes};
}

// The first row always fits.
bool ConflictListingBuilder::add(core::BytesView key, core::BytesView value) {
  const bool is_full = rows_ > 0 && (rows_ == options_.records_max ||
                                     bytes_ + key.size() + value.size() > options_.bytes_max);
  if (is_full) {
    listing_.rest = key;
    return false;
  }
  ++rows_;
  auto conflict = decode_conflict(key, value);
  if (!conflict) return true;
  if (options_.want == ports::Want::heads) {
    for (auto* record : {&conflict->record, &conflict->winner}) {
      record->value = {};
      record->is_bare = !record->head.tombstone;
    }
  }
  bytes_ += key.size() + conflict->record.value.size() + conflict->winner.value.size() +
            core::record_header_bytes_max;
  listing_.records.push_back(*std::move(conflict));
  return true;
}

}
