#include "membership/key_line.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <tuple>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "core/little_endian.h"
#include "membership/images.h"
#include "membership/limits.h"

namespace starling::membership {
namespace {

std::uint64_t beginning_of(core::BytesView key) {
  return core::from_little_endian(key.substr(0, sizeof(std::uint64_t)));
}

// Of two changes of one key, the smaller one counts.
auto rank(const KeyChange& change) { return std::tuple{change.seen, change.key}; }

}

bool has_had_key(const Contact& member, core::BytesView key) {
  return beginning_of(key) == member.id.value ||
         std::ranges::contains(member.key_changes, beginning_of(key), &KeyChange::key);
}

ReturnKey return_key_of(const Contact& member) {
  std::vector<std::uint64_t> keys{member.id.value};
  for (const auto& change : member.key_changes) keys.push_back(change.key);
  keys.pop_back();
  if (keys.size() > limits::replaced_keys_max)
    keys.erase(keys.begin(), keys.end() - std::ptrdiff_t{limits::replaced_keys_max});
  return {member.id, member.key, member.name, std::move(keys), image_of(member)};
}

bool has_replaced(const ReturnKey& entry, core::BytesView key) {
  return std::ranges::contains(entry.replaced, beginning_of(key));
}

bool covers_keys(const Contact& ours, const Contact& theirs) {
  if (theirs.key.empty()) return true;
  const auto [our_rest, their_rest] = std::ranges::mismatch(ours.key_changes, theirs.key_changes,
                                                            {}, &KeyChange::key, &KeyChange::key);
  if (their_rest != theirs.key_changes.end()) return false;
  // The longer history wins a merge, whatever key the shorter one ends in.
  return our_rest != ours.key_changes.end() || ours.key == theirs.key;
}

void combine_keys(Contact& ours, const Contact& theirs) {
  if (theirs.key.empty()) return;
  auto& changes = ours.key_changes;
  const auto both = std::min(changes.size(), theirs.key_changes.size());
  std::size_t common = 0;
  for (; common < both && changes[common].key == theirs.key_changes[common].key; ++common) {
    changes[common].seen = std::min(changes[common].seen, theirs.key_changes[common].seen);
  }
  const bool has_two_branches = common < both;
  const bool prefers_theirs =
      ours.key.empty() ||
      (has_two_branches ? rank(theirs.key_changes[common]) < rank(changes[common])
                        : theirs.key_changes.size() > changes.size());
  if (!prefers_theirs) return;
  changes.resize(common);
  changes.insert(changes.end(), theirs.key_changes.begin() + static_cast<std::ptrdiff_t>(common),
                 theirs.key_changes.end());
  ours.key = theirs.key;
}

void follow_keys(Contact& member, std::span<const core::Bytes> keys, core::Hlc now) {
  if (keys.empty()) return;
  auto known = std::ranges::find(keys, member.key);
  if (member.key.empty()) {
    known = keys.begin();
    member.key = *known;
    // The id of a member follows from its first key.
    const auto key = beginning_of(*known);
    if (key != member.id.value) member.key_changes = {{key, now}};
  }
  if (known == keys.end()) return;
  for (++known; known != keys.end(); ++known) {
    // The member itself changes its key no more often than this.
    if (member.key_changes.size() == core::limits::key_changes_max) return;
    member.key_changes.push_back({beginning_of(*known), now});
    member.key = *known;
  }
}

}
