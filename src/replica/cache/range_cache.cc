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

using core::limits::run_rows;

constexpr std::size_t short_run_rows = run_rows / 4;
constexpr std::size_t evictions_per_step_max = 4096;
constexpr std::size_t idle_calls_max = 4096;
constexpr std::size_t hints_per_run = 4;  // At least; fewer than twice as many.
constexpr std::size_t rows_prefetched_max = 16;

// Without its rows; with the node of the map, the hints, and the blocks of the shared pointers.
std::size_t memory_of(const RangeCache::Run& run) {
  return sizeof run + 208 + run.range.begin.capacity() + run.range.end.capacity();
}

bool should_join(const RangeCache::Run& first, const RangeCache::Run& second) {
  if (first.range.end != second.range.begin) return false;
  if (first.count == 0 || second.count == 0) return true;
  return !first.rows == !second.rows && first.count + second.count <= run_rows &&
         first.bytes + second.bytes <= limits::run_bytes;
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

std::span<const CachedRow> RangeCache::Run::rows_in(core::BytesView begin,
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

RangeCache::Run*& RangeCache::hint_for(core::BytesView begin) {
  if (const auto wanted = std::bit_ceil(hints_per_run * (runs_.size() + 1));
      wanted > hints_.size() || wanted < hints_.size() / 2) {
    hints_ = std::vector<Run*>(wanted);
  }
  return hints_[merkle::value_hash(begin) & (hints_.size() - 1)];
}

RangeCache::ByBegin::iterator RangeCache::run_of(core::BytesView key) {
  if (last_ != runs_.end() && last_->second->range.contains(key)) return last_;
  auto at = runs_.upper_bound(key);
  return at != runs_.begin() && key < (--at)->second->range.end ? last_ = at : runs_.end();
}

RangeCache::Run* RangeCache::find(core::BytesView key, core::Direction direction) {
  idle_calls_ = 0;
  auto at = runs_.end();
  if (direction == core::Direction::forwards) {
    auto& hint = hint_for(key);
    if (hint != nullptr && hint->range.begin == key) {
      hint->is_used = true;
      return hint;
    }
    at = run_of(key);
    if (at != runs_.end() && at->first == key) hint = at->second.get();
  } else if (auto above = runs_.lower_bound(key); above != runs_.begin()) {
    if (key <= (--above)->second->range.end) at = above;
  }
  if (at == runs_.end()) return nullptr;
  at->second->is_used = true;
  return at->second.get();
}

RangeCache::Passed RangeCache::pass_from(const Run& run, core::BytesView limit,
                                         core::Direction direction, std::uint64_t rows_max) {
  const bool is_forwards = direction == core::Direction::forwards;
  Passed passed{&run};
  for (auto at = run_of(run.range.begin); is_forwards || at != runs_.begin(); ++passed.runs) {
    std::advance(at, is_forwards ? 1 : -1);
    if (at == runs_.end()) break;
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
    const auto next = runs_.lower_bound(range.begin);
    if (next != runs_.end() && next->first < range.end) range.end = next->first;
  } else if (auto above = runs_.lower_bound(range.end); above != runs_.begin()) {
    range.begin = std::max(range.begin, (--above)->second->range.end);
  }
  return range;
}

RangeCache::Runs RangeCache::fill(const ports::Listing& listing, const Changes& changes) {
  auto rows = rows_of(listing, changes);
  Runs runs;
  auto begin = rows.begin();
  for (auto rest = listing.covered; !rest.is_empty();) {
    const auto known = run_of(rest.begin);
    const auto part =
        known != runs_.end() ? known->second->range : gap(rest, core::Direction::forwards);
    const auto end = std::ranges::lower_bound(begin, rows.end(), part.end, {}, &CachedRow::key);
    if (known != runs_.end()) {
      runs.push_back(known->second);
    } else {
      add_runs(part, begin, end, runs);
    }
    rest.begin = part.end;
    begin = end;
  }
  return runs;
}

void RangeCache::add_runs(core::Range range, Rows::iterator begin, Rows::iterator end,
                          Runs& added) {
  const auto take_up_to = [&](Rows::iterator last) {
    return Rows(std::make_move_iterator(std::exchange(begin, last)), std::make_move_iterator(last));
  };
  while (std::cmp_greater(end - begin, run_rows + run_rows / 2)) {
    core::Bytes next{begin[run_rows].key()};
    added.push_back(add({std::exchange(range.begin, next), next}, take_up_to(begin + run_rows)));
  }
  added.push_back(add(std::move(range), take_up_to(end)));
}

std::shared_ptr<RangeCache::Run> RangeCache::add(core::Range range, Rows rows) {
  auto run = std::make_shared<Run>();
  run->range = std::move(range);
  run->count = rows.size();
  for (const auto& row : rows) run->bytes += row.memory();
  run->rows = std::make_shared<Rows>(std::move(rows));
  bytes_ += memory_of(*run) + run->bytes;
  note_if_joinable(runs_.emplace(run->range.begin, run).first);
  return run;
}

RangeCache::ByBegin::iterator RangeCache::erase(ByBegin::iterator at) {
  bytes_ -= memory_of(*at->second) + at->second->bytes;
  if (!at->second->rows) counts_bytes_ -= memory_of(*at->second);
  last_ = runs_.end();
  hint_for(at->first) = nullptr;
  return runs_.erase(at);
}

RangeCache::ByBegin::iterator RangeCache::joinable_at(ByBegin::iterator at) {
  if (at == runs_.end()) return at;
  if (at != runs_.begin() && should_join(*std::prev(at)->second, *at->second)) return std::prev(at);
  const auto next = std::next(at);
  return next != runs_.end() && should_join(*at->second, *next->second) ? at : runs_.end();
}

void RangeCache::note_if_joinable(ByBegin::iterator at) {
  if (joinable_at(at) != runs_.end()) joinable_.emplace(at->first);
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
  runs_.emplace_hint(behind, first->range.begin, first);
}

void RangeCache::join_short_runs() {
  std::erase_if(joinable_, [this](const core::Bytes& key) {
    for (auto at = joinable_at(run_of(key)); at != runs_.end(); at = joinable_at(run_of(key))) {
      // A waiting call relies on the runs that it holds.
      if (at->second.use_count() > 1 || std::next(at)->second.use_count() > 1) return false;
      join_with_next(at);
    }
    return true;
  });
}

void RangeCache::on_change(core::BytesView key, bool was_there, const core::Record* after) {
  const auto at = run_of(key);
  if (at == runs_.end()) return;
  auto& run = *at->second;
  if (!run.rows) {
    run.count = run.count + (after != nullptr ? 1 : 0) - (was_there ? 1 : 0);
    if (after == nullptr && run.count <= short_run_rows) note_if_joinable(at);
    if (run.count > 8 * run_rows) erase(at);
    return;
  }
  auto& rows = *run.rows;
  const auto position = std::ranges::lower_bound(rows, key, {}, &CachedRow::key);
  const bool is_cached = position != rows.end() && position->key() == key;
  bytes_ -= run.bytes;
  if (is_cached) run.bytes -= position->memory();
  if (after != nullptr) {
    CachedRow row{key, *after};
    run.bytes += row.memory();
    // Swapped, because assigning a short string would keep the memory of the old one.
    is_cached ? std::swap(*position, row)
              : static_cast<void>(rows.insert(position, std::move(row)));
  } else if (is_cached) {
    rows.erase(position);
  }
  bytes_ += run.bytes;
  run.count = rows.size();
  if (after == nullptr && run.count <= short_run_rows) note_if_joinable(at);
  if (rows.size() < 2 * run_rows || run.rows.use_count() > 1) return;
  const auto whole = at->second;
  erase(at);
  Runs parts;
  add_runs(whole->range, rows.begin(), rows.end(), parts);
}

void RangeCache::forget(core::BytesView key) {
  if (const auto at = run_of(key); at != runs_.end()) erase(at);
}

void RangeCache::limit(std::size_t bytes_max) {
  join_short_runs();
  const auto counts_bytes_max = bytes_max / 4;
  if (++idle_calls_ > idle_calls_max) {
    bytes_max = bytes_max / 8 + std::min(counts_bytes_, counts_bytes_max);
  }
  if (bytes_ <= bytes_max) return;
  auto at = runs_.lower_bound(hand_);
  auto steps = std::min(evictions_per_step_max, 2 * runs_.size());
  for (; steps > 0 && bytes_ > bytes_max; --steps) {
    if (at == runs_.end()) at = runs_.begin();
    auto& run = *at->second;
    const bool is_held = at->second.use_count() > 1;
    const bool keeps_count =
        run.count >= short_run_rows && (run.rows || counts_bytes_ <= counts_bytes_max);
    if (std::exchange(run.is_used, false) || run.rows.use_count() > 1) {
      ++at;
    } else if (is_held || keeps_count) {
      if (run.rows) counts_bytes_ += memory_of(run);
      run.rows.reset();
      bytes_ -= std::exchange(run.bytes, 0);
      ++at;
    } else {
      at = erase(at);
    }
  }
  hand_ = at == runs_.end() ? core::BytesView{} : at->first;
}

}
