#pragma once
// Caches adjacent elements, or adjacent entries of a score or expiry index, in chunks. A chunk is a
// key range for which the cache holds every record except tombstones. All record changes pass
// through the cache, so a cached chunk is always up to date.
//
//   keys ──[ chunk: rows ]──[ chunk: rows ]────gap────[ chunk: count only ]──
//
// Under memory pressure, a long chunk first drops its rows but keeps their count, so finding a rank
// among a million members needs only 3 MiB. Short adjacent chunks are merged, so the cost of a scan
// depends on its live rows, not on how many were removed or how the chunks were loaded.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "core/range.h"
#include "crdt/element.h"
#include "ports/store.h"

namespace starling::replica {

class CachedRow {
 public:
  CachedRow(core::BytesView key, const core::Record& record);

  core::BytesView key() const { return core::BytesView{bytes_}.substr(0, key_bytes_); }
  crdt::Row row() const {
    const auto value = core::BytesView{bytes_}.substr(key_bytes_);
    return {key(), value, stamp_, expiry_ms_, is_reset_, is_retired_};
  }
  std::size_t memory() const { return sizeof *this + bytes_.capacity(); }

 private:
  core::Bytes bytes_;  // The key, then the value.
  std::uint32_t key_bytes_;
  bool is_reset_;
  bool is_retired_;
  core::Stamp stamp_;
  std::uint64_t expiry_ms_;
};

class RangeCache {
 public:
  using Rows = std::vector<CachedRow>;
  // Calls that wait share chunks and rows with the cache, which evicts neither while they do.
  struct Chunk : std::enable_shared_from_this<Chunk> {
    core::Range range;
    std::size_t count = 0;
    std::shared_ptr<Rows> rows{};  // In key order. Null: only the count is kept.
    std::size_t bytes = 0;         // Memory of the rows.
    bool is_used = true;           // Used since the eviction hand last passed.

    // Requires that the rows are kept.
    std::span<const CachedRow> rows_in(core::BytesView begin, core::BytesView end) const;
  };
  using Chunks = std::vector<std::shared_ptr<Chunk>>;
  // The changes since a listing was made. None: the record is gone, or is a tombstone.
  using Changes = std::map<core::Bytes, std::optional<CachedRow>, std::less<>>;

  RangeCache() = default;
  RangeCache(const RangeCache&) = delete;
  RangeCache& operator=(const RangeCache&) = delete;

  // The chunk with the next keys from `key` on in this direction; null: there is a gap.
  Chunk* find(core::BytesView key, core::Direction direction);
  struct Passed {
    const Chunk* last;
    std::uint64_t rows = 0;
    std::uint64_t chunks = 0;
  };
  // Counts the whole chunks that follow `chunk` without a gap in this direction, up to the key
  // `limit` and to `rows_max` rows. That is faster than a find() for each.
  Passed pass_from(const Chunk& chunk, core::BytesView limit, core::Direction direction,
                   std::uint64_t rows_max);
  // The part of `range` from its begin, or back from its end, up to the next chunk.
  core::Range gap(core::Range range, core::Direction direction) const;
  // Creates chunks for the parts of the listing that are not cached yet.
  Chunks fill(const ports::Listing& listing, const Changes& changes);
  // `was_there`: the key had a record other than a tombstone. `after` null: it has none now.
  void on_change(core::BytesView key, bool was_there, const core::Record* after);
  // Drops the chunk of this key.
  void forget(core::BytesView key);
  // Joins short chunks, and evicts part of the excess over `bytes_max`. Call it regularly, but not
  // while chunks are being read. Counts may keep a quarter of `bytes_max`. If no chunk has been
  // read for many calls, the other chunks shrink to an eighth.
  void limit(std::size_t bytes_max);

  std::size_t bytes() const { return bytes_; }

 private:
  using ByBegin = std::map<core::BytesView, std::shared_ptr<Chunk>>;  // The key lies in the chunk.

  Chunk*& hint_for(core::BytesView begin);
  ByBegin::iterator chunk_of(core::BytesView key);
  std::shared_ptr<Chunk> add(core::Range range, Rows rows);
  void add_chunks(core::Range range, Rows::iterator begin, Rows::iterator end, Chunks& added);
  ByBegin::iterator erase(ByBegin::iterator at);
  // The first of two chunks that should be one, of which `at` is either; else the end.
  ByBegin::iterator joinable_at(ByBegin::iterator at);
  void note_if_joinable(ByBegin::iterator at);
  void join_with_next(ByBegin::iterator at);
  void join_short_chunks();

  ByBegin chunks_;
  ByBegin::iterator last_ = chunks_.end();  // A command uses one chunk several times.
  // Shortcuts to chunks, by a hash of the key at which they begin. Most keys have only one chunk,
  // and searching the map for it takes a tenth of the time of an HGETALL.
  std::vector<Chunk*> hints_;
  std::set<core::Bytes> joinable_;  // Where chunks begin that join_short_chunks() must look at.
  std::size_t bytes_ = 0;
  std::size_t counts_bytes_ = 0;  // The part of `bytes_` for chunks without rows.
  std::size_t idle_calls_ = 0;    // Calls of limit() since a chunk was read.
  core::Bytes hand_;              // Where the eviction goes on (the CLOCK algorithm).
};

}
