#include "satellite/saved_state.h"

#include <utility>

#include "satellite/fields.h"

namespace starling::satellite {

// A later release may append fields.
core::Bytes SavedState::encode() const {
  if (!scope) return {};
  core::Bytes out;
  append_text(out, scope->name);
  out += core::little_endian(scope->version.value);
  core::append_little_endian(out, scope->database, 1);
  append_texts(out, scope->read);
  out += core::little_endian(scope->local_databases.to_ullong());
  append_texts(out, scope->send);
  out += core::little_endian(scope->keep_ms);
  out += core::little_endian(scope->bytes_per_day);
  append_texts(out, scope->write);
  append_texts(out, loaded);
  append_texts(out, erasing);
  out += core::little_endian(own_databases.to_ullong());
  for (const auto hlc : {horizon, latest_join, in_sync_at}) out += core::little_endian(hlc.value);
  // The rest is optional.
  if (taken_back_at == core::Hlc{} && !has_open_join) return out;
  out += core::little_endian(taken_back_at.value);
  core::append_little_endian(out, has_open_join ? 1U : 0U, 1);
  return out;
}

SavedState SavedState::decode(core::BytesView bytes) {
  core::ByteReader in{bytes};
  const Scope scope{.name = read_text(in),
                    .version = in.timestamp(),
                    .database = static_cast<core::Space>(in.number(1)),
                    .read = read_texts<std::vector<core::Bytes>>(in),
                    .local_databases = in.number(),
                    .send = read_texts<std::vector<core::Bytes>>(in),
                    .keep_ms = in.number(),
                    .bytes_per_day = in.number(),
                    .write = read_texts<std::vector<core::Bytes>>(in)};
  SavedState state{.scope = std::make_shared<const Scope>(scope),
                   .loaded = read_texts<std::set<core::Bytes>>(in),
                   .erasing = read_texts<std::set<core::Bytes>>(in),
                   .own_databases = in.number(),
                   .horizon = in.timestamp(),
                   .latest_join = in.timestamp(),
                   .in_sync_at = in.timestamp()};
  if (in.is_truncated() || !check(scope)) return {};
  state.taken_back_at = in.timestamp();
  state.has_open_join = in.number(1) != 0;
  return state;
}

}
