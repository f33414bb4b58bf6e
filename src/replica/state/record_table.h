#pragma once
// The node's view of its records during a turn: the store, overlaid with changes that have not been
// written yet. Collects each turn's changes into one batch. The index is updated only after the
// store has accepted that batch.

#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/record.h"
#include "merkle/index.h"
#include "merkle/watch.h"
#include "ports/store.h"
#include "replica/cache/open_records.h"
#include "replica/cache/range_cache.h"
#include "replica/cache/recent_records.h"
#include "replica/cache/stored_keys.h"
#include "replica/state/dead_records.h"
#include "replica/state/key_watches.h"
#include "replica/state/options.h"
#include "replica/state/sibling_filter.h"
#include "replica/state/stored_writes.h"

namespace starling::replica {

// `known`: the same record is stored already. `lost`: a newer record is stored. `conflict`: another
// record is stored under the same stamp; the larger of the two stays.
enum class MergeOutcome { taken, known, lost, conflict };

class RecordTable {
  using Entry = OpenRecords::Entry;

 public:
  // Holds one record in memory, with its changes, until unpin(). So no eviction can remove a record
  // between its fetch and its use.
  class Pin {
   public:
    const core::Bytes& key() const { return entry_->key; }
    // Shows later changes, too.
    const ports::ReadResult& stored() const { return entry_->stored; }

   private:
    friend class RecordTable;
    explicit Pin(Entry& entry) : entry_{&entry} {}
    Entry* entry_;
  };

  RecordTable(const ports::StoreView& store, merkle::Index& index, const Persisted& persisted = {},
              const Options& options = {});

  // Receives every record that is replaced or removed, and adds history rows to the batch.
  history::Recorder& recorder() { return recorder_; }
  const history::Recorder& recorder() const { return recorder_; }

  // See RecentRecords::prefetch.
  void prefetch(core::BytesView key) {
    recent_.prefetch(hashed(key).hash);
    metadata_filter_.prefetch(key);
  }
  // The same for a base record, its metadata entry and one of its elements.
  void prefetch(core::BytesView base, core::BytesView element);
  // Sets `result` to the newest version of the record, found or absent, and reuses its memory.
  // False if the record must be fetched from disk, or is unreadable. Sets `is_unwritten` if the
  // store does not have this version yet.
  bool read(core::BytesView key, ports::Want want, ports::ReadResult& result, bool& is_unwritten);

  // Returns none, and pins nothing, if the record or its value must be fetched from disk.
  std::optional<Pin> pin(core::BytesView key, ports::Want want);
  Pin pin(core::BytesView key, ports::ReadResult fetched);
  // Requires that the key is pinned.
  Pin pin_of(core::BytesView key) const;
  void unpin(Pin pin);
  void unpin(core::BytesView key) { unpin(pin_of(key)); }
  bool is_pinned(core::BytesView key) const;
  // The key is pinned, with its value if `want` says so.
  bool is_at_hand(core::BytesView key, ports::Want want) const;
  // Requires that the key is pinned. The reference is valid until unpin(), and shows later changes.
  const ports::ReadResult& pinned(core::BytesView key) const;

  // Merges a record from a peer. Requires that the key is pinned.
  MergeOutcome merge_in(const core::Bytes& key, core::Record record);
  // The record was written by this node, and is stamped above the stored one.
  void write_local(Pin pin, core::Record&& record);
  // The record is the join of the stored version of a share and that of a peer.
  void write_joined(const core::Bytes& key, core::Record record);
  // Replaces the value of the stored record by that of its stub (crdt/stub.h). The head stays, so
  // neither the index nor any observer sees a change.
  void write_stub(Pin pin, core::Bytes value);
  // Sets a derived entry (core/key.h), or removes it if `after` is absent.
  void write_derived(Pin pin, ports::ReadResult&& after);
  void write_meta(ports::Meta meta, core::Bytes value);
  void write_table(ports::TableChange change);
  // Removes the record from the store and from every cut, if it is still exactly `head`. The caller
  // knows this from the pinned copy, or from a listing whose watch shows no change of the key.
  // False, and nothing happens, if the key holds another record or was changed in this turn.
  bool remove(const core::Bytes& key, const core::RecordHead& head, std::size_t value_bytes);
  // A batch that the store has not taken yet brings a record into `span`. Changes of the open turn
  // do not count.
  bool is_any_on_its_way(const core::PurgeSpan& span) const;
  // The removals of this turn take every record in `span`: see ports::Batch.
  void note_purged(core::PurgeSpan span) { batch_.purged = std::move(span); }
  const SiblingFilter& siblings() const { return siblings_; }
  const MetadataFilter& metadata_filter() const { return metadata_filter_; }
  DeadRecords& dead() { return dead_; }
  const DeadRecords& dead() const { return dead_; }
  StoredWrites& stored_writes() { return stored_writes_; }
  KeyWatches& client_watches() { return client_watches_; }
  StoredKeys& stored_keys() { return stored_keys_; }
  // Removes a sibling or an element that another write has replaced, even one that was written in
  // this turn. If a corrupt one is still needed, a peer will send its copy. Requires that the key
  // is pinned.
  // `replaced_by`: the stamp of that write; zero if the record has ended by a TTL.
  void remove_pinned(const core::Bytes& key, const core::Stamp& replaced_by = {});
  // The rescue list holds records that were set aside. It is local and never replicated.
  void rescue(ports::Rescued entry);
  void drop_rescued(const core::Bytes& list_key);  // Of an entry that the store has listed.
  // The conflict journal is local, too.
  void journal(ports::Kept conflict);
  void drop_journaled(const core::Bytes& key, const core::Stamp& stamp);  // It need not exist.
  // The stored bytes are unreadable: removes the key from the index, so that a peer's copy is
  // taken. `head` holds what could be read. False if this was known already.
  bool on_corrupt(const core::Bytes& key, const core::RecordHead& head);
  // The newest change of this key is not in the store yet.
  bool is_unwritten(core::BytesView key) const;
  bool is_unwritten(Pin pin) const { return pin.entry_->use.batch > written_; }
  // Drops the cached copy, so that the next read goes to the store.
  void forget(core::BytesView key) { recent_.forget(hashed(key)); }
  std::size_t cached_bytes() const {
    return recent_.bytes() + ranges_.bytes() + stored_keys_.bytes();
  }
  // Limits the total size of the record cache, the range cache and the filter of stored keys.
  void limit_cache(std::size_t bytes_max);
  // Applies the last limit again, to the range cache alone.
  void limit_ranges() { ranges_.limit(ranges_bytes_max_); }
  // The stored record is unreadable and has not been replaced yet.
  bool is_missing(core::BytesView key) const { return missing_.contains(key); }
  // The keys of corrupt records that have left the index, but that a listing can still return.
  // Unlike is_missing(), it includes those whose replacement has not reached the index yet.
  std::set<core::Bytes> missing_from_index(const core::Range& range) const;
  std::size_t missing_count() const { return missing_.size(); }

  // Cached ranges of elements and of score and expiry indexes, with all changes so far.
  RangeCache& ranges() { return ranges_; }
  // Puts the first records of this gap into the cache. None: they must be read from disk.
  RangeCache::Chunks list_now(const core::Range& gap, core::Direction direction);
  // Collects the changes that a listing of this range could miss if it were requested now.
  struct RangeWatch {
    core::Range range;
    RangeCache::Changes changes;
  };
  std::list<RangeWatch>::iterator watch_range(const core::Range& range);
  // Caches the listed elements as single records, too, unless they have changed since.
  void keep_listed(const RangeWatch& watch, const ports::Listing& listing);
  // Ends the watch, and puts the listing into the cache.
  RangeCache::Chunks fill_range(std::list<RangeWatch>::iterator watch,
                                const ports::Listing& listing);

  // Reports the base record of each key that is written from now on, until `watch` returns false.
  // It replaces the former watch.
  void watch_keys(std::function<bool(core::BytesView)> watch) { key_watch_ = std::move(watch); }

  // Returns the changes of the turn. The index takes them over in on_written(batch).
  ports::Batch take_batch(std::uint64_t batch);
  // Applies at most `changes_max` changes to the index. Returns false if more remain.
  bool on_written(std::uint64_t batch, std::size_t changes_max = SIZE_MAX);
  // The changes of the last batch. Requires that on_written() has returned true.
  ports::ChangeList take_written() { return std::exchange(in_flight_, {}); }

  // Records which keys change in the index from now on. Begins when a listing's snapshot is taken,
  // while the store has taken all batches. One watch runs at a time. end_watch() answers none if
  // there were too many changes to record.
  void begin_watch();
  std::optional<merkle::Watch::Changes> end_watch() { return watch_.end(); }
  // Ends the watch and removes from the index the purgeable records up to `point`. `listed` holds
  // those records as of the snapshot. False, and nothing happens, if the watch has overflowed.
  bool pass(const core::PurgePoint& point, std::vector<ports::Purgeable> listed);
  // Ends a step of the horizon. `next`: when the next record of the snapshot becomes purgeable.
  void finish_passing(std::optional<core::Hlc> next);

  // Saves leaves of the tree for the next start. They describe the store as it is before this
  // turn's changes.
  void save_leaves(const std::vector<merkle::SavedLeaf>& leaves);
  void drop_all_leaves() { batch_.drops_all_leaves = true; }
  // Whether the range has a key for which is_missing() holds.
  bool is_missing_in(const core::Range& range) const;
  // Total size of all batches since the start.
  std::uint64_t bytes_written() const { return bytes_written_; }
  // The part of that which the store has taken.
  std::uint64_t bytes_stored() const { return bytes_stored_; }
  // The number of elements and of their index entries whose changes are still kept in memory.
  std::size_t changed_elements() const { return open_.listed_count(); }
  const ports::ChangeList& open_changes() const { return batch_.records; }
  // The size of the open turn's batch.
  std::size_t batch_bytes() const { return batch_.bytes; }
  bool does_batch_need_sync() const { return !batch_.may_be_lost(); }

  // All records that the index has counted, tombstones included.
  std::uint64_t size() const { return index_.newest().count + passed_; }
  // Without tombstones, with all changes so far. In database 0, only records that the index has
  // counted.
  core::BySpace live_records() const;
  // Records with an expiry, also base records that are tombstones. They count until they are
  // purged.
  const core::BySpace& expiring_records() const { return expiring_; }
  // How often the system's documents have changed since the start.
  std::uint64_t document_changes() const { return document_changes_; }
  std::uint64_t tombstones() const { return tombstones_; }
  // Keys and stamps of the tombstones.
  std::uint64_t tombstone_bytes() const { return tombstone_bytes_; }
  // Records that have left the tree and are still in the store.
  std::uint64_t passed_records() const { return passed_; }
  // No record in the tree is purgeable before this reading; none: no record ever is. This is a
  // lower bound, since the oldest such record may have been overwritten.
  std::optional<core::Hlc> oldest_waiting() const { return oldest_waiting_; }
  // A version that was set aside twice counts twice until the next start.
  ports::RescueCount rescued() const { return rescued_; }
  // How often this process has set a record aside. If this has grown since a listing of the rescue
  // list was requested, the listing may lack records.
  std::uint64_t set_aside_ever() const { return set_aside_ever_; }

 private:
  HashedKey hashed(core::BytesView key) const { return {index_.digest_key().key_hash(key), key}; }
  Entry* find(core::BytesView key) const;
  bool is_in_use(const Entry& entry) const;
  bool is_denied(const HashedKey& key) const;
  bool load(Entry& entry, ports::Want want);
  void mark_missing(Entry& entry) const;
  void release(Entry& entry);
  void remove_entry(Entry& entry, const core::RecordHead& head, std::size_t value_bytes,
                    const core::Stamp& ended_by);
  std::optional<core::RecordHead> withdraw_writes(const Entry& entry);
  void change(Entry& entry, core::Record&& after, bool is_ours);
  void note_change(Entry& entry, const ports::Change& change);
  void note_in_ranges(Entry& entry, bool was_there);
  RangeCache::Changes unwritten_in(const core::Range& range);
  void prefetch_next_entries();
  void move_index(const ports::Change& change);
  void count(core::BytesView key, const core::RecordHead& head, bool added);
  void save_live_records();

  const ports::StoreView& store_;
  merkle::Index& index_;
  std::uint64_t open_batch_ = 1;  // Number of the open turn's batch.
  std::uint64_t written_ = 0;
  ports::Batch batch_;
  std::vector<Entry*> changed_;  // The record of each change of `batch_`.
  ports::ChangeList in_flight_;  // Of the batch before.
  std::vector<Entry*> changed_in_flight_;
  std::size_t settled_ = 0;  // The index has taken this many of these.
  OpenRecords open_;
  StoredKeys stored_keys_;
  core::Bytes key_buffer_;
  RecentRecords recent_;
  history::Recorder recorder_;
  std::set<core::Bytes, std::less<>> missing_;  // Corrupt in the store, absent from the index.
  merkle::Watch watch_;
  SiblingFilter siblings_;          // With all changes so far.
  MetadataFilter metadata_filter_;  // Likewise.
  DeadRecords dead_;
  StoredWrites stored_writes_;
  RangeCache ranges_;
  std::size_t ranges_bytes_max_ = 0;
  std::list<RangeWatch> range_watches_;
  std::function<bool(core::BytesView)> key_watch_;
  KeyWatches client_watches_;
  std::uint64_t bytes_stored_ = 0;
  std::uint64_t bytes_written_ = 0;
  core::BySpace live_;           // Those of database 0 are not counted, see live_records().
  core::BySpace live_moving_{};  // The amounts that the waiting changes will add.
  core::BySpace live_saved_;     // As the store has them; corrupt records count until replaced.
  core::BySpace expiring_;
  std::uint64_t document_changes_ = 0;
  std::uint64_t tombstones_ = 0;
  std::uint64_t tombstone_bytes_ = 0;
  std::uint64_t passed_ = 0;
  std::optional<core::Hlc> oldest_waiting_;
  std::optional<core::Hlc> oldest_added_;  // As oldest_waiting_, of records added during the watch.
  ports::RescueCount rescued_;
  std::uint64_t set_aside_ever_ = 0;
};

}
