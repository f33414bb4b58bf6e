#include "store/encoding/key_layout.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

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

struct MetaName {
  ports::Meta meta;
  core::BytesView name;
};

// In the order of the enumerators. The names are part of the stored format.
constexpr MetaName meta_names[] = {
    {ports::Meta::identity, "identity"},
    {ports::Meta::incarnation, "incarnation"},
    {ports::Meta::discard_dead_at, "discard_dead_at"},
    {ports::Meta::clock_lease, "clock_lease"},
    {ports::Meta::clock, "clock_confirmed"},
    {ports::Meta::roster, "roster"},
    {ports::Meta::horizon, "horizon"},
    {ports::Meta::completeness, "completeness"},
    {ports::Meta::frozen, "frozen"},
    {ports::Meta::heard, "heard"},
    {ports::Meta::acknowledged, "acknowledged"},
    {ports::Meta::tree, "tree"},
    {ports::Meta::live_records, "live_records"},
    {ports::Meta::stamped_up_to, "stamped_up_to"},
    {ports::Meta::rewind_to, "rewind_to"},
    {ports::Meta::last_addresses, "places_met"},
    {ports::Meta::role, "role"},
    {ports::Meta::dialled, "dialled"},
    {ports::Meta::two_sites_asked, "two_sites_asked"},
    {ports::Meta::purge_progress, "purge_progress"},
    {ports::Meta::absences, "absences"},
    {ports::Meta::upgraded, "upgraded"},
    {ports::Meta::max_ttl, "max_ttl"},
    {ports::Meta::delivered, "delivered"},
    {ports::Meta::run_gaps, "run_gaps"},
    {ports::Meta::last_write, "last_write"},
    {ports::Meta::handed_over, "handed_over"},
    {ports::Meta::left_as, "left_as"},
    {ports::Meta::split_call, "split_call"},
    {ports::Meta::split_progress, "split_progress"},
    {ports::Meta::first_sync, "first_sync"},
    {ports::Meta::forgotten_by, "forgotten_by"},
    {ports::Meta::forgotten_in, "forgotten_in"},
    {ports::Meta::decision, "decision"},
    {ports::Meta::ballot, "ballot"},
    {ports::Meta::followed, "followed"},
    {ports::Meta::history, "history"},
    {ports::Meta::satellite, "satellite"},
    {ports::Meta::uploads, "uploads"},
    {ports::Meta::upload_number, "upload_number"},
    {ports::Meta::last_placeholder, "last_placeholder"},
};
static_assert(std::size(meta_names) == std::to_underlying(ports::Meta::last_placeholder) + 1);
static_assert(std::ranges::is_sorted(meta_names, {}, &MetaName::meta));

}

core::Bytes purge_key(core::Hlc purgeable_from, core::BytesView key) {
  core::Bytes out;
  out.reserve(2 + sizeof(purgeable_from.value) + key.size());
  out.push_back(space_local);
  out.push_back(index_purge);
  core::append_little_endian(out, std::byteswap(purgeable_from.value), 8);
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
  return core::PurgePoint{{core::big_endian_at(bytes, 2)},
                          core::Bytes{bytes.substr(purge_key_bytes_min)}};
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
  const std::size_t index = std::to_underlying(meta);
  STARLING_ASSERT(index < std::size(meta_names) && meta_names[index].meta == meta);
  return meta_names[index].name;
}

std::optional<ports::Meta> meta_named(core::BytesView name) {
  const auto* const found = std::ranges::find(meta_names, name, &MetaName::name);
  if (found == std::end(meta_names)) return std::nullopt;
  return found->meta;
}

}
