#pragma once
// Holds the records that are in use, meaning that they are pinned or have a change that has not yet
// reached the store or the index. These records are decoded and are modified in place, whereas the
// cache holds records in packed form.
//
// This is a chained hash table. Entries have stable addresses, and a closed entry is reused for the
// next record, along with its buffers.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "ports/store.h"
#include "replica/cache/recent_records.h"

namespace starling::replica {

class OpenRecords {
 public:
  enum class Caching : std::uint8_t {
    wanted,    // The cache gets the record when it is closed.
    cached,    // It has come from the cache, and has not changed.
    needless,  // The key filter shows that it is absent, so it is not worth an eviction.
  };
  struct Use {
    std::uint64_t batch = 0;  // The newest batch that changes the record.
    std::uint32_t index = 0;  // Of its last write or removal, among the changes of that batch.
    std::uint32_t pins = 0;
    std::uint32_t changes = 0;  // Those that the index has not taken.
    Caching caching = Caching::wanted;
  };
  class Entry {
   public:
    HashedKey hashed() const { return {hash, key}; }

    std::uint64_t hash = 0;
    core::Bytes key;
    Use use;
    ports::ReadResult stored;  // Changes included.

   private:
    friend class OpenRecords;
    static constexpr std::uint32_t unlisted = UINT32_MAX;
    static constexpr std::uint32_t sorted = UINT32_MAX - 1;

    std::uint32_t listed_at_ = unlisted;  // Otherwise its index in `unsorted_`.
    std::unique_ptr<Entry> next_;
  };
  using Sorted = std::map<core::BytesView, const Entry*>;

  OpenRecords();

  // Null: the record is not open.
  Entry* find(const HashedKey& key) const;
  // Avoids hashing when a call uses the same record as the previous one. If null, call find().
  Entry* find_last(core::BytesView key) const {
    return last_ != nullptr && last_->key == key ? last_ : nullptr;
  }
  // Requires that the record is not open. It is absent at first.
  Entry& open(const HashedKey& key);
  void close(Entry& entry);

  // Some entries must be found by ranges of keys. They are sorted only when a caller asks.
  void list(Entry& entry);
  std::size_t listed_count() const { return sorted_.size() + unsorted_.size(); }
  const Sorted& listed();

 private:
  std::size_t bucket_of(std::uint64_t hash) const { return hash & (buckets_.size() - 1); }
  void link(std::unique_ptr<Entry> entry);
  void rehash(std::size_t buckets);
  void unlist(Entry& entry);

  std::vector<std::unique_ptr<Entry>> buckets_;  // Their number is a power of two.
  std::size_t size_ = 0;
  mutable Entry* last_ = nullptr;
  std::vector<std::unique_ptr<Entry>> spare_;
  std::vector<Entry*> unsorted_;
  Sorted sorted_;
};

}
