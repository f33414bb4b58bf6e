#pragma once
// The keys that a satellite's own clients write. All its other keys are mirrored from the members.
// On a member, this is empty.

#include <bitset>
#include <functional>
#include <set>

#include "core/bytes.h"
#include "core/key.h"

namespace starling::replica {

struct OwnKeys {
  std::bitset<core::databases> databases{};       // They never leave the host.
  std::set<core::Bytes, std::less<>> outboxes{};  // The encoded keys of the streams that it sends.

  bool is_empty() const { return databases.none() && outboxes.empty(); }
  // `record` may be an element or a sibling.
  bool contains(core::BytesView record) const {
    const auto base = core::key_for_users(record);
    const auto space = core::space_of(base);
    return space < core::databases && (databases[space] || outboxes.contains(base));
  }
  // Whether a key with this encoded prefix can be among them. Ignores `databases`.
  bool overlaps(core::BytesView prefix) const {
    const auto next = outboxes.lower_bound(prefix);
    return next != outboxes.end() && next->starts_with(prefix);
  }
};

}
