#pragma once
// The keys that a satellite's own clients write. All its other keys are mirrored from the members.
// On a member, this is empty.

#include <bitset>
#include <cstddef>
#include <functional>
#include <optional>
#include <set>

#include "core/bytes.h"
#include "core/key.h"
#include "core/record.h"
#include "replica/state/refusal.h"

namespace starling::replica {

struct OwnKeys {
  // Under a write prefix. A comparison sends keys in full, and a row travels in one message.
  static constexpr std::size_t key_bytes_max = 256;
  static constexpr std::size_t row_bytes_max = 1024 * 1024;

  std::bitset<core::databases> databases{};       // They never leave the host.
  std::set<core::Bytes, std::less<>> outboxes{};  // The encoded keys of the streams that it sends.
  std::set<core::Bytes, std::less<>> prefixes{};  // The encoded write prefixes.

  bool is_empty() const { return databases.none() && outboxes.empty() && prefixes.empty(); }
  // In these three, `record` may be an element or a sibling.
  bool contains(core::BytesView record) const;
  // Null if it is under no write prefix.
  const core::Bytes* prefix_of(core::BytesView record) const;
  // Why a satellite must not write this version; none: it may.
  std::optional<Refusal> refusal_of(core::BytesView record, const core::Record& version) const;
  // Whether a key with this encoded prefix can be among them. Ignores `databases`.
  bool overlaps(core::BytesView prefix) const;
};

}
