#include "replica/state/record_table.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "crdt/stub.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

using Caching = OpenRecords::Caching;

constexpr auto minus_one = ~std::uint64_t{0};  // Added to an unsigned number.
constexpr std::size_t entries_ahead = 2;       // RecentRecords::prefetch takes two steps.
constexpr std::uint64_t stamp_bytes = sizeof(core::Hlc) + sizeof(core::NodeId);

bool holds_value(const ports::ReadResult& stored) {
  return stored.presence == ports::Presence::found && !stored.record.head.tombstone;
}

std::optional<CachedRow> row_of(core::BytesView key, const ports::ReadResult& stored) {
  if (!holds_value(stored)) return std::nullopt;
  return CachedRow{key, stored.record};
}

std::optional<core::BytesView> derived_value(const ports::ReadResult& entry) {
  if (entry.presence == ports::Presence::absent) return std::nullopt;
  return entry.record.value;
}

// Whether the change takes `before` out of the index; whether it puts `after` there.
bool removes_from_index(const ports::Change& change) {
  return change.before && !change.is_before_corrupt && change.kind != ports::Change::Kind::loser;
}
bool adds_to_index(const ports::Change& change) {
  return change.is_write() || change.kind == ports::Change::Kind::withdrawn;
}

void add_live(core::BySpace& live, core::BytesView key, const core::RecordHead& head,
              std::uint64_t change) {
  if (!head.tombstone) live[core::space_of(key)] += change;
}

}

RecordTable::RecordTable(const ports::StoreView& store, merkle::Index& index,
                         const Persisted& persisted, const Options& options)
    : store_{store},
      index_{index},
      stored_keys_{index.digest_key(), options.stored_keys_bytes},
      recent_{options.recent_records_bytes},
      recorder_{options.history, persisted.ledger},
      siblings_{persisted.siblings},
      metadata_filter_{persisted.metadata_filter},
      dead_{persisted},
      stored_writes_{persisted.stored_writes},
      live_{persisted.live_records},
      live_saved_{persisted.live_records},
      expiring_{persisted.purgeable.expiring},
      tombstones_{persisted.purgeable.tombstones},
      tombstone_bytes_{persisted.purgeable.tombstone_key_bytes +
                       persisted.purgeable.tombstones * stamp_bytes},
      passed_{persisted.purgeable.passed},
      oldest_waiting_{persisted.purgeable.next},
      rescued_{persisted.rescued_records} {}

void RecordTable::prefetch(core::BytesView base, core::BytesView element) {
  prefetch(base);
  core::metadata_key(base, key_buffer_);
  recent_.prefetch(hashed(key_buffer_).hash, RecentRecords::Lane::metadata);
  if (element.empty()) return;
  recent_.prefetch(hashed(element).hash, RecentRecords::Lane::element);
}

RecordTable::Entry* RecordTable::find(core::BytesView key) const {
  auto* const last = open_.find_last(key);
  return last != nullptr ? last : open_.find(hashed(key));
}

// The store certainly lacks the key.
bool RecordTable::is_denied(const HashedKey& key) const {
  return core::is_in_a_space(key.key) && !stored_keys_.may_have(key.hash);
}

bool RecordTable::read(core::BytesView key, ports::Want want, ports::ReadResult& result,
                       bool& is_unwritten) {
  const auto hashed_key = hashed(key);
  if (const auto* const entry = open_.find(hashed_key)) {
    const auto& stored = entry->stored;
    const bool is_known = stored.is_enough_for(want) && stored.presence != ports::Presence::corrupt;
    if (is_known) result = stored;
    is_unwritten |= entry->use.batch > written_;
    return is_known;
  }
  if (recent_.find(hashed_key, want, result)) return true;
  if (is_denied(hashed_key)) {
    result.clear();
    return true;
  }
  result = store_.read(key, want);
  const bool is_known =
      result.presence == ports::Presence::found || result.presence == ports::Presence::absent;
  if (is_known && result.bytes_left_out == 0) recent_.keep(hashed_key, result);
  return is_known;
}

// A record that is known to be corrupt is so even if its head can be read: the index has no such
// record.
void RecordTable::mark_missing(Entry& entry) const {
  if (entry.stored.presence != ports::Presence::found || !is_missing(entry.key)) return;
  entry.stored = {ports::Presence::corrupt, {entry.stored.record.head}};
  entry.use.caching = Caching::wanted;
}

// False, and the entry is unchanged, if that needs the disk.
bool RecordTable::load(Entry& entry, ports::Want want) {
  auto& stored = entry.stored;
  // A row must copy a small value: the store keeps only large ones apart from their records.
  if (recent_.find(entry.hashed(), recorder_.is_on() ? ports::Want::values : want, stored)) {
    entry.use.caching = Caching::cached;
    auto& value = stored.record.value;
    if (want == ports::Want::heads && value.size() >= ports::shared_value_bytes_min) {
      stored.bytes_left_out = value.size();
      core::Bytes{}.swap(value);
    }
  } else if (is_denied(entry.hashed())) {
    entry.use.caching = Caching::needless;
  } else {
    auto found = store_.read(entry.key, want);
    if (found.presence == ports::Presence::not_in_memory) return false;
    stored = std::move(found);
    entry.use.caching = Caching::wanted;
  }
  mark_missing(entry);
  return true;
}

std::optional<RecordTable::Pin> RecordTable::pin(core::BytesView key, ports::Want want) {
  const auto hashed_key = hashed(key);
  auto* const known = open_.find(hashed_key);
  auto& entry = known != nullptr ? *known : open_.open(hashed_key);
  // If only the head was read so far, the record has not changed since.
  if ((known == nullptr || !entry.stored.is_enough_for(want)) && !load(entry, want)) {
    if (known == nullptr) open_.close(entry);
    return std::nullopt;
  }
  ++entry.use.pins;
  return Pin{entry};
}

RecordTable::Pin RecordTable::pin(core::BytesView key, ports::ReadResult fetched) {
  STARLING_ASSERT(fetched.presence != ports::Presence::not_in_memory);
  const auto hashed_key = hashed(key);
  auto* const known = open_.find(hashed_key);
  auto& entry = known != nullptr ? *known : open_.open(hashed_key);
  // An earlier read may have left out the value. A change made meanwhile has its value.
  if (known == nullptr || entry.stored.bytes_left_out > 0) {
    entry.stored = std::move(fetched);
    entry.use.caching = Caching::wanted;
    mark_missing(entry);
  }
  ++entry.use.pins;
  return Pin{entry};
}

RecordTable::Pin RecordTable::pin_of(core::BytesView key) const {
  auto* const entry = find(key);
  STARLING_ASSERT(entry != nullptr && entry->use.pins > 0);
  return Pin{*entry};
}

void RecordTable::unpin(Pin pin) {
  STARLING_ASSERT(pin.entry_->use.pins > 0);
  --pin.entry_->use.pins;
  release(*pin.entry_);
}

bool RecordTable::is_in_use(const Entry& entry) const {
  return entry.use.pins > 0 || entry.use.changes > 0 || entry.use.batch > written_;
}

void RecordTable::release(Entry& entry) {
  if (is_in_use(entry)) return;
  const auto key = entry.hashed();
  const auto caching = entry.use.caching;
  const bool is_removed = entry.use.batch > 0 && entry.stored.presence == ports::Presence::absent;
  if (is_removed || key.key.starts_with(core::index_prefix)) {
    recent_.forget(key);  // Probably nobody asks for it.
  } else if (entry.stored.bytes_left_out == 0 && caching != Caching::needless) {
    // If only the head was read, the cache may have the whole record.
    if (caching == Caching::wanted || !recent_.still_has(key)) recent_.keep(key, entry.stored);
  }
  open_.close(entry);
}

bool RecordTable::is_pinned(core::BytesView key) const {
  const auto* const entry = find(key);
  return entry != nullptr && entry->use.pins > 0;
}

bool RecordTable::is_at_hand(core::BytesView key, ports::Want want) const {
  return is_pinned(key) && pinned(key).is_enough_for(want);
}

const ports::ReadResult& RecordTable::pinned(core::BytesView key) const {
  return pin_of(key).entry_->stored;
}

bool RecordTable::is_unwritten(core::BytesView key) const {
  const auto* const entry = find(key);
  return entry != nullptr && entry->use.batch > written_;
}

MergeOutcome RecordTable::merge_in(const core::Bytes& key, core::Record record) {
  const auto pin = pin_of(key);
  const auto& stored = pin.stored();
  if (stored.presence == ports::Presence::corrupt) on_corrupt(key, stored.record.head);
  if (stored.presence != ports::Presence::found) {
    change(*pin.entry_, std::move(record), false);
    return MergeOutcome::taken;
  }
  const auto& holder = stored.record;
  const auto held = holder.head;  // A copy: `holder` shows later changes of the key.
  if (record.head == holder.head) return MergeOutcome::known;
  const bool is_conflict = record.head.made() == held.made() &&
                           !crdt::is_placeholder_for(key, held, record.head) &&
                           !crdt::is_placeholder_for(key, record.head, held);
  if (core::wins_over(record, holder)) {
    change(*pin.entry_, std::move(record), false);
    return is_conflict ? MergeOutcome::conflict : MergeOutcome::taken;
  }
  // The loser may still be the newest version at a cut that lies between the two stamps.
  auto& loser = batch_.records.add(ports::Change::Kind::loser, key);
  loser.before = held;
  loser.after = record.head;
  note_change(*pin.entry_, loser);
  stored_writes_.on_loser(record);
  if (core::holds(core::Guard::row_of_late_loser)) {
    recorder_.on_replaced({key, record, record.value.size(), false}, held);
  }
  return is_conflict ? MergeOutcome::conflict : MergeOutcome::lost;
}

void RecordTable::write_local(Pin pin, core::Record&& record) {
  const auto& stored = pin.stored();
  STARLING_ASSERT(stored.presence != ports::Presence::found ||
                  stored.record.head.made().hlc < record.head.made().hlc);
  change(*pin.entry_, std::move(record), true);
}

void RecordTable::write_joined(const core::Bytes& key, core::Record record) {
  change(*pin_of(key).entry_, std::move(record), false);
}

void RecordTable::write_stub(Pin pin, core::Bytes value) {
  auto& entry = *pin.entry_;
  auto& [presence, record, bytes_left_out] = entry.stored;
  STARLING_ASSERT(presence == ports::Presence::found);
  if (entry.use.batch == open_batch_) batch_.records.set_overwritten(entry.use.index);
  const auto before_bytes = entry.stored.value_bytes();
  record.value.swap(value);
  bytes_left_out = 0;

  auto& write = batch_.records.add_write(entry.key, record.head, record);
  write.is_stubbing = true;
  write.before_bytes = before_bytes;
  note_change(entry, write);
  batch_.bytes += core::footprint(entry.key, record.value.size());
  if (before_bytes >= ports::shared_value_bytes_min) recorder_.on_stubbed(entry.key, record.head);
  // Stubs must not evict the records that clients use.
  recent_.forget(entry.hashed());
  entry.use.caching = Caching::needless;
  if (core::is_element(entry.key)) note_in_ranges(entry, true);
}

void RecordTable::write_derived(Pin pin, ports::ReadResult&& after) {
  const auto& key = pin.key();
  auto& entry = *pin.entry_;
  const bool is_index_entry = key.starts_with(core::index_prefix);
  if (!is_index_entry) {
    const auto base = core::BytesView{key}.substr(core::metadata_prefix.size());
    metadata_filter_.on_change(base, derived_value(entry.stored), derived_value(after));
    dead_.on_metadata(base, derived_value(entry.stored).value_or(""),
                      derived_value(after).value_or(""));
  }
  if (!missing_.empty()) missing_.erase(key);
  const bool was_there = holds_value(entry.stored);
  entry.stored = std::move(after);
  if (is_index_entry) note_in_ranges(entry, was_there);
  // However often it changes, the batch gets it once: take_batch() adds the value.
  if (entry.use.batch == open_batch_) return;
  batch_.bytes += key.size() + entry.stored.record.value.size() + core::record_header_bytes_max;
  note_change(entry, batch_.records.add(ports::Change::Kind::derived_removal, key));
}

void RecordTable::write_meta(ports::Meta meta, core::Bytes value) {
  batch_.bytes += value.size() + 1;
  batch_.meta.emplace_back(meta, std::move(value));
}

void RecordTable::write_table(ports::TableChange change) {
  batch_.bytes += change.key.size() + (change.value ? change.value->size() : 0);
  batch_.tables.push_back(std::move(change));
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

bool RecordTable::remove(const core::Bytes& key, const core::RecordHead& head,
                         std::size_t value_bytes) {
  auto* const known = find(key);
  if (known != nullptr) {
    const auto& [presence, record, bytes_left_out] = known->stored;
    // The store applies the removals of a batch before its writes.
    const bool is_changed_now = known->use.batch == open_batch_;
    if (is_changed_now || presence == ports::Presence::absent || record.head != head) return false;
    // It may have become a stub since the caller's listing.
    if (presence == ports::Presence::found) value_bytes = known->stored.value_bytes();
  }
  recorder_.on_purged(key, head, !core::is_element(key) && metadata_filter_.may_have(key));
  batch_.removals.push_back({key, head});
  remove_entry(known != nullptr ? *known : open_.open(hashed(key)), head, value_bytes, {});
  return true;
}

bool RecordTable::is_any_on_its_way(const core::PurgeSpan& span) const {
  return std::ranges::any_of(in_flight_.all() | std::views::drop(settled_), [&](const auto& one) {
    return adds_to_index(one) && span.contains(one.key, one.after);
  });
}

void RecordTable::remove_entry(Entry& entry, const core::RecordHead& head, std::size_t value_bytes,
                               const core::Stamp& ended_by) {
  const auto& key = entry.key;
  const bool is_missing = missing_.erase(key) > 0;
  if (core::space_of(key) == core::siblings) siblings_.remove(key);
  auto& removal = batch_.records.add(ports::Change::Kind::removal, key);
  removal.before = head;
  removal.before_bytes = value_bytes;
  removal.is_before_corrupt = is_missing;
  removal.after.stamp = ended_by;
  note_change(entry, removal);
  batch_.bytes += key.size();
  entry.stored.clear();
  if (core::is_element(key)) note_in_ranges(entry, !is_missing && !head.tombstone);
}

// The store applies the removals of a batch before its writes, so a removal must take the writes of
// its turn back. Returns the head that the first of them has replaced.
std::optional<core::RecordHead> RecordTable::withdraw_writes(const Entry& entry) {
  std::optional<core::RecordHead> before;
  for (auto at = changed_.size(); at-- > 0;) {
    if (changed_[at] != &entry || !batch_.records.all()[at].is_write()) continue;
    before = batch_.records.all()[at].before;
    batch_.records.withdraw(at);
  }
  return before;
}

void RecordTable::remove_pinned(const core::Bytes& key, const core::Stamp& replaced_by) {
  const auto pin = pin_of(key);
  const auto head = pin.stored().record.head;
  // An unreadable head has an unknown position in the purge index.
  if (pin.stored().presence == ports::Presence::absent || !head.stamp.origin) return;
  if (pin.stored().presence == ports::Presence::corrupt) on_corrupt(key, head);
  auto& entry = *pin.entry_;
  const auto before = entry.use.batch == open_batch_ ? withdraw_writes(entry) : head;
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
  if (before) batch_.removals.push_back({key, *before});
  remove_entry(entry, head, stored.value_bytes(),
               core::is_element(key) ? replaced_by : core::Stamp{});
}

void RecordTable::rescue(ports::Rescued entry) {
  batch_.bytes += entry.key.size() + entry.record.value.size() + core::record_header_bytes_max;
  rescued_.add(ports::rescue_key(entry.key, entry.record.head, entry.mark));
  ++set_aside_ever_;
  batch_.rescues.push_back(std::move(entry));
}

void RecordTable::drop_rescued(const core::Bytes& list_key) {
  batch_.bytes += list_key.size();
  batch_.rescues_dropped.push_back(list_key);
  rescued_.remove(list_key);
}

void RecordTable::journal(ports::Kept conflict) {
  batch_.bytes += conflict.key.size() + conflict.record.value.size() +
                  conflict.winner.value.size() + 2 * core::record_header_bytes_max;
  batch_.conflicts.push_back(std::move(conflict));
}

void RecordTable::drop_journaled(const core::Bytes& key, const core::Stamp& stamp) {
  std::erase_if(batch_.conflicts, [&](const ports::Kept& entry) {
    return entry.record.head.stamp == stamp && entry.key == key;
  });
  batch_.bytes += key.size() + sizeof stamp;
  batch_.conflicts_dropped.push_back({key, {{.stamp = stamp}}});
}

// Call it for each change that is added to the batch.
void RecordTable::note_change(Entry& entry, const ports::Change& change) {
  auto& use = entry.use;
  ++use.changes;
  changed_.push_back(&entry);
  if (change.kind == ports::Change::Kind::loser) return;
  dead_.on_change(change);
  stored_writes_.on_change(change);
  use.batch = open_batch_;
  use.index = static_cast<std::uint32_t>(changed_.size() - 1);
  // New records of peers take only free capacity in the cache: a repair would evict all that
  // clients use.
  if (change.is_ours || use.caching != Caching::needless ||
      recent_.has_capacity_for(entry.hashed()))
    use.caching = Caching::wanted;
  if (removes_from_index(change)) add_live(live_moving_, change.key, *change.before, minus_one);
  if (adds_to_index(change)) add_live(live_moving_, change.key, change.after, 1);
}

void RecordTable::change(Entry& entry, core::Record&& after, bool is_ours) {
  const auto& key = entry.key;
  auto& [presence, record, bytes_left_out] = entry.stored;
  const bool is_new = presence == ports::Presence::absent;
  if (is_new && core::space_of(key) == core::siblings) siblings_.add(key);
  if (key_watch_ && !key_watch_(core::key_for_users(key))) key_watch_ = nullptr;
  client_watches_.on_write(key);
  if (!missing_.empty()) missing_.erase(key);
  if (entry.use.batch == open_batch_) {
    STARLING_ASSERT(changed_[entry.use.index] == &entry);
    batch_.records.set_overwritten(entry.use.index);
  }

  auto& write = batch_.records.add_write(key, std::nullopt, after);
  write.is_ours = is_ours;
  // A string that has already expired deletes the key, too.
  const bool may_delete = after.head.tombstone || after.head.expiry_ms != 0;
  write.may_end_elements = may_delete && metadata_filter_.may_have(key);
  write.is_before_corrupt = presence == ports::Presence::corrupt;
  write.is_before_unreadable = write.is_before_corrupt && !record.head.stamp.origin;
  if (!is_new && !write.is_before_unreadable) write.before = record.head;
  if (!write.is_before_corrupt) write.before_bytes = entry.stored.value_bytes();
  note_change(entry, write);
  batch_.bytes += key.size() + after.value.size() + core::record_header_bytes_max;

  if (!is_ours) stored_writes_.on_context(after.context);
  recorder_.on_written(key, entry.stored, after.head);
  // A share that arrives when it is taken already will be purged without ever leaving a row.
  if (is_new && after.head.is_reset())
    recorder_.on_removed({key, after, after.value.size(), false});
  // The context of a base record also names elements. That of a TTL record serves only the marks of
  // the rescue list.
  if (!is_ours && !after.context.empty() && !core::is_ttl_record(key) &&
      (core::is_element(key) || !metadata_filter_.may_have(key))) {
    recorder_.on_received(key, record.head.stamp, after);
  }

  const bool was_there = holds_value(entry.stored);
  presence = ports::Presence::found;
  record = std::move(after);
  bytes_left_out = 0;
  if (core::is_element(key)) note_in_ranges(entry, was_there);
}

// ---- ranges of elements ------------------------------------------------------------------------

void RecordTable::note_in_ranges(Entry& entry, bool was_there) {
  const auto& key = entry.key;
  open_.list(entry);
  ranges_.on_change(key, was_there, holds_value(entry.stored) ? &entry.stored.record : nullptr);
  for (auto& [range, changes] : range_watches_) {
    if (range.contains(key)) changes.insert_or_assign(key, row_of(key, entry.stored));
  }
}

RangeCache::Changes RecordTable::unwritten_in(const core::Range& range) {
  const auto& changed = open_.listed();
  RangeCache::Changes changes;
  for (auto at = changed.lower_bound(range.begin); at != changed.end() && at->first < range.end;
       ++at) {
    changes.emplace_hint(changes.end(), at->first, row_of(at->first, at->second->stored));
  }
  return changes;
}

RangeCache::Chunks RecordTable::list_now(const core::Range& gap, core::Direction direction) {
  const auto listing = store_.list_in_memory(
      gap, {ports::Want::values, core::limits::chunk_rows, limits::chunk_bytes, direction, true});
  if (!listing || is_missing_in(listing->covered)) return {};
  return ranges_.fill(*listing, unwritten_in(listing->covered));
}

std::list<RecordTable::RangeWatch>::iterator RecordTable::watch_range(const core::Range& range) {
  return range_watches_.insert(range_watches_.end(), {range, unwritten_in(range)});
}

void RecordTable::keep_listed(const RangeWatch& watch, const ports::Listing& listing) {
  for (const auto& [key, record, value_bytes] : listing.records) {
    if (!core::is_element(key) || watch.changes.contains(key) || find(key) != nullptr) continue;
    recent_.keep(hashed(key), {ports::Presence::found, record});
  }
}

RangeCache::Chunks RecordTable::fill_range(std::list<RangeWatch>::iterator watch,
                                           const ports::Listing& listing) {
  // A good copy that is in use hides the corruption from reads of its key. Walks must see the same
  // record, or a later change would subtract an element that was never counted.
  for (const auto& key : listing.corrupt) {
    const auto* const entry = find(key);
    if (entry != nullptr && core::is_element(key) &&
        entry->stored.presence == ports::Presence::found && entry->stored.bytes_left_out == 0)
      watch->changes.insert_or_assign(key, row_of(key, entry->stored));
  }
  auto chunks = ranges_.fill(listing, watch->changes);
  range_watches_.erase(watch);
  return chunks;
}

// Chunks that calls hold cannot be evicted. The other cache makes room for them.
void RecordTable::limit_cache(std::size_t bytes_max) {
  bytes_max -= std::min(bytes_max, stored_keys_.bytes());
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

std::set<core::Bytes> RecordTable::missing_from_index(const core::Range& range) const {
  std::set<core::Bytes> keys{missing_.lower_bound(range.begin), missing_.lower_bound(range.end)};
  const auto add = [&](const ports::Change& change) {
    if (change.is_before_corrupt && range.contains(change.key)) keys.emplace(change.key);
  };
  std::ranges::for_each(in_flight_.all() | std::views::drop(settled_), add);
  std::ranges::for_each(batch_.records.all(), add);
  return keys;
}

ports::Batch RecordTable::take_batch(std::uint64_t batch) {
  STARLING_ASSERT(settled_ == changed_in_flight_.size());
  for (const auto& removal : batch_.removals) index_.on_touch(removal.key);
  const auto changes = batch_.records.all();
  for (std::size_t at = 0; at < changes.size(); ++at) {
    const auto& change = changes[at];
    if (change.is_derived()) batch_.records.set_derived(at, derived_value(changed_[at]->stored));
    if (!change.is_write() || change.is_stubbing) continue;
    index_.on_touch(change.key);
    if (!change.before) stored_keys_.add(changed_[at]->hash);
  }
  recorder_.end_batch(batch_);
  stored_writes_.end_batch(batch_);
  save_live_records();
  batch_.leaves_dropped = index_.take_outdated();
  auto taken = std::exchange(batch_, {});
  // The next turn will probably be like this one.
  batch_.records.expect(std::min(changes.size(), limits::index_changes_per_turn));
  in_flight_ = taken.records;
  changed_in_flight_.swap(changed_);
  changed_.clear();
  settled_ = 0;
  bytes_written_ += taken.bytes;
  if (taken.is_empty()) {
    // The next batch takes this number, but has none of these changes.
    for (auto* const entry : changed_in_flight_)
      entry->use.batch = std::min(entry->use.batch, written_);
    on_written(written_);  // A turn may have losers, but nothing for the store.
    return taken;
  }
  STARLING_ASSERT(batch == open_batch_);
  ++open_batch_;
  return taken;
}

bool RecordTable::on_written(std::uint64_t batch, std::size_t changes_max) {
  written_ = batch;
  bytes_stored_ = bytes_written_;
  for (const auto changes = in_flight_.all(); settled_ < changes.size(); ++settled_) {
    if (changes_max-- == 0) return false;
    prefetch_next_entries();
    move_index(changes[settled_]);
    auto& entry = *changed_in_flight_[settled_];
    --entry.use.changes;
    release(entry);
  }
  return true;
}

// The processor has not seen these records, and their slots in the cache, since the last turn.
void RecordTable::prefetch_next_entries() {
  if (settled_ + 2 * entries_ahead >= changed_in_flight_.size()) return;
  const auto& later = *changed_in_flight_[settled_ + 2 * entries_ahead];
  __builtin_prefetch(&later);
  __builtin_prefetch(&later.stored);
  __builtin_prefetch(&later.stored.record.value);
  const auto& sooner = *changed_in_flight_[settled_ + entries_ahead];
  if (sooner.use.caching == Caching::needless) return;
  __builtin_prefetch(sooner.key.data());
  __builtin_prefetch(sooner.stored.record.value.data());
  recent_.prefetch(sooner.hash);
}

void RecordTable::move_index(const ports::Change& change) {
  if (change.is_derived()) return;
  const auto key = change.key;
  const auto& after = change.after;
  if (change.kind == ports::Change::Kind::loser) return index_.on_loser(key, *change.before, after);
  // A listing of the purge index has the former size of the value.
  if (change.is_stubbing) return watch_.on_change(key, after);
  const auto before = removes_from_index(change) ? change.before : std::nullopt;
  if (adds_to_index(change)) {
    watch_.on_change(key, after);
    index_.on_change(key, before, after);
    add_live(live_moving_, key, after, minus_one);
    count(key, after, true);
  } else {
    watch_.on_change(key, std::nullopt);
    if (before) index_.on_removed(key, *before, after.stamp.hlc);
  }
  if (!before) return;
  add_live(live_moving_, key, *before, 1);
  count(key, *before, false);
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
  const auto missing = missing_from_index(core::all_keys());
  for (auto& [key, head, value_bytes] : listed) {
    if (!changes->contains(key) && !missing.contains(key))
      leaving.push_back({std::move(key), head});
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
  core::keep_earlier(oldest_waiting_, oldest_added_);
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
  for (const auto& change : batch_.records.writes()) {
    // A replaced record with an unreadable head counts as one that was not deleted: most are not.
    if (!change.is_before_unreadable) add_live(live_saved_, change.key, change.after, 1);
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
  if (space == core::documents && !core::is_receipt(key)) ++document_changes_;
  if (head.tombstone) {
    tombstones_ += one;
    tombstone_bytes_ += one * (key.size() + stamp_bytes);
  }
  if (head.expiry_ms != 0) expiring_[space] += one;
  if (index_.has_passed(key, head)) {
    passed_ += one;
  } else if (added) {
    core::keep_earlier(oldest_waiting_, core::purgeable_from(head));
    core::keep_earlier(oldest_added_, core::purgeable_from(head));
  }
}

}
