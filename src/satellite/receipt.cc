#include "satellite/receipt.h"

#include "core/key.h"
#include "satellite/fields.h"

namespace starling::satellite {

core::Bytes Receipt::key_of(std::string_view satellite) {
  return core::encode_key(core::Bytes{core::receipts_prefix}.append(satellite), core::documents);
}

// A later release may append fields.
core::Bytes Receipt::encode() const {
  auto out = core::little_endian(left.entries);
  append_list(out, positions, [](core::Bytes& to, const auto& stream) {
    append_text(to, stream.first);
    append_position(to, stream.second);
  });
  return out;
}

Receipt Receipt::decode(core::BytesView bytes) {
  core::ByteReader in{bytes};
  Receipt receipt{.left = {.entries = in.number()}};
  read_list(in, [&] {
    auto& position = receipt.positions[read_text(in)];
    position = read_position(in);
  });
  return in.is_truncated() ? Receipt{} : receipt;
}

}
