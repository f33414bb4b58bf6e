#pragma once
// A counting Bloom filter over the keys that have key metadata (crdt/key_metadata.h), which avoids
// a metadata read for plain strings. It uses 1 MiB. With 100,000 entries the false positive rate is
// 3%, and each false positive costs one read.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/by_space.h"
#include "core/bytes.h"

namespace starling::replica {

class MetadataFilter {
 public:
  // `base`: an encoded key.
  bool may_have(core::BytesView base) const { return entries_ != 0 && is_in_filter(base); }
  // Loads what may_have() needs into the processor's cache.
  void prefetch(core::BytesView base) const {
    if (entries_ != 0) load_filter(base);
  }
  // The entry of a key has changed. None: there is no entry.
  void on_change(core::BytesView base, std::optional<core::BytesView> before,
                 std::optional<core::BytesView> after);

  std::uint64_t entries() const { return entries_; }
  // For each database, the keys that exist without a string.
  const core::BySpace& keys() const { return keys_; }

 private:
  bool is_in_filter(core::BytesView base) const;
  void load_filter(core::BytesView base) const;

  std::vector<std::uint8_t> cells_;  // A cell that has reached its maximum stays there.
  std::uint64_t entries_ = 0;
  core::BySpace keys_{};
};

}
