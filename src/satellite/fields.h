#pragma once
// The fields of what saved_state.h, upload_state.h and receipt.h store.

#include <cstddef>

#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "satellite/upload_messages.h"

namespace starling::satellite {

inline constexpr std::size_t length_bytes = 2;

inline void append_text(core::Bytes& out, core::BytesView text) {
  core::append_little_endian(out, text.size(), length_bytes);
  out += text;
}
inline core::Bytes read_text(core::ByteReader& in) {
  return core::Bytes{in.length_prefixed(length_bytes)};
}

// A count, and then what `append` writes for each item.
void append_list(core::Bytes& out, const auto& items, const auto& append) {
  core::append_little_endian(out, items.size(), length_bytes);
  for (const auto& item : items) append(out, item);
}
void read_list(core::ByteReader& in, const auto& read_one) {
  for (auto left = in.number(length_bytes); left > 0 && !in.is_truncated(); --left) read_one();
}

void append_texts(core::Bytes& out, const auto& texts) { append_list(out, texts, append_text); }
template <typename Texts>
Texts read_texts(core::ByteReader& in) {
  Texts texts;
  read_list(in, [&] { texts.insert(texts.end(), read_text(in)); });
  return texts;
}

inline void append_position(core::Bytes& out, const StreamPosition& position) {
  for (const auto number : {position.id.ms, position.id.sequence, position.ordinal})
    out += core::little_endian(number);
}
inline StreamPosition read_position(core::ByteReader& in) {
  return {.id = {.ms = in.number(), .sequence = in.number()}, .ordinal = in.number()};
}

}
