#pragma once
// Counts writes to the keys that clients WATCH. Comparing records is not enough, because a key that
// was created and then emptied or expired looks unchanged.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "core/bytes.h"
#include "core/key.h"

namespace starling::replica {

// Shared by all watchers of a key. The count ends with the last copy, which may outlive the node.
using KeyWatch = std::shared_ptr<const void>;

class KeyWatches {
 public:
  // `key` is that of a base record.
  KeyWatch watch(core::BytesView key) {
    const auto [at, is_new] = counts_->try_emplace(core::Bytes{key});
    if (!is_new) return at->second.watch.lock();
    KeyWatch made{&at->second, [counts = counts_, at](const void*) { counts->erase(at); }};
    at->second.watch = made;
    return made;
  }

  // `record` is any record of a key, such as an element. Tombstones count too, because an element
  // that was written and then removed may arrive only as a tombstone.
  void on_write(core::BytesView record) {
    if (counts_->empty()) return;
    const auto at = counts_->find(core::key_for_users(record));
    if (at != counts_->end()) ++at->second.writes;
  }

  // Zero if the key is not watched.
  std::uint64_t writes_of(core::BytesView key) const {
    const auto at = counts_->find(key);
    return at == counts_->end() ? 0 : at->second.writes;
  }

 private:
  struct Count {
    std::uint64_t writes = 0;
    std::weak_ptr<const void> watch;
  };
  using Counts = std::map<core::Bytes, Count, std::less<>>;

  std::shared_ptr<Counts> counts_ = std::make_shared<Counts>();  // Shared with each watch.
};

}
