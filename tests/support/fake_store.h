#pragma once
// A map for a disk: what is written is there immediately, unless a test says that it is evicted or
// corrupt.

#include <map>
#include <set>

#include "ports/store.h"
#include "replica/state/options.h"
#include "support/row_map.h"
#include "support/writes.h"

namespace starling::testing {

inline constexpr std::size_t large_value_bytes = 1000;  // Left out where heads are enough.

class FakeStore final : public ports::StoreView {
 public:
  ports::ReadResult read(core::BytesView key, ports::Want want) const override;
  std::optional<ports::Listing> list_in_memory(const core::Range& range,
                                               ports::ListOptions options) const override;
  ports::ReadResult fetch(core::BytesView key, ports::Want want) const;
  void write(const ports::Batch& batch);

  // What a start finds of the tree.
  replica::Persisted tree(core::Hlc horizon = {}) const;

  ports::Listing list(const std::map<core::Bytes, core::Record>& from, const core::Range& range,
                      ports::ListOptions options) const;
  ports::PurgeListing list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                                     std::size_t entries_max) const;
  void rescue(core::BytesView key, const core::Record& record,
              ports::Mark mark = ports::Mark::unsent) {
    rescued.insert_or_assign(ports::rescue_key(key, record.head, mark), record);
  }

  std::map<core::Bytes, core::Record> records;
  std::map<core::Bytes, core::Record> rescued;  // By list key.
  std::vector<ports::Kept> conflicts;           // In order of writing.
  RowMap rows;
  std::map<ports::Meta, core::Bytes> meta;
  std::map<core::Bytes, core::Bytes> leaves;
  std::set<core::Bytes> evicted;
  std::set<core::Bytes> corrupt;
  std::set<core::Bytes> headless;  // Of the corrupt ones, those whose head does not decode.
  std::set<core::Bytes> corrupt_rescued;
  std::map<std::pair<ports::Table, core::Bytes>, core::Bytes> tables;
};

// Reads the store as it is at each call.
class FakeSnapshot final : public ports::Snapshot {
 public:
  explicit FakeSnapshot(const FakeStore& store) : store_{store} {}

  core::Result<ports::Listing> list(const core::Range& range,
                                    ports::ListOptions options) const override {
    return store_.list(store_.records, range, options);
  }
  core::Result<ports::PurgeListing> list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                                                   std::size_t entries_max) const override {
    return store_.list_purgeable(after, up_to, entries_max);
  }
  core::Result<void> walk(ports::Table table, core::BytesView from, Visit visit) const override {
    for (const auto& [stored_key, value] : store_.tables) {
      if (stored_key.first == table && stored_key.second >= from &&
          !visit(stored_key.second, value))
        break;
    }
    return {};
  }
  core::Result<ports::KeptListing> list_kept(ports::KeptList which, const core::Range& range,
                                             ports::ListOptions options) const override {
    if (which == ports::KeptList::conflicts) return ports::KeptListing{store_.conflicts, {}};
    return ports::KeptListing::of(store_.list(store_.rescued, range, options), range);
  }
  core::Result<ports::RowListing> list_rows(const core::Range& positions, core::Hlc ends_after,
                                            ports::ListOptions options) const override {
    return testing::list_rows(store_.rows, positions, ends_after, options);
  }

 private:
  const FakeStore& store_;
};

inline ports::ReadResult FakeStore::read(core::BytesView key, ports::Want want) const {
  if (evicted.contains(core::Bytes{key})) return {ports::Presence::not_in_memory, {}};
  return fetch(key, want);
}

inline std::optional<ports::Listing> FakeStore::list_in_memory(const core::Range& range,
                                                               ports::ListOptions options) const {
  auto listing = list(records, range, options);
  const auto first_evicted = evicted.lower_bound(listing.covered.begin);
  const bool has_evicted = first_evicted != evicted.end() && *first_evicted < listing.covered.end;
  if (has_evicted || !listing.corrupt.empty()) return std::nullopt;
  return listing;
}

inline ports::ReadResult FakeStore::fetch(core::BytesView key, ports::Want want) const {
  const auto found = records.find(core::Bytes{key});
  if (found == records.end()) return {};
  if (corrupt.contains(found->first)) {
    if (headless.contains(found->first)) return {ports::Presence::corrupt, {}};
    return {ports::Presence::corrupt, {found->second.head}};
  }
  if (want == ports::Want::heads && found->second.value.size() >= large_value_bytes) {
    return {ports::Presence::found, {found->second.head}, found->second.value.size()};
  }
  return {ports::Presence::found, found->second};
}

inline void FakeStore::write(const ports::Batch& batch) {
  for (auto row : batch.rows) {
    const auto stored = records.find(row.key);
    copy_shared_value(row, stored == records.end() ? nullptr : &stored->second, batch);
    rows.insert_or_assign(ports::position_of(row), row);
  }
  for (const auto& [key, before] : batch.removals) {
    records.erase(key);
    corrupt.erase(key);
    evicted.erase(key);
  }
  if (batch.purged) {
    for (const auto& [key, record] : records)
      STARLING_ASSERT(!batch.purged->contains(key, record.head));
  }
  for (const auto& change : writes_of(batch)) {
    records.insert_or_assign(change.key, change.after);
    corrupt.erase(change.key);
    evicted.erase(change.key);
  }
  for (const auto& change : batch.records.derived()) {
    const core::Bytes key{change.key};
    records.erase(key);
    corrupt.erase(key);
    evicted.erase(key);
    if (change.kind == ports::Change::Kind::derived_write) records[key].value = change.value;
  }
  for (const auto& key : batch.rescues_dropped) rescued.erase(key);
  for (const auto& [key, record, mark] : batch.rescues) rescue(key, record, mark);
  for (const auto& dropped : batch.conflicts_dropped) {
    std::erase_if(conflicts, [&](const ports::Kept& entry) {
      return entry.key == dropped.key && entry.record.head.stamp == dropped.record.head.stamp;
    });
  }
  conflicts.insert(conflicts.end(), batch.conflicts.begin(), batch.conflicts.end());
  for (const auto& [name, value] : batch.meta) meta.insert_or_assign(name, value);
  for (const auto& [table, key, value] : batch.tables) {
    tables.erase({table, key});
    if (value) tables[{table, key}] = *value;
  }
  if (batch.drops_all_leaves) leaves.clear();
  for (const auto& [begin, bytes] : batch.leaves) leaves.insert_or_assign(begin, bytes);
  for (const auto& begin : batch.leaves_dropped) leaves.erase(begin);
}

inline replica::Persisted FakeStore::tree(core::Hlc horizon) const {
  replica::Persisted found;
  found.horizon = horizon;
  if (const auto at = meta.find(ports::Meta::tree); at != meta.end()) found.tree = at->second;
  if (const auto at = meta.find(ports::Meta::history); at != meta.end()) found.ledger = at->second;
  if (const auto at = meta.find(ports::Meta::live_records); at != meta.end()) {
    found.live_records = core::decode_by_space(at->second);
  }
  for (const auto& [begin, bytes] : leaves) found.leaves.push_back({begin, bytes});
  for (const auto& [key, record] : records) {
    if (!core::is_derived(key) && core::space_of(key) == core::siblings) found.siblings.add(key);
    const auto from = core::purgeable_from(record.head);
    if (!from) continue;
    auto& count = found.purgeable;
    if (record.head.is_dead_when_made())
      count.dead.add(core::cut_of(*from), core::footprint(key, record.value.size()));
    if (record.head.tombstone) {
      ++count.tombstones;
      count.tombstone_key_bytes += key.size();
    }
    if (*from <= horizon) {
      ++count.passed;
      count.passed_keys.push_back(key);
    } else if (!count.next || *from < *count.next) {
      count.next = from;
    }
  }
  for (const auto& [key, record] : records) {
    if (key.starts_with(core::metadata_prefix)) found.note_entry(key, record.value);
  }
  return found;
}

inline ports::Listing FakeStore::list(const std::map<core::Bytes, core::Record>& from,
                                      const core::Range& range, ports::ListOptions options) const {
  ports::Listing listing;
  listing.covered = range;
  if (options.direction == core::Direction::backwards) {
    auto at = from.lower_bound(range.end);
    for (auto left = options.records_max; left > 0 && at != from.begin(); --left) --at;
    if (at != from.begin()) listing.covered.begin = std::max(range.begin, at->first);
  }
  for (auto at = from.lower_bound(listing.covered.begin); at != from.end() && at->first < range.end;
       ++at) {
    if (listing.records.size() >= options.records_max) {
      listing.covered.end = listing.records.back().key + '\0';
      break;
    }
    const bool is_read = options.want == ports::Want::values || headless.contains(at->first);
    if (is_read && &from == &records && corrupt.contains(at->first)) {
      listing.corrupt.push_back(at->first);
      continue;
    }
    listing.records.push_back({at->first, at->second, at->second.value.size()});
    if (options.want == ports::Want::heads) listing.records.back().record.value.clear();
  }
  return listing;
}

inline ports::PurgeListing FakeStore::list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                                                     std::size_t entries_max) const {
  std::map<core::PurgePoint, core::RecordHead> entries;
  for (const auto& [key, record] : records) {
    const auto from = core::purgeable_from(record.head);
    if (from) entries.emplace(core::PurgePoint{*from, key}, record.head);
  }
  ports::PurgeListing listing{{}, after, true, {}};
  for (auto at = entries.upper_bound(after); at != entries.end(); ++at) {
    if (at->first.hlc > up_to) {
      listing.next = at->first.hlc;
      break;
    }
    listing.is_complete = listing.records.size() < entries_max;
    if (!listing.is_complete) break;
    listing.records.push_back({at->first.key, at->second, records.at(at->first.key).value.size()});
    listing.covered = at->first;
  }
  return listing;
}

}
