#pragma once
// A set-associative cache of recently used records. A key's hash selects the only set that may hold
// it. Each set is roughly in LRU order, and its last record is evicted first. The table starts
// small, so that a node with few records does not pay for it, and is replaced once by one of the
// full size. That drops the records instead of rehashing them.

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "core/bytes.h"
#include "ports/store.h"

namespace starling::replica {

// A key with its hash. The hash is keyed, because clients choose the keys of records.
struct HashedKey {
  std::uint64_t hash;
  core::BytesView key;
};

class RecentRecords {
 public:
  // `bytes_max` includes the table itself; zero disables the cache.
  explicit RecentRecords(std::size_t bytes_max);
  // Sets a new size, at most the initial one. Evicts the excess; a large cache needs several calls
  // for that.
  void limit(std::size_t bytes_max);

  // Prefetches for a find() of the key with this hash, which spends most of its time on CPU cache
  // misses. This call loads the set. The next call in the same lane, for another key, loads the
  // record.
  enum class Lane : std::uint8_t { base, metadata, element };
  void prefetch(std::uint64_t hash, Lane lane = Lane::base);
  // Sets `result` to what is cached for the key, which may be "absent", and reuses its memory.
  // False: nothing is cached, ask the store. For `heads` the value is left out.
  bool find(const HashedKey& key, ports::Want want, ports::ReadResult& result);
  // Replaces the cached copy of the key. Corrupt and large records are not cached. `stored` has its
  // value.
  void keep(const HashedKey& key, const ports::ReadResult& stored);
  // For a record that find() has given and that has not changed: true if keep() would do nothing.
  bool still_has(const HashedKey& key);
  // Whether keep() of another small record would evict nothing.
  bool has_capacity_for(const HashedKey& key);
  void forget(const HashedKey& key);

  // Size of the cached records, without the table.
  std::size_t bytes() const { return bytes_; }

 private:
  // A record takes one block of memory: this, the head, the context, the key, the value.
  struct Header {
    std::uint32_t value_bytes;
    std::uint16_t key_bytes;
    std::uint8_t context_entries;
    bool is_found : 1;
    bool has_head : 1;  // Absent records and derived entries have none.

    std::size_t context_at() const {
      return sizeof *this + (has_head ? sizeof(core::RecordHead) : 0);
    }
    std::size_t key_at() const { return context_at() + context_entries * sizeof(core::Stamp); }
  };
  using Block = std::unique_ptr<char[]>;
  // Records with the same index in the table, by last use. Most calls look at the tags only, which
  // are one cache line: each block would be another miss.
  struct alignas(64) Set {
    static constexpr std::size_t slots = 16;

    // A tag is the half of a key's hash that did not choose the set. Zero: the slot is free.
    std::array<std::uint32_t, slots> tags{};
    std::array<std::uint32_t, slots> bytes{};  // Memory of each block.
    std::array<Block, slots> blocks;

    // The slot of the tag, or `slots`.
    std::size_t find(std::uint32_t tag) const;
    bool is_near_end(std::size_t slot) const;
    void move_to_front(std::size_t slot);
  };

  static Header header_of(const Block& block);
  static void read_context(const Block& block, const Header& header, core::Context& context);
  static core::BytesView key_of(const Block& block, const Header& header);
  static core::BytesView value_of(const Block& block, const Header& header);

  Set& set_of(std::uint64_t hash) { return sets_[(hash & 0xFFFF'FFFF) % sets_.size()]; }
  static std::uint32_t tag_of(std::uint64_t hash) {
    return std::max(static_cast<std::uint32_t>(hash >> 32), std::uint32_t{1});
  }
  void grow_if_filled();
  void clear(Set& set, std::size_t slot);
  // Evicts `bytes` of records if the cache is too large.
  void evict_to_fit(std::size_t bytes);

  const std::size_t sets_max_;
  std::vector<Set> sets_;
  std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  std::array<std::uint64_t, 3> expected_{};  // The hash that was prefetched last in each lane.
  std::size_t hand_ = 0;                     // The set from which evict_to_fit() evicted last.
};

}
