#include "store/encoding/key_layout.h"

#include <bit>

#include "core/assert.h"
#include "core/key.h"
#include "core/limits.h"
#include "core/little_endian.h"

namespace starling::store {
namespace {

constexpr char space_local = 's';
constexpr char index_purge = 'p';
static_assert(space_local < core::first_space);
constexpr std::size_t purge_key_bytes_min = 2 + sizeof(core::Hlc::value);
constexpr std::size_t value_length_bytes = 4;

}

core::Bytes purge_key(core::Hlc purgeable_from, core::BytesView key) {
  core::Bytes out;
  out.reserve(2 + sizeof(purgeable_from.value) + key.size());
  out.push_back(space_local);
  out.push_back(index_purge);
  for (int shift = 56; shift >= 0; shift -= 8) {
    out.push_back(static_cast<char>(purgeable_from.value >> shift & 0xFF));
  }
  out += key;
  return out;
}

core::Bytes begin_of_values(core::BytesView key) {
  static_assert(core::limits::encoded_key_bytes_max >> 8 < core::first_space);
  return core::Bytes{static_cast<char>(key.size() >> 8), static_cast<char>(key.size())}.append(key);
}

core::Bytes value_key(core::BytesView key, const core::Stamp& stamp) {
  auto out = begin_of_values(key);
  core::append_little_endian(out, std::byteswap(stamp.hlc.value), 8);
  core::append_little_endian(out, stamp.origin.value, 8);
  return out;
}

core::Bytes purge_value(const PurgeValue& value) {
  auto out = core::encode_record({value.head, {}, false});
  if (value.value_bytes > 0) core::append_little_endian(out, value.value_bytes, value_length_bytes);
  return out;
}

std::optional<core::PurgePoint> decode_purge_key(core::BytesView bytes) {
  const bool is_one =
      bytes.size() > purge_key_bytes_min && bytes[0] == space_local && bytes[1] == index_purge;
  if (!is_one) return std::nullopt;
  core::PurgePoint point;
  for (std::size_t i = 2; i < purge_key_bytes_min; ++i) {
    point.hlc.value = point.hlc.value << 8 | static_cast<unsigned char>(bytes[i]);
  }
  point.key = bytes.substr(purge_key_bytes_min);
  return point;
}

std::optional<PurgeValue> decode_purge_value(core::BytesView bytes) {
  const auto header = core::decode_record_header(bytes);
  if (!header) return std::nullopt;
  return PurgeValue{header->head,
                    core::from_little_endian(bytes.substr(header->bytes, value_length_bytes))};
}

core::Bytes purge_keys_after(const core::PurgePoint& point) {
  return purge_key(point.hlc, point.key) + '\0';
}

core::Bytes end_of_purge_keys() { return {space_local, index_purge + 1}; }

core::BytesView name_of(ports::Meta meta) {
  switch (meta) {
    case ports::Meta::identity:
      return "identity";
    case ports::Meta::incarnation:
      return "incarnation";
    case ports::Meta::clock_lease:
      return "clock_lease";
    case ports::Meta::clock:
      return "clock_confirmed";
    case ports::Meta::rewind_to:
      return "rewind_to";
    case ports::Meta::roster:
      return "roster";
    case ports::Meta::discard_dead_at:
      return "discard_dead_at";
    case ports::Meta::horizon:
      return "horizon";
    case ports::Meta::completeness:
      return "completeness";
    case ports::Meta::frozen:
      return "frozen";
    case ports::Meta::heard:
      return "heard";
    case ports::Meta::acknowledged:
      return "acknowledged";
    case ports::Meta::tree:
      return "tree";
    case ports::Meta::live_records:
      return "live_records";
    case ports::Meta::stamped_up_to:
      return "stamped_up_to";
    case ports::Meta::last_addresses:
      return "places_met";
    case ports::Meta::max_ttl:
      return "max_ttl";
    case ports::Meta::delivered:
      return "delivered";
    case ports::Meta::purge_progress:
      return "purge_progress";
    case ports::Meta::run_gaps:
      return "run_gaps";
    case ports::Meta::last_write:
      return "last_write";
    case ports::Meta::handed_over:
      return "handed_over";
    case ports::Meta::left_as:
      return "left_as";
    case ports::Meta::split_call:
      return "split_call";
    case ports::Meta::role:
      return "role";
    case ports::Meta::absences:
      return "absences";
    case ports::Meta::upgraded:
      return "upgraded";
    case ports::Meta::dialled:
      return "dialled";
    case ports::Meta::split_progress:
      return "split_progress";
    case ports::Meta::first_sync:
      return "first_sync";
    case ports::Meta::forgotten_by:
      return "forgotten_by";
    case ports::Meta::forgotten_in:
      return "forgotten_in";
    case ports::Meta::decision:
      return "decision";
    case ports::Meta::followed:
      return "followed";
    case ports::Meta::ballot:
      return "ballot";
    case ports::Meta::history:
      return "history";
  }
  core::assertion_failed("a Meta value has no name", __FILE__, __LINE__);
}

std::optional<ports::Meta> meta_named(core::BytesView name) {
  // `history` is the last enumerator.
  for (int i = 0; i <= static_cast<int>(ports::Meta::history); ++i) {
    const auto meta = static_cast<ports::Meta>(i);
    if (name_of(meta) == name) return meta;
  }
  return std::nullopt;
}

}
