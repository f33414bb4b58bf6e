#pragma once
// A stub is an expired string without its value. Repairs send stubs, so that a returning host does
// not download dead data. The head is unchanged, so a stub merges and hashes like its record.
//
// No client ever needs the missing value:
//   - A node takes a stub only if it has expired by that node's own time, which never goes back.
//     The two procedures that can reset node time remove stubs (store/set_aside.h, salvage.h).
//   - Only a node that still reads the value can extend its TTL, so that node has the value. The
//     holder of a stub refuses the amendment until it comes with the value.
//
// Elements have no stubs: a node can extend the TTL of a collection without holding all of them.

#include <cstddef>
#include <cstdint>

#include "core/context.h"
#include "core/key.h"
#include "core/record.h"

namespace starling::types {

inline constexpr std::uint64_t hash_of_empty_value = 0x2D06'8005'38D3'94C2;
// A stub must carry its value hash, so it would save little on shorter values.
inline constexpr std::size_t stubbed_value_bytes_min = 64;

constexpr bool is_stub(const core::RecordHead& head, std::size_t value_bytes) {
  return value_bytes == 0 && !head.tombstone && head.expiry_ms != 0 &&
         head.value_hash != hash_of_empty_value;
}
inline bool is_stub(core::BytesView key, const core::Record& record) {
  return !record.is_bare && is_stub(record.head, record.value.size()) && !core::is_element(key);
}

// An amended string keeps its value, because an operator may want to undo that EXPIRE.
inline void stub_if_expired(core::BytesView key, core::Record& record, std::uint64_t now_ms) {
  if (record.value.size() >= stubbed_value_bytes_min && record.head.is_expired(now_ms) &&
      !record.head.is_amended() && core::space_of(key) < core::databases &&
      !core::is_ruled(record)) {
    record.value = {};
  }
}

}
