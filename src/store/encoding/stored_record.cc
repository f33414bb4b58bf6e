#include "store/encoding/stored_record.h"

#include <array>

#include "core/guards.h"
#include "core/little_endian.h"
#include "crdt/stub.h"
#include "merkle/hash.h"

namespace starling::store {
namespace {

constexpr char mark_apart = '\xFF';
constexpr std::size_t length_bytes = 4;

bool is_sound(const core::RecordHeader& header, core::BytesView value) {
  if (header.head.tombstone) return value.empty();
  return core::meets(core::Guard::value_hash, merkle::value_hash(value) == header.head.value_hash);
}

}

core::Bytes encode_apart(const ports::Change& write) {
  core::Bytes out;
  out.reserve(1 + length_bytes + core::record_header_bytes_max);
  out.push_back(mark_apart);
  core::append_little_endian(out, write.value.size(), length_bytes);
  out += write.encoded.substr(0, write.encoded.size() - write.value.size());
  return out;
}

core::Bytes encode_derived(core::BytesView value) {
  core::Bytes encoded;
  encode_derived(value, encoded);
  return encoded;
}

void encode_derived(core::BytesView value, core::Bytes& encoded) {
  const core::Record header{{.value_hash = merkle::value_hash(value)}};
  std::array<char, core::record_header_bytes_max> bytes;
  core::assign_concatenation(
      encoded, core::BytesView{bytes.data(), core::encode_record(header, bytes.data())}, value);
}

core::Result<StoredRecord> decode_stored(core::BytesView bytes) {
  StoredRecord stored;
  stored.is_apart = bytes.starts_with(mark_apart);
  if (stored.is_apart) {
    if (bytes.size() < 1 + length_bytes) {
      return core::fail(core::Errc::malformed,
                        "the length of a separately stored value is missing");
    }
    stored.value_bytes = core::from_little_endian(bytes.substr(1, length_bytes));
    bytes.remove_prefix(1 + length_bytes);
  }
  auto header = STARLING_TRY(core::decode_record_header(bytes));
  if (header.is_bare)
    return core::fail(core::Errc::malformed, "a stored record is missing its value");
  stored.value = bytes.substr(header.bytes);
  stored.header = std::move(header);
  if (!stored.is_apart) {
    stored.value_bytes = stored.value.size();
  } else if (!stored.value.empty()) {
    return core::fail(core::Errc::malformed, "a record has both an inline and a separate value");
  }
  return stored;
}

ports::ReadResult read_result(const StoredRecord& stored, core::BytesView value) {
  ports::ReadResult result{ports::Presence::corrupt, stored.without_value()};
  const auto& head = stored.header.head;
  // Stubs come last: most text passes for a marked element, and would be hashed twice.
  const bool is_intact = is_sound(stored.header, value) ||
                         crdt::is_string_stub(head, stored.value_bytes) ||
                         crdt::is_element_stub(head, value);
  if (!is_intact) return result;
  result.presence = ports::Presence::found;
  result.record.value = value;
  return result;
}

ports::ReadResult head_result(const StoredRecord& stored) {
  return {ports::Presence::found, stored.without_value(), stored.value_bytes};
}

}
