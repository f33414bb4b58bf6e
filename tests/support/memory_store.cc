#include "support/memory_store.h"

#include <utility>

#include "core/assert.h"
#include "core/key.h"
#include "store/encoding/conflict_row.h"
#include "store/encoding/history_row.h"
#include "store/encoding/key_layout.h"
#include "store/encoding/stored_record.h"
#include "store/listing.h"
#include "support/row_map.h"

namespace starling::store {
namespace {

ports::ReadResult find_record(const VersionedMap& records, core::BytesView key, ports::Want want) {
  const auto* bytes = records.find(key);
  if (bytes == nullptr) return {ports::Presence::absent, {}};
  const auto stored = decode_stored(*bytes);
  if (!stored) return {ports::Presence::corrupt, {}};
  // As a store that keeps large values apart.
  if (want == ports::Want::heads && stored->value_bytes >= value_apart_bytes_min) {
    return head_result(*stored);
  }
  return read_result(*stored, stored->value);
}

ports::Listing list(const VersionedMap& records, const core::Range& range,
                    ports::ListOptions options) {
  ListingBuilder listing{range, options};
  bool complete = true;
  const auto add = [&](const core::Bytes& key, const core::Bytes& bytes) {
    const auto stored = decode_stored(bytes);
    complete = listing.has_capacity(key, stored ? stored->value_bytes : 0);
    if (!complete) return false;
    if (!stored) {
      listing.add_corrupt(key);
    } else if (listing.wants_values()) {
      listing.add(key, *stored, read_result(*stored, stored->value));
    } else {
      listing.add_head(key, *stored);
    }
    return true;
  };
  std::vector<std::pair<const core::Bytes*, const core::Bytes*>> all;  // If it goes backwards.
  records.walk(listing.searched().begin, [&](const auto& key, const auto& bytes) {
    if (key >= listing.searched().end) return false;
    if (!listing.is_backwards()) return add(key, bytes);
    all.emplace_back(&key, &bytes);
    return true;
  });
  while (!all.empty() && add(*all.back().first, *all.back().second)) all.pop_back();
  return listing.take(complete);
}

void drop_purge_entries(VersionedMap& records, core::BytesView key) {
  std::vector<core::Bytes> entries;
  records.walk(purge_keys_after({}), [&](const auto& entry, const auto&) {
    const auto point = decode_purge_key(entry);
    if (point && point->key == key) entries.push_back(entry);
    return point.has_value();
  });
  for (const auto& entry : entries) records.erase(entry);
}

// A record whose entry goes must go, too, or it would never be purged.
void drop_purge_entries(VersionedMap& records, const core::PurgeSpan& span) {
  std::vector<core::Bytes> entries;
  const auto end = purge_keys_after(span.up_to);
  records.walk(purge_keys_after(span.after), [&](const auto& entry, const auto& head) {
    if (entry >= end) return false;
    STARLING_ASSERT(!decode_purge_value(head));
    entries.push_back(entry);
    return true;
  });
  for (const auto& entry : entries) records.erase(entry);
}

core::BytesView position_in(core::BytesView key) { return key.substr(0, key.size() - 1); }

void drop_older_rows(VersionedMap& rows, ports::Dropped& dropped) {
  std::array<std::vector<std::pair<core::Hlc, core::Bytes>>, ports::families> by_end;
  std::array<std::size_t, ports::families> weights{};
  rows.walk({}, [&](const auto& key, const auto& value) {
    const auto family = static_cast<std::size_t>(key.back());
    by_end[family].emplace_back(end_at(position_in(key)), key);
    weights[family] += (key.size() + value.size()) * (family == 0 ? 1 : 2);
    return true;
  });
  const auto family = static_cast<std::size_t>(std::ranges::max_element(weights) - weights.begin());
  auto& older = by_end[family];
  std::ranges::sort(older);
  older.resize((older.size() + 1) / 2);
  for (const auto& [end, key] : older) rows.erase(key);
  dropped[family] = std::max(dropped[family], older.back().first);
}

class MemorySnapshot final : public ports::Snapshot {
 public:
  MemorySnapshot(VersionedMap records, VersionedMap rescued, VersionedMap conflicts,
                 VersionedMap rows, ports::Dropped dropped, VersionedMap tables)
      : records_{std::move(records)},
        rescued_{std::move(rescued)},
        conflicts_{std::move(conflicts)},
        rows_{std::move(rows)},
        dropped_{dropped},
        tables_{std::move(tables)} {}

  core::Result<void> walk(ports::Table table, core::BytesView from, Visit visit) const override {
    const auto tag = static_cast<char>(table);
    tables_.walk(tag + core::Bytes{from}, [&](core::BytesView key, core::BytesView value) {
      return key[0] == tag && visit(key.substr(1), value);
    });
    return {};
  }

  core::Result<ports::Listing> list(const core::Range& range,
                                    ports::ListOptions options) const override {
    return store::list(records_, range, options);
  }

  core::Result<ports::KeptListing> list_kept(ports::KeptList which, const core::Range& range,
                                             ports::ListOptions options) const override {
    if (which == ports::KeptList::rescue) {
      return ports::KeptListing::of(store::list(rescued_, range, options), range);
    }
    ConflictListingBuilder listing{options};
    conflicts_.walk(range.begin,
                    [&](const auto& key, const auto& value) { return listing.add(key, value); });
    return listing.take();
  }

  core::Result<ports::PurgeListing> list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                                                   std::size_t entries_max) const override {
    PurgeListingBuilder listing{after, up_to, entries_max};
    bool complete = true;
    records_.walk(purge_keys_after(after), [&](const auto& key, const auto& value) {
      auto entry = decode_purge_key(key);
      if (!entry) return false;
      complete = listing.has_capacity(*entry);
      if (!complete) return false;
      listing.add(*std::move(entry), decode_purge_value(value));
      return true;
    });
    return listing.take(complete);
  }

  core::Result<ports::RowListing> list_rows(const core::Range& positions, core::Hlc ends_after,
                                            ports::ListOptions options) const override {
    RowListingBuilder builder{positions, ends_after, options};
    rows_.walk(positions.begin, [&](const auto& key, const auto& value) {
      const auto position = position_in(key);
      if (position < positions.begin) return true;
      return position < positions.end &&
             builder.add(static_cast<ports::Family>(key.back()), position, value);
    });
    auto listing = builder.take();
    listing.dropped = dropped_;
    return listing;
  }

 private:
  VersionedMap records_;
  VersionedMap rescued_;
  VersionedMap conflicts_;
  VersionedMap rows_;
  ports::Dropped dropped_;
  VersionedMap tables_;
};

}

Disk::Disk(core::Prng random) : random_{random}, versions_(1) {}

void Disk::set_faults(DiskFaults faults) {
  const std::scoped_lock lock{mutex_};
  faults_ = faults;
}

std::uint64_t Disk::written() const {
  const std::scoped_lock lock{mutex_};
  return synced_ + versions_.size() - 1;
}

std::uint64_t Disk::synced() const {
  const std::scoped_lock lock{mutex_};
  return synced_;
}

void Disk::mark_synced(std::uint64_t batches) {
  const std::scoped_lock lock{mutex_};
  STARLING_ASSERT(batches <= synced_ + versions_.size() - 1);
  for (; synced_ < batches; ++synced_) versions_.pop_front();
}

std::uint64_t Disk::crash() {
  const std::scoped_lock lock{mutex_};
  const auto survivors = random_.below(versions_.size());
  const auto lost = versions_.size() - 1 - survivors;
  versions_ = {versions_[survivors]};
  synced_ += survivors;
  return lost;
}

void Disk::become(const Disk& image) {
  const std::scoped_lock lock{mutex_, image.mutex_};
  synced_ += versions_.size() - 1;
  versions_ = {image.versions_.back()};
}

bool Disk::corrupt(core::BytesView key) {
  const std::scoped_lock lock{mutex_};
  auto& records = versions_.back().records;
  const auto* bytes = records.find(key);
  if (bytes == nullptr) return false;
  auto rotten = *bytes;
  const auto stored = decode_stored(rotten);
  // A flipped bit in the value is detected by its hash. Without an inline value, damage the format
  // version.
  const auto offset = stored && !stored->value.empty() ? rotten.size() - 1 : 0;
  rotten[offset] = static_cast<char>(rotten[offset] ^ 0x10);
  records.put(key, std::move(rotten));
  return true;
}

VersionedMap Disk::contents() const {
  const std::scoped_lock lock{mutex_};
  return versions_.back().records;
}

std::uint64_t Disk::bytes() const {
  const std::scoped_lock lock{mutex_};
  const auto& [records, rescued, conflicts, meta, leaves, rows, dropped, tables] = versions_.back();
  return records.bytes() + rescued.bytes() + meta.bytes() + leaves.bytes();
}

void Disk::set_history_bytes(std::uint64_t bytes) {
  const std::scoped_lock lock{mutex_};
  history_bytes_ = bytes;
}

ports::HistoryUsage Disk::history_usage() const {
  const std::scoped_lock lock{mutex_};
  return {versions_.back().dropped, versions_.back().rows.bytes()};
}

bool Disk::happens(std::uint64_t per_1000) {
  return per_1000 > 0 && random_.chance(per_1000, 1000);
}

void Disk::apply(const ports::Batch& batch) {
  auto next = versions_.back();
  for (auto row : batch.rows) {
    if (shares_value(row)) {
      const auto stored = find_record(next.records, row.key, ports::Want::values);
      const bool is_found = stored.presence == ports::Presence::found;
      testing::copy_shared_value(row, is_found ? &stored.record : nullptr, batch);
    }
    next.rows.put(ports::position_of(row) + static_cast<char>(row.family), row_value(row));
  }
  while (next.rows.bytes() > history_bytes_) drop_older_rows(next.rows, next.dropped);
  for (const auto& [key, before] : batch.removals) {
    const auto entry = purgeable_from(before);
    if (entry) next.records.erase(purge_key(*entry, key));
    next.records.erase(key);
  }
  if (batch.purged) drop_purge_entries(next.records, *batch.purged);
  for (const auto& change : batch.records.writes()) {
    const core::Bytes key{change.key};
    const auto& before = change.before;
    STARLING_ASSERT(core::is_in_a_space(key));
    if (change.is_before_unreadable) drop_purge_entries(next.records, key);
    const auto old_entry = before ? purgeable_from(*before) : std::nullopt;
    if (old_entry) next.records.erase(purge_key(*old_entry, key));
    if (!change.is_overwritten) next.records.put(key, core::Bytes{change.encoded});
    const auto new_entry = purgeable_from(change.after);
    if (new_entry) {
      next.records.put(purge_key(*new_entry, key),
                       purge_value({change.after, change.value.size()}));
    }
  }
  for (const auto& change : batch.records.derived()) {
    const core::Bytes key{change.key};
    change.kind == ports::Change::Kind::derived_write
        ? next.records.put(key, encode_derived(change.value))
        : next.records.erase(key);
  }
  for (const auto& key : batch.rescues_dropped) next.rescued.erase(key);
  for (const auto& [key, record, mark] : batch.rescues) {
    next.rescued.put(ports::rescue_key(key, record.head, mark), core::encode_record(record));
  }
  for (const auto& conflict : batch.conflicts_dropped) next.conflicts.erase(conflict_key(conflict));
  for (const auto& conflict : batch.conflicts) {
    next.conflicts.put(conflict_key(conflict), conflict_value(conflict));
  }
  for (const auto& [meta, value] : batch.meta) next.meta.put(name_of(meta), value);
  for (const auto& [table, key, value] : batch.tables) {
    const auto stored_key = static_cast<char>(table) + key;
    value ? next.tables.put(stored_key, *value) : next.tables.erase(stored_key);
  }
  if (drops_history(batch)) {
    next.rows = {};
    next.dropped = {};
    next.meta.erase(name_of(ports::Meta::history));
  }
  if (batch.drops_all_leaves) next.leaves = {};
  for (const auto& [begin, bytes] : batch.leaves) next.leaves.put(begin, bytes);
  for (const auto& begin : batch.leaves_dropped) next.leaves.erase(begin);
  versions_.push_back(std::move(next));
}

ports::ReadResult MemoryStore::read(core::BytesView key, ports::Want want) const {
  const std::scoped_lock lock{disk_.mutex_};
  if (disk_.happens(disk_.faults_.misses)) return {ports::Presence::not_in_memory, {}};
  return find_record(disk_.versions_.back().records, key, want);
}

std::optional<ports::Listing> MemoryStore::list_in_memory(const core::Range& range,
                                                          ports::ListOptions options) const {
  const std::scoped_lock lock{disk_.mutex_};
  if (disk_.happens(disk_.faults_.misses)) return std::nullopt;
  auto listing = list(disk_.versions_.back().records, range, options);
  if (!listing.corrupt.empty()) return std::nullopt;
  return listing;
}

core::Result<ports::WriteOutcome> MemoryStore::write(const ports::Batch& batch) {
  const std::scoped_lock lock{disk_.mutex_};
  if (disk_.happens(disk_.faults_.refusals)) return ports::WriteOutcome::refused;
  disk_.apply(batch);
  return ports::WriteOutcome::written;
}

core::Result<void> MemoryStore::write_blocking(const ports::Batch& batch) {
  const std::scoped_lock lock{disk_.mutex_};
  disk_.apply(batch);
  return {};
}

core::Result<void> MemoryStore::sync() {
  disk_.mark_synced(disk_.written());
  return {};
}

core::Result<ports::ReadResult> MemoryStore::fetch(core::BytesView key, ports::Want want) const {
  return find_record(disk_.contents(), key, want);
}

std::unique_ptr<ports::Snapshot> MemoryStore::snapshot() const {
  const std::scoped_lock lock{disk_.mutex_};
  const auto& newest = disk_.versions_.back();
  return std::make_unique<MemorySnapshot>(newest.records, newest.rescued, newest.conflicts,
                                          newest.rows, newest.dropped, newest.tables);
}

core::Result<std::optional<core::Bytes>> MemoryStore::read_meta(ports::Meta key) const {
  const std::scoped_lock lock{disk_.mutex_};
  const auto* value = disk_.versions_.back().meta.find(name_of(key));
  if (value == nullptr) return std::nullopt;
  return *value;
}

core::Result<ports::RescueCount> MemoryStore::count_rescued() const {
  const std::scoped_lock lock{disk_.mutex_};
  ports::RescueCount count;
  disk_.versions_.back().rescued.walk({}, [&](const auto& stored_key, const auto&) {
    count.add(stored_key);
    return true;
  });
  return count;
}

core::Result<std::vector<ports::SavedLeaf>> MemoryStore::read_leaves() const {
  const std::scoped_lock lock{disk_.mutex_};
  std::vector<ports::SavedLeaf> leaves;
  disk_.versions_.back().leaves.walk({}, [&](const auto& begin, const auto& bytes) {
    leaves.push_back({begin, bytes});
    return true;
  });
  return leaves;
}

core::Result<ports::PurgeCount> MemoryStore::count_purgeable(core::Hlc horizon,
                                                             std::size_t keys_max) const {
  PurgeCounter counter{horizon, keys_max};
  disk_.contents().walk(purge_keys_after({}), [&](const auto& key, const auto& value) {
    auto entry = decode_purge_key(key);
    if (entry) counter.add(*std::move(entry), decode_purge_value(value));
    return entry.has_value();
  });
  return counter.take();
}

}
