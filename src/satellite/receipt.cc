#include "satellite/receipt.h"

#include "core/key.h"
#include "satellite/fields.h"

namespace starling::satellite {

core::Bytes Receipt::key_of(std::string_view satellite) {
  return core::encode_key(core::Bytes{core::receipts_prefix}.append(satellite), core::documents);
}

// A later release may append fields.
core::Bytes Receipt::encode() const {
  core::Bytes out;
  for (const auto one : {left.entries, left.keys, number}) out += core::little_endian(one);
  append_list(out, streams, [](core::Bytes& to, const auto& stream) {
    append_text(to, stream.first);
    append_position(to, stream.second.position);
    to += core::little_endian(stream.second.stored_at.value);
  });
  return out;
}

Receipt Receipt::decode(core::BytesView bytes) {
  core::ByteReader in{bytes};
  Receipt receipt{.left = {.entries = in.number(), .keys = in.number()}, .number = in.number()};
  read_list(in, [&] {
    auto& stream = receipt.streams[read_text(in)];
    stream = {read_position(in), in.timestamp()};
  });
  return in.is_truncated() ? Receipt{} : receipt;
}

}
