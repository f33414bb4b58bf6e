#pragma once
// Finds the TTL records that decide when an element or share expires (generations.h).

#include <vector>

#include "core/key.h"
#include "core/record.h"
#include "crdt/element.h"
#include "crdt/stub.h"

namespace starling::crdt {

// The TTL records need not exist. The result is empty unless `record` is an element, its stub, or a
// share that holds data.
inline std::vector<core::Bytes> ttl_keys_of(core::BytesView encoded, const core::Record& record) {
  if (!core::is_element(encoded) || record.head.is_dead_when_made()) return {};
  const auto key = core::split_element(encoded);
  if (key.is_ttl) return {};
  if (!is_well_formed(key, record) && !is_stub(encoded, record)) return {};
  std::vector<core::Bytes> keys;
  keys.push_back(core::encode_key_ttl(key.base, split_value(key, record.value).generation.id));
  if (key.is_share && key.kind == core::Kind::field)
    keys.push_back(core::encode_field_ttl(key.element, key.first_generation()));
  return keys;
}

}
