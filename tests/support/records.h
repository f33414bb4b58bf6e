#pragma once
// Makes records for tests to which their origin does not matter.

#include <cstdint>
#include <optional>

#include "core/key.h"
#include "core/prng.h"
#include "core/record.h"
#include "merkle/hash.h"
#include "ports/store.h"
#include "support/writes.h"

namespace starling::testing {

inline core::Record make_value(std::uint64_t ms, core::BytesView value,
                               std::uint64_t expiry_ms = 0) {
  const core::Stamp stamp{core::Hlc::from_ms(ms), core::NodeId{7}};
  return {{stamp, merkle::value_hash(value), false, core::ChangeKind::write, expiry_ms},
          core::Bytes{value},
          false};
}

inline core::Record make_tombstone(std::uint64_t ms) {
  return {{{core::Hlc::from_ms(ms), core::NodeId{7}}, 0, true}, {}, false};
}

// `record` with another TTL, amended at `ms`.
inline core::Record make_amended(core::Record record, std::uint64_t ms, std::uint64_t expiry_ms) {
  record.head.amend(core::ChangeKind::ttl_change, {core::Hlc::from_ms(ms), core::NodeId{8}});
  record.head.expiry_ms = expiry_ms;
  return record;
}

// Bytes that cannot be compressed.
inline core::Bytes make_noise(std::size_t size, std::uint64_t seed) {
  core::Prng random{seed};
  core::Bytes noise(size, '\0');
  for (auto& byte : noise) byte = static_cast<char>(random.next());
  return noise;
}

// A change of `user_key`; `before` is the previous record, if any.
inline Write make_change(core::BytesView user_key, core::Record after,
                         std::optional<core::Record> before = std::nullopt) {
  Write change{core::encode_key(user_key), std::nullopt, std::move(after)};
  if (before) change.before = before->head;
  return change;
}

}
