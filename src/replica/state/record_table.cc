#include "replica/state/record_table.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "replica/limits.h"
#include "types/share.h"

namespace starling::replica {
namespace {

constexpr auto minus_one = ~std::uint64_t{0};  // Added to an unsigned number.
constexpr std::size_t moves_ahead = 2;         // RecentRecords::prefetch takes two steps.
constexpr std::uint64_t stamp_bytes = sizeof(core::Hlc) + sizeof(core::NodeId);

bool holds_value(const ports::ReadResult& stored) {
  return stored.presence == ports::Presence::found && !stored.record.head.tombstone;
}

std::optional<CachedRow> row_of(core::BytesView key, const ports::ReadResult& stored) {
  if (!holds_value(stored)) return std::nullopt;
  return CachedRow{key, stored.record};
}

void add_live(core::BySpace& live, core::BytesView key, const core::RecordHead& head,
              std::uint64_t change) {
  if (!head.tombstone) live[core::space_of(key)] += change;
}

}

RecordTable::RecordTable(const ports::StoreView& store, merkle::Index& index,
                         const Persisted& persisted, std::size_t recent_bytes_max,
                         const history::Options& history)
    : store_{store},
      index_{index},
      recent_{recent_bytes_max},
      recorder_{history, persisted.ledger},
      siblings_{persisted.siblings},
      metadata_filter_{persisted.metadata_filter},
      live_{persisted.live_records},
      live_saved_{persisted.live_records},
      expiring_{persisted.purgeable.expiring},
      tombstones_{persisted.purgeable.tombstones},
      tombstone_bytes_{persisted.purgeable.tombstone_key_bytes +
                       persisted.purgeable.tombstones * stamp_bytes},
      passed_{persisted.purgeable.passed},
      oldest_waiting_{persisted.purgeable.next} {}

void RecordTable::prefetch(core::BytesView base, core::BytesView element) {
  prefetch(base);
  recent_.prefetch(hashed(core::metadata_key(base)).hash, RecentRecords::Lane::metadata);
  if (element.empty()) return;
  recent_.prefetch(hashed(element).hash, RecentRecords::Lane::element);
}

bool RecordTable::read(core::BytesView key, ports::Want want, ports::ReadResult& result,
                       bool& is_unwritten) {
  const auto place = hashed(key);
  if (const auto at = busy_.find(place); at != busy_.end()) {
    const auto& busy = at->second;
    const bool is_known =
        busy.stored.is_enough_for(want) && busy.stored.presence != ports::Presence::corrupt;
    if (is_known) result = busy.stored;
    is_unwritten |= busy.batch > written_;
    return is_known;
  }
  if (recent_.find(place, want, result)) return true;
  result = store_.read(key, want);
  const bool is_known =
      result.presence == ports::Presence::found || result.presence == ports::Presence::absent;
  if (is_known && result.bytes_left_out == 0) recent_.keep(place, result);
  return is_known;
}

// A record that is known to be corrupt is so even if its head can be read: the index has no such
// record.
void RecordTable::mark_missing(core::BytesView key, ports::ReadResult& stored) const {
  if (stored.presence == ports::Presence::found && is_missing(key)) {
    stored = {ports::Presence::corrupt, {stored.record.head}};
  }
}

std::optional<RecordTable::Pin> RecordTable::pin(core::BytesView key, ports::Want want) {
  const auto place = hashed(key);
  auto at = busy_.lower_bound(place);
  const bool is_new = at == busy_.end() || at->first.hash != place.hash || at->first.key != key;
  // If only the head was read so far, the record has not changed since.
  if (is_new || !at->second.stored.is_enough_for(want)) {
    ports::ReadResult stored;
    // A row must copy a small value: the store keeps only large ones apart from their records.
    if (!recent_.find(place, recorder_.is_on() ? ports::Want::values : want, stored)) {
      stored = store_.read(key, want);
    } else if (auto& value = stored.record.value;
               want == ports::Want::heads && value.size() >= ports::shared_value_bytes_min) {
      stored.bytes_left_out = value.size();
      core::Bytes{}.swap(value);
    }
    if (stored.presence == ports::Presence::not_in_memory) return std::nullopt;
    mark_missing(key, stored);
    if (is_new) at = busy_.try_emplace(at, Hashed{place.hash, core::Bytes{key}});
    at->second.stored = std::move(stored);
  }
  ++at->second.pins;
  return Pin{at};
}

RecordTable::Pin RecordTable::pin(core::BytesView key, ports::ReadResult fetched) {
  STARLING_ASSERT(fetched.presence != ports::Presence::not_in_memory);
  const auto [at, is_new] = busy_.try_emplace(hashed(core::Bytes{key}));
  auto& busy = at->second;
  // An earlier read may have left out the value. A change made meanwhile has its value.
  if (is_new || busy.stored.bytes_left_out > 0) {
    mark_missing(key, fetched);
    busy.stored = std::move(fetched);
  }
  ++busy.pins;
  return Pin{at};
}

RecordTable::Pin RecordTable::pin_of(core::BytesView key) {
  const auto at = busy_.find(hashed(key));
  STARLING_ASSERT(at != busy_.end() && at->second.pins > 0);
  return Pin{at};
}

void RecordTable::unpin(Pin pin) {
  STARLING_ASSERT(pin.at_->second.pins > 0);
  --pin.at_->second.pins;
  release(pin.at_);
}

void RecordTable::release(BusyRecord at) {
  const auto& [place, busy] = *at;
  if (busy.pins > 0 || busy.moves > 0 || busy.batch > written_) return;
  const bool is_removed = busy.batch > 0 && busy.stored.presence == ports::Presence::absent;
  if (busy.is_in_ranges) changed_in_ranges_.erase(place.key);
  if (is_removed || place.key.starts_with(core::index_prefix)) {
    recent_.forget({place.hash, place.key});  // Probably nobody asks for it.
  } else if (busy.stored.bytes_left_out == 0) {
    // If only the head was read, the cache may have the whole record.
    recent_.keep({place.hash, place.key}, busy.stored);
  }
  busy_.erase(at);
}

bool RecordTable::is_pinned(core::BytesView key) const {
  const auto at = busy_.find(hashed(key));
  return at != busy_.end() && at->second.pins > 0;
}

bool RecordTable::is_at_hand(core::BytesView key, ports::Want want) const {
  return is_pinned(key) && pinned(key).is_enough_for(want);
}

const ports::ReadResult& RecordTable::pinned(core::BytesView key) const {
  const auto at = busy_.find(hashed(key));
  STARLING_ASSERT(at != busy_.end() && at->second.pins > 0);
  return at->second.stored;
}

bool RecordTable::is_unwritten(core::BytesView key) const {
  const auto at = busy_.find(hashed(key));
  return at != busy_.end() && at->second.batch > written_;
}

MergeOutcome RecordTable::merge_in(const core::Bytes& key, core::Record record) {
  const auto pin = pin_of(key);
  const auto& stored = pin.stored();
  if (stored.presence == ports::Presence::corrupt) on_corrupt(key, stored.record.head);
  if (stored.presence != ports::Presence::found) {
    change(pin, std::nullopt, std::move(record), false);
    return MergeOutcome::taken;
  }
  const auto& holder = stored.record;
  const auto held = holder.head;  // A copy: `holder` shows later changes of the key.
  if (record.head == holder.head) return MergeOutcome::known;
  const bool is_conflict = record.head.made() == holder.head.made();
  if (core::wins_over(record, holder)) {
    change(pin, held, std::move(record), false);
    return is_conflict ? MergeOutcome::conflict : MergeOutcome::taken;
  }
  // The loser may still be the newest version at a cut that lies between the two stamps.
  add_move(pin.at_, held, record.head, true);
  if (core::holds(core::Guard::row_of_late_loser)) {
    recorder_.on_replaced({key, record, record.value.size(), false}, held);
  }
  return is_conflict ? MergeOutcome::conflict : MergeOutcome::lost;
}

void RecordTable::write_local(Pin pin, core::Record record) {
  const auto& stored = pin.stored();
  std::optional<core::RecordHead> before;
  if (stored.presence == ports::Presence::found) before = stored.record.head;
  STARLING_ASSERT(!before || before->made().hlc < record.head.made().hlc);
  change(pin, before, std::move(record), true);
}

void RecordTable::write_joined(const core::Bytes& key, core::Record record) {
  const auto pin = pin_of(key);
  change(pin, core::RecordHead{pin.stored().record.head}, std::move(record), false);
}

void RecordTable::write_derived(Pin pin, ports::ReadResult after) {
  const auto& key = pin.key();
  auto& busy = pin.at_->second;
  const auto value_of = [](const ports::ReadResult& entry) -> std::optional<core::BytesView> {
    if (entry.presence == ports::Presence::absent) return std::nullopt;
    return entry.record.value;
  };
  const bool is_index_entry = key.starts_with(core::index_prefix);
  if (!is_index_entry) {
    metadata_filter_.on_change(core::base_of_derived(key), value_of(busy.stored), value_of(after));
  }
  if (!missing_.empty()) missing_.erase(key);
  const bool was_there = holds_value(busy.stored);
  busy.stored = std::move(after);
  if (is_index_entry) note_in_ranges(pin.at_, was_there);
  // However often it changes, the batch gets it once: see take_batch().
  if (std::exchange(busy.batch, open_batch_) == open_batch_) return;
  batch_.bytes += key.size() + busy.stored.record.value.size() + core::record_header_bytes_max;
  derived_.push_back(pin.at_);
  add_move(pin.at_, std::nullopt, std::nullopt, false);
}

void RecordTable::write_meta(ports::Meta meta, core::Bytes value) {
  batch_.bytes += value.size() + 1;
  batch_.meta.emplace_back(meta, std::move(value));
}

bool RecordTable::on_corrupt(const core::Bytes& key, const core::RecordHead& head) {
  if (!missing_.insert(key).second) return false;
  ranges_.forget(key);
  if (core::is_derived(key)) return true;
  watch_.on_change(key, std::nullopt);
  if (head.stamp.origin) {
    index_.on_removed(key, head);
    count(key, head, false);
  } else {
    // Without the head, the index can neither tell whether it holds the record, nor subtract it.
    index_.recount(key);
    // It counts as a record that was not deleted: see save_live_records().
    if (auto& live = live_[core::space_of(key)]; live > 0) --live;
  }
  return true;
}

bool RecordTable::remove(const core::Bytes& key, const core::RecordHead& head) {
  const auto at = busy_.try_emplace(hashed(key)).first;
  auto& busy = at->second;
  if (busy.pins > 0 || busy.moves > 0 || busy.batch > written_) {
    const auto& [presence, record, bytes_left_out] = busy.stored;
    // The store applies the removals of a batch before its writes.
    const bool is_changed_now = busy.batch == open_batch_;
    if (is_changed_now || presence == ports::Presence::absent || record.head != head) return false;
  }
  recorder_.on_purged(key, head, !core::is_element(key) && metadata_filter_.may_have(key));
  take_out(at, head);
  return true;
}

bool RecordTable::is_any_on_its_way(const core::PurgeSpan& span) const {
  return std::ranges::any_of(moves_, [&](const IndexMove& move) {
    return move.batch < open_batch_ && move.after && !move.is_loser &&
           span.contains(move.at->first.key, *move.after);
  });
}

void RecordTable::take_out(BusyRecord at, const core::RecordHead& head) {
  const auto& key = at->first.key;
  auto& busy = at->second;
  // An unreadable record has left the index already.
  const bool is_missing = missing_.erase(key) > 0;
  if (core::space_of(key) == core::siblings) siblings_.remove(key);
  add_move(at, is_missing ? std::nullopt : std::optional{head}, std::nullopt, false);
  batch_.bytes += key.size();
  batch_.removals.push_back({key, head});
  busy.stored = {};
  busy.batch = open_batch_;
  if (core::is_element(key)) note_in_ranges(at, !is_missing && !head.tombstone);
}

// The store applies the removals of a batch before its writes, so a write of this turn is taken
// back.
void RecordTable::remove_pinned(const core::Bytes& key, const core::Stamp& replaced_by) {
  const auto pin = pin_of(key);
  const auto head = pin.stored().record.head;
  // An unreadable head has an unknown place in the purge index.
  if (pin.stored().presence == ports::Presence::absent || !head.stamp.origin) return;
  if (pin.stored().presence == ports::Presence::corrupt) on_corrupt(key, head);
  std::optional<core::RecordHead> before = head;
  if (pin.at_->second.batch == open_batch_) {
    const auto first = std::ranges::find(batch_.records, key, &ports::RecordChange::key);
    before = first->before;
    std::erase_if(batch_.records, [&](const auto& change) { return change.key == key; });
  }
  const auto& stored = pin.stored();
  const history::Recorder::Leaving leaving{key, stored.record, stored.value_bytes(),
                                           before && before->stamp == head.stamp};
  if (stored.presence == ports::Presence::corrupt) {
    recorder_.on_written(key, stored, {});
  } else if (!replaced_by.origin) {
    recorder_.on_removed(leaving);
  } else if (core::holds(core::Guard::row_of_swept)) {
    recorder_.on_replaced(leaving, {.stamp = replaced_by, .tombstone = true},
                          ports::Ending::with_key);
  }
  take_out(pin.at_, head);
  if (core::is_element(key)) moves_.back().ended_at = replaced_by.hlc;
  if (before) {
    batch_.removals.back().before = *before;
  } else {
    batch_.removals.pop_back();
  }
}

void RecordTable::rescue(const core::Bytes& key, core::Record record) {
  batch_.bytes += key.size() + record.value.size() + core::record_header_bytes_max;
  batch_.rescues.push_back({key, std::move(record)});
  ++rescued_;
  ++set_aside_ever_;
}

void RecordTable::drop_rescued(const core::Bytes& key) {
  std::erase_if(batch_.rescues, [&](const auto& rescued) { return rescued.key == key; });
  batch_.bytes += key.size();
  batch_.rescues_dropped.push_back(key);
  if (rescued_ > 0) --rescued_;
}

void RecordTable::journal(ports::Kept conflict) {
  batch_.bytes += conflict.key.size() + conflict.record.value.size() +
                  conflict.winner.value.size() + 2 * core::record_header_bytes_max;
  batch_.conflicts.push_back(std::move(conflict));
}

void RecordTable::add_move(BusyRecord at, const std::optional<core::RecordHead>& before,
                           const std::optional<core::RecordHead>& after, bool is_loser) {
  ++at->second.moves;
  if (!is_loser) {
    if (before) add_live(live_moving_, at->first.key, *before, minus_one);
    if (after) add_live(live_moving_, at->first.key, *after, 1);
  }
  moves_.push_back({open_batch_, at, before, after, is_loser});
}

void RecordTable::change(Pin pin, const std::optional<core::RecordHead>& before, core::Record after,
                         bool is_ours) {
  const auto& key = pin.key();
  const bool is_new = pin.stored().presence == ports::Presence::absent;
  if (is_new && core::space_of(key) == core::siblings) siblings_.add(key);
  add_move(pin.at_, before, after.head, false);
  if (!missing_.empty()) missing_.erase(key);
  batch_.bytes += key.size() + after.value.size() + core::record_header_bytes_max;
  auto& busy = pin.at_->second;
  const auto& [presence, record, bytes_left_out] = busy.stored;
  const bool is_corrupt = presence == ports::Presence::corrupt;
  auto replaced = before;
  // A corrupt record has left the index, but not the store.
  const bool is_unreadable = is_corrupt && !record.head.stamp.origin;
  if (is_corrupt && !is_unreadable) replaced = record.head;
  std::optional<std::size_t> replaced_bytes;
  if (!is_corrupt) replaced_bytes = busy.stored.value_bytes();
  recorder_.on_written(key, busy.stored, after.head);
  // A share that arrives when it is taken already will be purged without ever leaving a row.
  if (is_new && after.head.expiry_ms == types::Share::taken_expiry_ms && core::is_share(key))
    recorder_.on_removed({key, after, after.value.size(), false});
  // The context of a base record also names elements.
  if (!is_ours && !after.context.empty() &&
      (core::is_element(key) || !metadata_filter_.may_have(key))) {
    recorder_.on_received(key, record.head.stamp, after);
  }
  // The new value reuses the memory of the old one, unless it is much smaller.
  if (record.value.capacity() > 2 * after.value.size() + sizeof after.value)
    core::Bytes{}.swap(busy.stored.record.value);
  busy.stored.presence = ports::Presence::found;
  busy.stored.record = after;
  busy.stored.bytes_left_out = 0;
  busy.batch = open_batch_;
  if (core::is_element(key)) note_in_ranges(pin.at_, before && !before->tombstone);
  const bool may_end_elements = after.head.tombstone && metadata_filter_.may_have(key);
  batch_.records.push_back(
      {key, replaced, std::move(after), replaced_bytes, is_unreadable, is_ours, may_end_elements});
}

// ---- ranges of elements ------------------------------------------------------------------------

void RecordTable::note_in_ranges(BusyRecord at, bool was_there) {
  const auto& key = at->first.key;
  auto& busy = at->second;
  if (!std::exchange(busy.is_in_ranges, true)) changed_in_ranges_.emplace(key, at);
  ranges_.on_change(key, was_there, holds_value(busy.stored) ? &busy.stored.record : nullptr);
  for (auto& [range, changes] : range_watches_) {
    if (range.contains(key)) changes.insert_or_assign(key, row_of(key, busy.stored));
  }
}

RangeCache::Changes RecordTable::unwritten_in(const core::Range& range) const {
  RangeCache::Changes changes;
  for (auto at = changed_in_ranges_.lower_bound(range.begin);
       at != changed_in_ranges_.end() && at->first < range.end; ++at) {
    changes.emplace_hint(changes.end(), at->first, row_of(at->first, at->second->second.stored));
  }
  return changes;
}

RangeCache::Runs RecordTable::list_now(const core::Range& gap, core::Direction direction) {
  const auto listing = store_.list_in_memory(
      gap, {ports::Want::values, core::limits::run_rows, limits::run_bytes, direction, true});
  if (!listing || is_missing_in(listing->covered)) return {};
  return ranges_.fill(*listing, unwritten_in(listing->covered));
}

std::list<RecordTable::RangeWatch>::iterator RecordTable::watch_range(const core::Range& range) {
  return range_watches_.insert(range_watches_.end(), {range, unwritten_in(range)});
}

RangeCache::Runs RecordTable::fill_range(std::list<RangeWatch>::iterator watch,
                                         const ports::Listing& listing) {
  auto runs = ranges_.fill(listing, watch->changes);
  range_watches_.erase(watch);
  return runs;
}

// Runs that calls hold cannot be evicted. The other cache makes room for them.
void RecordTable::limit_cache(std::size_t bytes_max) {
  ranges_bytes_max_ = bytes_max / 4 * 3;
  limit_ranges();
  recent_.limit(bytes_max - std::min(bytes_max, ranges_.bytes()));
}

// ---- batches -----------------------------------------------------------------------------------

void RecordTable::save_leaves(const std::vector<merkle::SavedLeaf>& leaves) {
  for (const auto& leaf : leaves) {
    batch_.leaves.push_back({leaf.begin, merkle::encode_saved(leaf)});
  }
}

bool RecordTable::is_missing_in(const core::Range& range) const {
  const auto at = missing_.lower_bound(range.begin);
  return at != missing_.end() && *at < range.end;
}

ports::Batch RecordTable::take_batch(std::uint64_t batch) {
  for (const auto& removal : batch_.removals) index_.on_touch(removal.key);
  for (const auto& change : batch_.records) index_.on_touch(change.key);
  for (const auto at : derived_) {
    const auto& stored = at->second.stored;
    batch_.derived.push_back(
        {at->first.key, holds_value(stored) ? std::optional{stored.record.value} : std::nullopt});
  }
  derived_.clear();
  recorder_.end_batch(batch_);
  save_live_records();
  batch_.leaves_dropped = index_.take_outdated();
  auto taken = std::exchange(batch_, {});
  batch_.records.reserve(taken.records.size());  // The next turn will probably be like this one.
  bytes_written_ += taken.bytes;
  if (taken.is_empty()) {
    // A turn may have losers but no changes. These index moves then wait for the newest batch.
    for (auto& move : moves_) move.batch = std::min(move.batch, open_batch_ - 1);
    on_written(written_);
    return taken;
  }
  STARLING_ASSERT(batch == open_batch_);
  ++open_batch_;
  return taken;
}

bool RecordTable::on_written(std::uint64_t batch, std::size_t changes_max) {
  written_ = batch;
  for (; !moves_.empty() && moves_.front().batch <= batch; --changes_max) {
    if (changes_max == 0) return false;
    prefetch_next_moves();
    const auto move = std::move(moves_.front());
    moves_.pop_front();
    move_index(move);
    --move.at->second.moves;
    release(move.at);
  }
  return true;
}

// The processor has not seen these records, and their places in the cache, since the last turn.
void RecordTable::prefetch_next_moves() {
  if (moves_.size() <= 2 * moves_ahead) return;
  const auto& [place, busy] = *moves_[2 * moves_ahead].at;
  __builtin_prefetch(&place);
  __builtin_prefetch(&busy.stored.record.value);
  __builtin_prefetch(&busy.batch);
  const auto& sooner = *moves_[moves_ahead].at;
  __builtin_prefetch(sooner.first.key.data());
  __builtin_prefetch(sooner.second.stored.record.value.data());
  recent_.prefetch(sooner.first.hash);
}

void RecordTable::move_index(const IndexMove& move) {
  const auto& [batch, at, before, after, is_loser, ended_at] = move;
  const auto& key = at->first.key;
  if (core::is_derived(key)) return;
  if (is_loser) {
    index_.on_loser(key, *before, *after);
    return;
  }
  watch_.on_change(key, after);
  if (after) {
    index_.on_change(key, before, *after);
  } else if (before) {
    index_.on_removed(key, *before, ended_at);
  }
  if (before) add_live(live_moving_, key, *before, 1);
  if (after) add_live(live_moving_, key, *after, minus_one);
  if (before) count(key, *before, false);
  if (after) count(key, *after, true);
}

// ---- the horizon --------------------------------------------------------------------------------

void RecordTable::begin_watch() {
  watch_.begin();
  oldest_added_.reset();
}

bool RecordTable::pass(const core::PurgePoint& point, std::vector<ports::Purgeable> listed) {
  const auto changes = watch_.end();
  if (!changes) return false;
  std::vector<merkle::KeyHead> leaving;
  for (auto& [key, head] : listed) {
    if (!changes->contains(key) && !is_missing(key)) leaving.push_back({std::move(key), head});
  }
  // For keys that changed since the snapshot, the present record decides.
  for (const auto& [key, head] : *changes) {
    if (!head || !point.has_passed(key, *head) || index_.has_passed(key, *head)) continue;
    leaving.push_back({key, *head});
  }
  index_.pass(point, leaving);
  passed_ += leaving.size();
  return true;
}

void RecordTable::finish_passing(std::optional<core::Hlc> next) {
  index_.finish_passing();
  oldest_waiting_ = next;
  core::take_earlier(oldest_waiting_, oldest_added_);
}

// The tree knows the number of all records. Numbers of other databases are rarely needed, so only
// they are stored: then most nodes write none.
core::BySpace RecordTable::live_records() const {
  auto live = live_;
  const auto others = std::accumulate(live.begin() + 1, live.end(), tombstones_);
  live[0] = size() - others;
  std::ranges::transform(live, live_moving_, live.begin(), std::plus{});
  // While records are being counted, those of database 0 may be fewer than were deleted meanwhile.
  if (static_cast<std::int64_t>(live[0]) < 0) live[0] = 0;
  return live;
}

// Stores the numbers in the batch that changes them.
void RecordTable::save_live_records() {
  const auto before = live_saved_;
  for (const auto& [key, head] : batch_.removals) add_live(live_saved_, key, head, minus_one);
  for (const auto& change : batch_.records) {
    // A replaced record with an unreadable head counts as one that was not deleted: most are not.
    if (!change.is_before_unreadable) add_live(live_saved_, change.key, change.after.head, 1);
    if (change.before) add_live(live_saved_, change.key, *change.before, minus_one);
  }
  live_saved_[0] = 0;
  if (live_saved_ != before) {
    write_meta(ports::Meta::live_records, core::encode_by_space(live_saved_));
  }
}

void RecordTable::count(core::BytesView key, const core::RecordHead& head, bool added) {
  const std::uint64_t one = added ? 1 : minus_one;
  const auto space = core::space_of(key);
  if (space != 0) add_live(live_, key, head, one);
  if (space == core::documents) ++document_changes_;
  if (head.tombstone) {
    tombstones_ += one;
    tombstone_bytes_ += one * (key.size() + stamp_bytes);
  }
  if (types::has_ttl(space, head)) expiring_[space] += one;
  if (index_.has_passed(key, head)) {
    passed_ += one;
  } else if (added) {
    core::take_earlier(oldest_waiting_, core::purgeable_from(head));
    core::take_earlier(oldest_added_, core::purgeable_from(head));
  }
}

}
