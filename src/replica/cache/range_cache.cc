#include "replica/cache/range_cache.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

#include "core/limits.h"
#include "merkle/hash.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

using core::limits::chunk_rows;

constexpr std::size_t short_chunk_rows = chunk_rows / 4;
constexpr std::size_t evictions_per_step_max = 4096;
constexpr std::size_t idle_calls_max = 4096;
constexpr std::size_t hints_per_chunk = 4;  // At least; fewer than twice as many.
constexpr std::size_t rows_prefetched_max = 16;

// Without its rows; with the node of the map, the hints, and the blocks of the shared pointers.
std::size_t memory_of(const RangeCache::Chunk& chunk) {
  return sizeof chunk + 208 + chunk.range.begin.capacity() + chunk.range.end.capacity();
}

bool should_join(const RangeCache::Chunk& first, const RangeCache::Chunk& second) {
  if (first.range.end != second.range.begin) return false;
  if (first.count == 0 || second.count == 0) return true;
  return !first.rows == !second.rows && first.count + second.count <= chunk_rows &&
         first.bytes + second.bytes <= limits::chunk_bytes;
}

// The rows of the listing, as they are after the changes.
RangeCache::Rows rows_of(const ports::Listing& listing, const RangeCache::Changes& changes) {
  RangeCache::Rows rows;
  auto change = changes.lower_bound(listing.covered.begin);
  const auto add_changes_below = [&](core::BytesView end) {
    for (; change != changes.end() && change->first < end; ++change) {
      if (change->second) rows.push_back(*change->second);
    }
  };
  for (const auto& [key, record, value_bytes] : listing.records) {
    add_changes_below(key);
    const bool has_changed = change != changes.end() && change->first == key;
    if (!has_changed && !record.head.tombstone) rows.emplace_back(key, record);
  }
  add_changes_below(listing.covered.end);
  return rows;
}

}

CachedRow::CachedRow(core::BytesView key, const core::Record& record)
    : key_bytes_{static_cast<std::uint32_t>(key.size())},
      is_reset_{record.head.is_reset()},
      is_retired_{record.head.is_retired()},
      stamp_{record.head.stamp},
      expiry_ms_{record.head.expiry_ms} {
  bytes_.reserve(key.size() + record.value.size());
  bytes_.append(key).append(record.value);
}

std::span<const CachedRow> RangeCache::Chunk::rows_in(core::BytesView begin,
                                                      core::BytesView end) const {
  const auto position_of = [this](core::BytesView key) {
    return std::ranges::lower_bound(*rows, key, {}, &CachedRow::key);
  };
  const std::span<const CachedRow> part{begin == range.begin ? rows->begin() : position_of(begin),
                                        end == range.end ? rows->end() : position_of(end)};
  for (const auto& row : part.first(std::min(part.size(), rows_prefetched_max))) {
    __builtin_prefetch(row.key().data());
  }
  return part;
}

RangeCache::Chunk*& RangeCache::hint_for(core::BytesView begin) {
  if (const auto wanted = std::bit_ceil(hints_per_chunk * (chunks_.size() + 1));
      wanted > hints_.size() || wanted < hints_.size() / 2) {
    hints_ = std::vector<Chunk*>(wanted);
  }
  return hints_[merkle::value_hash(begin) & (hints_.size() - 1)];
}

RangeCache::ByBegin::iterator RangeCache::chunk_of(core::BytesView key) {
  if (last_ != chunks_.end() && last_->second->range.contains(key)) return last_;
  auto at = chunks_.upper_bound(key);
  return at != chunks_.begin() && key < (--at)->second->range.end ? last_ = at : chunks_.end();
}

RangeCache::Chunk* RangeCache::find(core::BytesView key, core::Direction direction) {
  idle_calls_ = 0;
  auto at = chunks_.end();
  if (direction == core::Direction::forwards) {
    auto& hint = hint_for(key);
    if (hint != nullptr && hint->range.begin == key) {
      hint->is_used = true;
      return hint;
    }
    at = chunk_of(key);
    if (at != chunks_.end() && at->first == key) hint = at->second.get();
  } else if (auto above = chunks_.lower_bound(key); above != chunks_.begin()) {
    if (key <= (--above)->second->range.end) at = above;
  }
  if (at == chunks_.end()) return nullptr;
  at->second->is_used = true;
  return at->second.get();
}

RangeCache::Passed RangeCache::pass_from(const Chunk& chunk, core::BytesView limit,
                                         core::Direction direction, std::uint64_t rows_max) {
  const bool is_forwards = direction == core::Direction::forwards;
  Passed passed{&chunk};
  for (auto at = chunk_of(chunk.range.begin); is_forwards || at != chunks_.begin();
       ++passed.chunks) {
    std::advance(at, is_forwards ? 1 : -1);
    if (at == chunks_.end()) break;
    auto& next = *at->second;
    const auto& last = passed.last->range;
    const bool follows = is_forwards ? next.range.begin == last.end && next.range.end <= limit
                                     : next.range.end == last.begin && next.range.begin >= limit;
    if (!follows || next.count > rows_max - passed.rows) break;
    next.is_used = true;
    passed.rows += next.count;
    passed.last = &next;
  }
  return passed;
}

core::Range RangeCache::gap(core::Range range, core::Direction direction) const {
  if (direction == core::Direction::forwards) {
    const auto next = chunks_.lower_bound(range.begin);
    if (next != chunks_.end() && next->first < range.end) range.end = next->first;
  } else if (auto above = chunks_.lower_bound(range.end); above != chunks_.begin()) {
    range.begin = std::max(range.begin, (--above)->second->range.end);
  }
  return range;
}

RangeCache::Chunks RangeCache::fill(const ports::Listing& listing, const Changes& changes) {
  auto rows = rows_of(listing, changes);
  Chunks chunks;
  auto begin = rows.begin();
  for (auto rest = listing.covered; !rest.is_empty();) {
    const auto known = chunk_of(rest.begin);
    const auto part =
        known != chunks_.end() ? known->second->range : gap(rest, core::Direction::forwards);
    const auto end = std::ranges::lower_bound(begin, rows.end(), part.end, {}, &CachedRow::key);
    if (known != chunks_.end()) {
      chunks.push_back(known->second);
    } else {
      add_chunks(part, begin, end, chunks);
    }
    rest.begin = part.end;
    begin = end;
  }
  return chunks;
}

void RangeCache::add_chunks(core::Range range, Rows::iterator begin, Rows::iterator end,
                            Chunks& added) {
  const auto take_up_to = [&](Rows::iterator last) {
    return Rows(std::make_move_iterator(std::exchange(begin, last)), std::make_move_iterator(last));
  };
  while (std::cmp_greater(end - begin, chunk_rows + chunk_rows / 2)) {
    core::Bytes next{begin[chunk_rows].key()};
    added.push_back(add({std::exchange(range.begin, next), next}, take_up_to(begin + chunk_rows)));
  }
  added.push_back(add(std::move(range), take_up_to(end)));
}

std::shared_ptr<RangeCache::Chunk> RangeCache::add(core::Range range, Rows rows) {
  auto chunk = std::make_shared<Chunk>();
  chunk->range = std::move(range);
  chunk->count = rows.size();
  for (const auto& row : rows) chunk->bytes += row.memory();
  chunk->rows = std::make_shared<Rows>(std::move(rows));
  bytes_ += memory_of(*chunk) + chunk->bytes;
  note_if_joinable(chunks_.emplace(chunk->range.begin, chunk).first);
  return chunk;
}

RangeCache::ByBegin::iterator RangeCache::erase(ByBegin::iterator at) {
  bytes_ -= memory_of(*at->second) + at->second->bytes;
  if (!at->second->rows) counts_bytes_ -= memory_of(*at->second);
  last_ = chunks_.end();
  hint_for(at->first) = nullptr;
  return chunks_.erase(at);
}

RangeCache::ByBegin::iterator RangeCache::joinable_at(ByBegin::iterator at) {
  if (at == chunks_.end()) return at;
  if (at != chunks_.begin() && should_join(*std::prev(at)->second, *at->second))
    return std::prev(at);
  const auto next = std::next(at);
  return next != chunks_.end() && should_join(*at->second, *next->second) ? at : chunks_.end();
}

void RangeCache::note_if_joinable(ByBegin::iterator at) {
  if (joinable_at(at) != chunks_.end()) joinable_.emplace(at->first);
}

void RangeCache::join_with_next(ByBegin::iterator at) {
  const auto first = at->second;
  const auto second = std::next(at)->second;
  const auto behind = erase(erase(at));
  if (first->count == 0) {
    first->rows = second->rows;
  } else if (first->rows && second->rows) {
    std::ranges::move(*second->rows, std::back_inserter(*first->rows));
  }
  first->range.end = second->range.end;
  first->count += second->count;
  first->bytes += second->bytes;
  first->is_used |= second->is_used;
  bytes_ += memory_of(*first) + first->bytes;
  if (!first->rows) counts_bytes_ += memory_of(*first);
  chunks_.emplace_hint(behind, first->range.begin, first);
}

void RangeCache::join_short_chunks() {
  std::erase_if(joinable_, [this](const core::Bytes& key) {
    for (auto at = joinable_at(chunk_of(key)); at != chunks_.end();
         at = joinable_at(chunk_of(key))) {
      // A waiting call relies on the chunks that it holds.
      if (at->second.use_count() > 1 || std::next(at)->second.use_count() > 1) return false;
      join_with_next(at);
    }
    return true;
  });
}

void RangeCache::on_change(core::BytesView key, bool was_there, const core::Record* after) {
  const auto at = chunk_of(key);
  if (at == chunks_.end()) return;
  auto& chunk = *at->second;
  if (!chunk.rows) {
    chunk.count = chunk.count + (after != nullptr ? 1 : 0) - (was_there ? 1 : 0);
    if (after == nullptr && chunk.count <= short_chunk_rows) note_if_joinable(at);
    if (chunk.count > 8 * chunk_rows) erase(at);
    return;
  }
  auto& rows = *chunk.rows;
  const auto position = std::ranges::lower_bound(rows, key, {}, &CachedRow::key);
  const bool is_cached = position != rows.end() && position->key() == key;
  bytes_ -= chunk.bytes;
  if (is_cached) chunk.bytes -= position->memory();
  if (after != nullptr) {
    CachedRow row{key, *after};
    chunk.bytes += row.memory();
    // Swapped, because assigning a short string would keep the memory of the old one.
    is_cached ? std::swap(*position, row)
              : static_cast<void>(rows.insert(position, std::move(row)));
  } else if (is_cached) {
    rows.erase(position);
  }
  bytes_ += chunk.bytes;
  chunk.count = rows.size();
  if (after == nullptr && chunk.count <= short_chunk_rows) note_if_joinable(at);
  if (rows.size() < 2 * chunk_rows || chunk.rows.use_count() > 1) return;
  const auto whole = at->second;
  erase(at);
  Chunks parts;
  add_chunks(whole->range, rows.begin(), rows.end(), parts);
}

void RangeCache::forget(core::BytesView key) {
  if (const auto at = chunk_of(key); at != chunks_.end()) erase(at);
}

void RangeCache::limit(std::size_t bytes_max) {
  join_short_chunks();
  const auto counts_bytes_max = bytes_max / 4;
  if (++idle_calls_ > idle_calls_max) {
    bytes_max = bytes_max / 8 + std::min(counts_bytes_, counts_bytes_max);
  }
  if (bytes_ <= bytes_max) return;
  auto at = chunks_.lower_bound(hand_);
  auto steps = std::min(evictions_per_step_max, 2 * chunks_.size());
  for (; steps > 0 && bytes_ > bytes_max; --steps) {
    if (at == chunks_.end()) at = chunks_.begin();
    auto& chunk = *at->second;
    const bool is_held = at->second.use_count() > 1;
    const bool keeps_count =
        chunk.count >= short_chunk_rows && (chunk.rows || counts_bytes_ <= counts_bytes_max);
    if (std::exchange(chunk.is_used, false) || chunk.rows.use_count() > 1) {
      ++at;
    } else if (is_held || keeps_count) {
      if (chunk.rows) counts_bytes_ += memory_of(chunk);
      chunk.rows.reset();
      bytes_ -= std::exchange(chunk.bytes, 0);
      ++at;
    } else {
      at = erase(at);
    }
  }
  hand_ = at == chunks_.end() ? core::BytesView{} : at->first;
}

}
