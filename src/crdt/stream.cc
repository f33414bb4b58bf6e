#include "crdt/stream.h"

#include <algorithm>
#include <array>

#include "core/byte_reader.h"
#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "crdt/element.h"

namespace starling::crdt {
namespace {

constexpr char entry_tag = 'e';
constexpr char free_group_tag = 'f';
constexpr char group_tag = 'g';
constexpr std::size_t long_field = 255;  // In the place of a length: four bytes follow.
constexpr std::size_t owner_name_bytes_max = 255;

// Returns whether the payload has ended right after a field.
bool read_fields(core::BytesView payload, std::vector<core::BytesView>& fields) {
  core::ByteReader in{payload};
  in.bytes(8);  // Skips the predecessor.
  while (!in.is_at_end() && fields.size() < 2 * entry_fields_max) {
    const auto length = in.number(1);
    fields.push_back(length == long_field ? in.length_prefixed(4) : in.bytes(length));
  }
  return in.is_at_end() && !in.is_truncated();
}

}

std::string StreamId::text() const { return std::to_string(ms) + '-' + std::to_string(sequence); }

core::Bytes StreamId::encode() const {
  return core::concatenate(core::big_endian_array(ms), core::big_endian_array(sequence));
}

StreamId StreamId::decode(core::BytesView bytes) {
  if (bytes.size() < 16) return {};
  return {core::big_endian_at(bytes, bytes.size() - 16),
          core::big_endian_at(bytes, bytes.size() - 8)};
}

core::Bytes entry_name(const core::Stamp& written) {
  return core::concatenate(std::array{entry_tag}, core::big_endian_array(written.origin.value),
                           core::big_endian_array(written.hlc.value));
}

core::Bytes group_name(core::BytesView group) { return core::Bytes(1, group_tag).append(group); }

core::Bytes free_group_name(core::BytesView group) {
  return core::Bytes(1, free_group_tag).append(group);
}

bool is_free_group(core::BytesView name) { return name.starts_with(free_group_tag); }

std::optional<core::Stamp> entry_of_name(core::BytesView name) {
  if (name.size() != 17 || name[0] != entry_tag) return std::nullopt;
  return core::Stamp{{core::big_endian_at(name, 9)}, {core::big_endian_at(name, 1)}};
}

std::optional<core::BytesView> group_of_name(core::BytesView name) {
  if (!name.starts_with(group_tag) && !is_free_group(name)) return std::nullopt;
  return name.substr(1);
}

core::Bytes entry_payload(core::Hlc predecessor, std::span<const core::Bytes> fields) {
  auto payload = core::little_endian(predecessor.value);
  for (const auto& field : fields) {
    core::append_little_endian(payload, std::min(field.size(), long_field), 1);
    if (field.size() >= long_field) core::append_little_endian(payload, field.size(), 4);
    payload += field;
  }
  return payload;
}

core::Hlc predecessor_of(core::BytesView payload) { return {core::from_little_endian(payload)}; }

std::vector<core::BytesView> fields_of(core::BytesView payload) {
  std::vector<core::BytesView> fields;
  read_fields(payload, fields);
  if (fields.size() % 2 != 0) fields.emplace_back();
  return fields;
}

bool is_uploaded(core::BytesView payload) {
  const auto fields = fields_of(payload);
  const auto count = fields.size();
  return count >= 4 && fields[count - 4] == sender_field && fields[count - 2] == id_field;
}

core::Bytes group_payload(const GroupOwner& owner) {
  return core::little_endian(owner.id.value).append(owner.name.substr(0, owner_name_bytes_max));
}

GroupOwner owner_of(core::BytesView payload) {
  if (payload.size() < 8) return {};
  return {{core::little_endian_at(payload)}, payload.substr(8)};
}

bool is_stream_element(core::BytesView name, core::BytesView payload, const core::Stamp& stamp) {
  if (const auto entry = entry_of_name(name)) {
    std::vector<core::BytesView> fields;
    return entry->origin && entry->hlc <= stamp.hlc && predecessor_of(payload) < entry->hlc &&
           read_fields(payload, fields) && !fields.empty() && fields.size() % 2 == 0;
  }
  if (!group_of_name(name)) return name == stream_marker && payload.empty();
  if (name.size() > core::limits::short_name_bytes_max) return false;
  if (is_free_group(name)) return payload.empty();
  const auto owner = owner_of(payload);
  return owner.id && owner.name.size() <= owner_name_bytes_max;
}

std::optional<core::Hlc> awaited_by(const EntryOrder& entry) {
  // Its successor did not name it, so its delete may be on its way.
  if (entry.timestamp <= entry.last_shown && core::holds(core::Guard::late_entry_waits)) {
    return entry.last_shown;
  }
  if (core::meets(core::Guard::entry_waits, entry.predecessor <= entry.last_shown)) {
    return std::nullopt;
  }
  return entry.predecessor;
}

core::Bytes begin_of_index(core::BytesView base, std::uint64_t epoch, StreamIndex index) {
  return begin_of_index(base, epoch, static_cast<core::Kind>(index));
}

core::Bytes begin_of_groups(core::BytesView base) {
  return begin_of_index(base, ~std::uint64_t{0}, core::Kind::entry);
}

}
