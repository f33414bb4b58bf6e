#pragma once
// An in-memory filter that tracks where a key's siblings may be stored (core/siblings.h), so that
// keys without siblings need no extra read. Its size is independent of the number of siblings. It
// can have false positives, but no false negatives.

#include <cstdint>
#include <map>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"

namespace starling::replica {

class SiblingFilter {
 public:
  // `sibling`: its encoded key. Call it once for each sibling that is stored, or no longer stored.
  void add(core::BytesView sibling) { count(sibling, 1); }
  void remove(core::BytesView sibling) { count(sibling, -1); }

  bool is_empty() const { return writers_.empty(); }
  // The encoded keys at which siblings of the record `key` may be stored, in order.
  std::vector<core::Bytes> of(core::BytesView key) const;

 private:
  void count(core::BytesView sibling, int change);

  std::vector<std::uint32_t> by_hash_;               // Siblings, by the hash of their record's key.
  std::map<core::NodeId, std::uint64_t> writers_{};  // Siblings, by the node that wrote them.
};

}
