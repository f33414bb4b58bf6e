#include "replica/state/range_loader.h"

#include <algorithm>
#include <span>
#include <utility>

#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

constexpr std::size_t concurrent_loads_max = 4;
constexpr std::size_t ranges_per_load_max = 32;        // Of one load.
constexpr std::size_t doublings_max = 5;               // Of a listing: 4,096 records, 2 MiB.
constexpr std::size_t short_listing_bytes = 8 * 1024;  // Most keys are smaller.

void hold_chunk(HeldChunks& held, std::shared_ptr<RangeCache::Chunk> chunk, bool needs_rows) {
  if (needs_rows) {
    held.bytes += chunk->bytes;
    held.parts.push_back(chunk->rows);
  }
  held.parts.push_back(std::move(chunk));
}

}

void RangeLoader::load(std::vector<RangeWanted> ranges, std::shared_ptr<HeldChunks> held,
                       Continuation done) {
  if (ranges.empty()) return done();
  if (held->bytes > limits::held_rows_bytes_free && !try_become_large(held)) {
    return wait_to_become_large(std::move(held), std::move(done));
  }
  const bool is_short = std::exchange(held->wants_short_listing, false) && ranges.size() == 1;
  Load load{std::move(ranges), std::move(held), std::move(done)};
  is_short ? short_.push_back(std::move(load)) : waiting_.push_back(std::move(load));
}

void RangeLoader::when_supplied(std::vector<core::Bytes> keys, std::vector<RangeWanted> ranges,
                                std::shared_ptr<HeldChunks> held, PendingReads::Operation done) {
  if (keys.empty()) return load(std::move(ranges), std::move(held), std::move(done));
  auto step = [this, keys, done = std::move(done)]() mutable {
    for (const auto& key : keys) {
      const auto& stored = storage_.records.pinned(key);
      if (stored.presence == ports::Presence::corrupt)
        storage_.note_corrupt(key, stored.record.head);
    }
    done();
  };
  load(std::move(ranges), std::move(held),
       [this, keys = std::move(keys), step = std::move(step)]() mutable {
         const auto bytes = keys.size() * core::limits::read_key_bytes;
         storage_.when_readable(std::move(keys), ports::Want::values, bytes, std::move(step));
       });
}

bool RangeLoader::try_become_large(const std::shared_ptr<HeldChunks>& held) {
  if (large_.expired() && waiting_to_become_large_.empty()) large_ = held;
  return large_.lock() == held;
}

void RangeLoader::wait_to_become_large(std::shared_ptr<HeldChunks> held, Continuation done) {
  *held = {};
  waiting_to_become_large_.push_back({{}, std::move(held), std::move(done)});
}

std::optional<core::Instant> RangeLoader::next_deadline() const {
  if (already_listed_.empty() && (waiting_to_become_large_.empty() || !large_.expired()))
    return std::nullopt;
  return clock_.next_turn();
}

void RangeLoader::on_time() {
  for (; !already_listed_.empty(); already_listed_.pop_front()) {
    --running_;
    already_listed_.front().done();
  }
  if (!next_deadline()) return;
  auto next = std::move(waiting_to_become_large_.front());
  waiting_to_become_large_.pop_front();
  large_ = next.held;
  next.done();
}

std::size_t RangeLoader::held_bytes_max() const {
  return std::max(limits::held_rows_bytes_least, storage_.options.recent_records_bytes / 2);
}

void RangeLoader::end_turn() {
  for (; !waiting_.empty() && running_ < concurrent_loads_max; waiting_.pop_front()) {
    start(std::move(waiting_.front()));
  }
  for (auto& load : std::exchange(short_, {})) start_short(std::move(load));
}

RangeCache::Chunk* RangeLoader::first_chunk_of(const RangeWanted& wanted) {
  const auto& [range, direction, needs_rows] = wanted;
  const auto& key = direction == core::Direction::forwards ? range.begin : range.end;
  return storage_.records.ranges().find(key, direction);
}

void RangeLoader::start(Load started) {
  ++running_;
  // A longer walk needs its own listings, which grow.
  if (started.ranges.size() == 1 && started.held->listings == 0) {
    const auto& wanted = started.ranges.front();
    if (auto* const chunk = first_chunk_of(wanted); chunk != nullptr && chunk->rows) {
      ++started.held->listings;
      hold_chunk(*started.held, chunk->shared_from_this(), wanted.needs_rows);
      return already_listed_.push_back(std::move(started));
    }
  }
  const auto load = std::make_shared<Load>(std::move(started));  // Shared by its listings.
  const auto rest = std::span{load->ranges}.subspan(load->next);
  const auto group = rest.first(std::min(rest.size(), ranges_per_load_max));
  load->next += group.size();
  load->listings_out = group.size();
  const auto doublings = std::min(load->held->listings++, doublings_max);
  const bool is_large = large_.lock() == load->held;
  for (const auto& [range, direction, needs_rows] : group) {
    const auto bytes_max =
        (limits::chunk_bytes << (is_large || !needs_rows ? doublings : 0)) / group.size();
    const ports::ListOptions options{ports::Want::values, core::limits::chunk_rows << doublings,
                                     bytes_max, direction, true};
    const auto watch = storage_.records.watch_range(range);
    storage_.list(range, options, [this, load, watch, needs_rows](const ports::Listing& listing) {
      for (auto& chunk : storage_.records.fill_range(watch, listing))
        hold_chunk(*load->held, std::move(chunk), needs_rows);
      if (--load->listings_out > 0) return;
      --running_;
      on_group_listed(std::move(*load));
    });
  }
}

void RangeLoader::start_short(Load load) {
  const auto wanted = std::move(load.ranges.front());
  const ports::ListOptions options{ports::Want::values, core::limits::chunk_rows,
                                   short_listing_bytes, wanted.direction, true};
  auto on_listed =
      [this, load = std::move(load), needs_rows = wanted.needs_rows,
       watch = storage_.records.watch_range(wanted.range)](const ports::Listing& listing) mutable {
        // A sweep needs the heads, which chunks lack. This saves a read of the store for each.
        storage_.records.keep_listed(*watch, listing);
        for (auto& chunk : storage_.records.fill_range(watch, listing))
          hold_chunk(*load.held, std::move(chunk), needs_rows);
        load.done();
      };
  storage_.list(wanted.range, options, std::move(on_listed));
}

void RangeLoader::on_group_listed(Load load) {
  while (load.next < load.ranges.size() && first_chunk_of(load.ranges[load.next]) != nullptr)
    ++load.next;
  const auto bytes_max =
      large_.lock() == load.held ? held_bytes_max() / 2 : limits::held_rows_bytes_free;
  if (load.next == load.ranges.size() || load.held->bytes > bytes_max) return load.done();
  waiting_.push_back(std::move(load));
}

}
