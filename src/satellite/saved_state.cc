#include "satellite/saved_state.h"

#include <utility>

#include "core/byte_reader.h"
#include "core/little_endian.h"

namespace starling::satellite {
namespace {

constexpr std::size_t length_bytes = 2;

void append_text(core::Bytes& out, core::BytesView text) {
  core::append_little_endian(out, text.size(), length_bytes);
  out += text;
}

void append_texts(core::Bytes& out, const auto& texts) {
  core::append_little_endian(out, texts.size(), length_bytes);
  for (const auto& text : texts) append_text(out, text);
}

template <typename Texts>
Texts read_texts(core::ByteReader& in) {
  Texts texts;
  for (auto left = in.number(length_bytes); left > 0 && !in.is_truncated(); --left)
    texts.insert(texts.end(), core::Bytes{in.length_prefixed(length_bytes)});
  return texts;
}

}

// A later release may append fields.
core::Bytes SavedState::encode() const {
  if (!scope) return {};
  core::Bytes out;
  append_text(out, scope->name);
  out += core::little_endian(scope->version.value);
  core::append_little_endian(out, scope->database, 1);
  append_texts(out, scope->read);
  out += core::little_endian(scope->local_databases.to_ullong());
  append_texts(out, loaded);
  append_texts(out, erasing);
  out += core::little_endian(own_databases.to_ullong());
  for (const auto hlc : {horizon, latest_join, in_sync_at}) out += core::little_endian(hlc.value);
  return out;
}

SavedState SavedState::decode(core::BytesView bytes) {
  core::ByteReader in{bytes};
  const Scope scope{.name = std::string{in.length_prefixed(length_bytes)},
                    .version = in.timestamp(),
                    .database = static_cast<core::Space>(in.number(1)),
                    .read = read_texts<std::vector<core::Bytes>>(in),
                    .local_databases = in.number()};
  SavedState state{.scope = std::make_shared<const Scope>(scope),
                   .loaded = read_texts<std::set<core::Bytes>>(in),
                   .erasing = read_texts<std::set<core::Bytes>>(in),
                   .own_databases = in.number(),
                   .horizon = in.timestamp(),
                   .latest_join = in.timestamp(),
                   .in_sync_at = in.timestamp()};
  return !in.is_truncated() && check(scope) ? state : SavedState{};
}

}
