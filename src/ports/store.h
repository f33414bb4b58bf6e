#pragma once
// The storage interface of a replica. The calls form three groups, by the thread that makes them:
//   the loop: read and list_in_memory, write, snapshot; none of them blocks
//   a worker: fetch, list, sync, write, write_blocking; all but `write` may wait for the disk
//   at start: read_meta, count_rescued, read_leaves, count_purgeable
// There are two implementations; tests/contract/store_contract_test.cc runs on both.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/age_histogram.h"
#include "core/by_space.h"
#include "core/bytes.h"
#include "core/function_ref.h"
#include "core/purge_point.h"
#include "core/range.h"
#include "core/record.h"
#include "core/result.h"
#include "ports/change_list.h"
#include "ports/history.h"
#include "ports/rescue_list.h"

namespace starling::ports {

enum class Presence {
  found,
  absent,
  not_in_memory,  // Read again through fetch, on a worker.
  corrupt,        // Bytes do not decode or do not match their value hash. Treat as missing.
};

// With `heads`, the value is read only if that has no extra cost.
enum class Want : std::uint8_t { heads, values };

struct ReadResult {
  Presence presence = Presence::absent;
  core::Record record;  // If found. If corrupt, only the head, as far as it decodes.
  // Length of a value that was not read because only the head was wanted; 0: the record is whole.
  std::size_t bytes_left_out = 0;

  // Resets the result to absent without freeing its buffers.
  void clear() {
    presence = Presence::absent;
    bytes_left_out = 0;
    record.head = {};
    record.value.clear();
    record.is_bare = false;
    record.context.clear();
  }
  bool is_enough_for(Want want) const { return want == Want::heads || bytes_left_out == 0; }
  std::size_t value_bytes() const {
    return bytes_left_out > 0 ? bytes_left_out : record.value.size();
  }
};

struct KeyedRecord {
  core::Bytes key;
  core::Record record;

  friend bool operator==(const KeyedRecord&, const KeyedRecord&) = default;
};

// Removes a stored record with its value and its entry of the purge index. `before` is its head.
// Removing a key that is not stored does nothing.
struct Removal {
  core::Bytes key;
  core::RecordHead before;
};

// Facts about the node itself, persisted beside the records.
enum class Meta : std::uint8_t {
  identity,         // The node id and its key: node/api/entry.h.
  incarnation,      // 8 bytes: this node's membership incarnation, raised at every start.
  discard_dead_at,  // 8 bytes: the next start discards keys that were dead then: store/discard.h.
  clock_lease,      // 8 bytes: the bound above every stored stamp and every cut sent.
  clock,            // stability::SavedClock
  roster,           // membership/roster.h
  horizon,          // 8 bytes.
  completeness,     // 8 bytes.
  frozen,           // 1 byte: 0 or 1.
  heard,            // The bound of each writer: replica/state/heard_writes.h.
  acknowledged,     // 8 bytes: the largest acknowledgement given, under any id: stability.h.
  tree,             // The tree that the saved leaves belong to: replica/jobs/leaf_saver.h.
  live_records,     // core/by_space.h: records that are not deleted, database 0 left out.
  stamped_up_to,    // 8 bytes: the next start sets aside what is stamped above: store/set_aside.h.
  rewind_to,        // 8 bytes: the next start resumes at this node time, or at its floor: likewise.
  last_addresses,   // The address at which each member was last seen.
  role,             // 8 bytes: the membership::Role that tests have found.
  dialled,          // The members that this node has connected to, one id per line.
  two_sites_asked,  // 8 bytes: about when a client last asked for a second site.
  purge_progress,   // stability/progress.h; empty: none.
  absences,         // How long each member has been away: membership/absences.h.
  upgraded,         // The members that are known to run release 0.5 or later, one id per line.
  max_ttl,          // core/by_space.h: the limits, in seconds, that all stored records obey.
  delivered,        // Local writes that all members received: replica/state/deliveries.h.
  run_gaps,         // Times in which this store has issued no stamp: replica/write/runs.h.
  last_write,       // 8 bytes: no write of this store is stamped later. 0: unknown.
  handed_over,      // 8 bytes: the member that took over the data; 0 once there is newer data.
  left_as,          // 8 bytes: the id under which this store has left its cluster; 0: none.
  split_call,       // The call that runs in parts; empty: none. See node/calls/split_call.h.
  split_progress,   // The progress of that call.
  first_sync,       // 8 bytes: a node::FirstSync.
  forgotten_by,     // 8 bytes: the member that has said that this node was forgotten; 0: none.
  forgotten_in,     // 8 bytes: this node's roster hash then. Under any other, that is void.
  decision,         // The decision of the voters that this node follows, with its documents.
  ballot,           // What this node has signed as a voter.
  followed,       // The versions of specifications that this node follows: policy/member_report.h.
  history,        // What is missing from the local history: history/ledger.h.
  satellite,      // The scope and downloads of a satellite: satellite/saved_state.h.
  uploads,        // The streams and prefixes that a satellite uploads: satellite/upload_state.h.
  upload_number,  // 8 bytes: likewise.
  last_placeholder,  // 8 bytes: replica::Storage::last_placeholder_at.
};

// A saved leaf of the tree, as encoded by merkle/saved_leaf.h.
struct SavedLeaf {
  core::Bytes begin;
  core::Bytes bytes;

  friend bool operator==(const SavedLeaf&, const SavedLeaf&) = default;
};

// The lists of records that a node keeps for an operator. They are not replicated.
enum class KeptList : std::uint8_t {
  rescue,     // Records that were set aside: rescue_list.h. The store never drops one.
  conflicts,  // The journal of writes that lost to a concurrent write, the newest loser first.
};

// An entry of either list. Only the journal has `winner` and `found`. Its records are bare if only
// heads were listed, or if their values could not be read.
struct Kept {
  core::Bytes key;
  core::Record record;  // Without its value if only heads were listed.
  core::Record winner{};
  core::Hlc found{};            // When this node held both.
  std::size_t value_bytes = 0;  // Length of the value of `record`, listed or not.
  Mark mark = Mark::unsent;     // Only on the rescue list.

  friend bool operator==(const Kept&, const Kept&) = default;
};

// Local tables of bytes. They are not replicated, and their users bound their sizes.
enum class Table : std::uint8_t {
  audit,     // policy/audit.h; under r, node/recovery/rescue.h; under w, StoredWrites.
  anchored,  // The anchors that this node has signed, and their leaves.
};

struct TableChange {
  Table table;
  core::Bytes key;
  std::optional<core::Bytes> value;  // None removes the entry.
};

// All changes of one turn of the event loop, applied completely or not at all. Removals are applied
// before changes, so a batch may remove a key and write it again, but not write it and then remove
// it.
struct Batch {
  std::vector<Removal> removals;
  // `removals` includes every stored record in this span of the purge order, so the store can drop
  // that part of its purge index in one operation.
  std::optional<core::PurgeSpan> purged;
  ChangeList records;                        // With the derived entries. Applied in order.
  std::vector<core::Bytes> rescues_dropped;  // Keys on the rescue list. Applied first.
  std::vector<Rescued> rescues;
  // Journal entries to remove, by key and stamp. Applied first. They come with a changed record.
  std::vector<Kept> conflicts_dropped;
  std::vector<Kept> conflicts;  // For the journal, which the store limits in size and age.
  std::vector<Row> rows;        // For the history, which the store limits, too.
  std::vector<KeptValue> values_kept;
  std::vector<std::pair<Meta, core::Bytes>> meta;
  std::vector<TableChange> tables;  // Applied in order.
  // Applied in this order: drop all saved leaves, save some, drop some.
  bool drops_all_leaves = false;
  std::vector<SavedLeaf> leaves;
  std::vector<core::Bytes> leaves_dropped;
  std::size_t bytes = 0;  // Total size of keys and values, for accounting.

  bool is_empty() const {
    return removals.empty() && !records.concerns_store() && rescues_dropped.empty() &&
           rescues.empty() && conflicts.empty() && rows.empty() && tables.empty() && meta.empty() &&
           !drops_all_leaves && leaves.empty() && leaves_dropped.empty();
  }
  // The batch only saves leaves. If a power loss undoes it, the next start counts them again.
  bool may_be_lost() const {
    return removals.empty() && !records.concerns_store() && rescues_dropped.empty() &&
           rescues.empty() && conflicts.empty() && rows.empty() && tables.empty() &&
           !drops_all_leaves && leaves_dropped.empty() &&
           std::ranges::all_of(meta, [](const auto& fact) { return fact.first == Meta::tree; });
  }
};

enum class WriteOutcome {
  written,
  refused,  // The write would have blocked; nothing was written. Retry on a worker.
};

struct ListOptions {
  Want want = Want::heads;
  std::size_t records_max;  // At least one record is listed, whatever the limits are.
  std::size_t bytes_max;
  core::Direction direction = core::Direction::forwards;  // From which end of the range.
  bool fills_cache = false;  // Off by default, so that a scan does not evict the loop's data.
};

struct Listed {
  core::Bytes key;
  core::Record record;          // Without its value if only heads were requested.
  std::size_t value_bytes = 0;  // Length of the value, requested or not.
};

struct Listing {
  std::vector<Listed> records;       // In key order.
  std::vector<core::Bytes> corrupt;  // Keys whose stored bytes do not decode or fail their check.
  core::Range covered;               // The range that was read; shorter if a limit was reached.
  std::vector<Listed> corrupt_heads{};  // Of those in `corrupt` whose head is known.
};

struct KeptListing {
  std::vector<Kept> records;
  core::Bytes rest;                    // Where to continue; empty: at the end.
  std::vector<core::Bytes> corrupt{};  // List keys. The journal skips unreadable rows.

  // `listing` has read `range` of the rescue list, forwards.
  static KeptListing of(Listing listing, const core::Range& range) {
    KeptListing kept{{}, {}, std::move(listing.corrupt)};
    if (listing.covered.end < range.end) kept.rest = std::move(listing.covered.end);
    for (auto& [list_key, record, bytes] : listing.records) {
      kept.records.push_back(
          {key_at(list_key), std::move(record), {}, {}, bytes, mark_at(list_key)});
    }
    return kept;
  }
};

struct Purgeable {
  core::Bytes key;
  core::RecordHead head;
  std::size_t value_bytes = 0;

  friend bool operator==(const Purgeable&, const Purgeable&) = default;
};

struct PurgeListing {
  std::vector<Purgeable> records;  // In purge order.
  core::PurgePoint covered;        // The last entry that was read: continue after it.
  bool is_complete = false;        // No further entry lies between `covered` and the requested end.
  // If complete: the timestamp at which the next record may be purged. None: there is no further
  // record.
  std::optional<core::Hlc> next;
};

// The contents of the purge index, counted without reading any record.
struct PurgeCount {
  core::BySpace expiring{};  // Records with an expiry.
  std::uint64_t tombstones = 0;
  std::uint64_t tombstone_key_bytes = 0;
  std::uint64_t passed = 0;  // Records that the horizon has passed.
  // The first of their keys, in purge order.
  std::vector<core::Bytes> passed_keys;
  // The timestamp of the first record that the horizon has not passed.
  std::optional<core::Hlc> next;
  core::AgeHistogram dead{};  // The core::footprint() of each record that is_dead_when_made().
};

class Snapshot {
 public:
  virtual ~Snapshot() = default;

  // Blocks. The records of `range` as of the snapshot; or its derived entries, if it begins and
  // ends among those.
  virtual core::Result<Listing> list(const core::Range& range, ListOptions options) const = 0;
  // Blocks. Records strictly after `after` that may be purged once the horizon is at or above
  // `up_to`, with their heads as of the snapshot. Reads at most `entries_max` entries of the purge
  // index, but at least one, and no record: a record that has become unreadable is listed too.
  virtual core::Result<PurgeListing> list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                                                    std::size_t entries_max) const = 0;
  // Blocks. Lists forwards. For the rescue list, `range` consists of list keys. For the journal,
  // `range.begin` is empty or the `rest` of another listing, and `range.end` is ignored.
  virtual core::Result<KeptListing> list_kept(KeptList which, const core::Range& range,
                                              ListOptions options) const = 0;

  // Blocks. Lists, in ascending order, the rows in `positions` that end after `ends_after`. It
  // skips only a bounded number of other rows, so the result may be empty. With `heads`, values may
  // be omitted. Corruption is not reported as an error; see Row and RowListing.
  virtual core::Result<RowListing> list_rows(const core::Range& positions, core::Hlc ends_after,
                                             ListOptions options) const = 0;

  // Blocks. Visits the entries from this key on, in key order, until `visit` returns false.
  using Visit = core::FunctionRef<bool(core::BytesView key, core::BytesView value)>;
  virtual core::Result<void> walk(Table table, core::BytesView from, Visit visit) const = 0;
};

// The part of the store that pure code may use.
class StoreView {
 public:
  virtual ~StoreView() = default;

  // Never blocks.
  virtual ReadResult read(core::BytesView key, Want want) const = 0;
  // Never blocks. As Snapshot::list; none if that needs the disk.
  virtual std::optional<Listing> list_in_memory(const core::Range& range,
                                                ListOptions options) const = 0;
};

class Store : public StoreView {
 public:
  // Never blocks. Errors are fatal: the process must exit. Any thread may write, but only one batch
  // at a time.
  virtual core::Result<WriteOutcome> write(const Batch& batch) = 0;
  // Blocks until the store accepts the batch.
  virtual core::Result<void> write_blocking(const Batch& batch) = 0;
  // Blocks until everything written before the call survives power loss. An error is final.
  virtual core::Result<void> sync() = 0;

  // Blocks. Never returns not_in_memory.
  virtual core::Result<ReadResult> fetch(core::BytesView key, Want want) const = 0;
  // Cheap. The store must outlive the snapshot.
  virtual std::unique_ptr<Snapshot> snapshot() const = 0;

  // Blocks. None if it was never written.
  virtual core::Result<std::optional<core::Bytes>> read_meta(Meta key) const = 0;
  // Blocks while it walks the whole rescue list.
  virtual core::Result<RescueCount> count_rescued() const = 0;
  // Blocks. All saved leaves, in key order.
  virtual core::Result<std::vector<SavedLeaf>> read_leaves() const = 0;
  // Blocks while it walks the purge index.
  virtual core::Result<PurgeCount> count_purgeable(core::Hlc horizon,
                                                   std::size_t keys_max) const = 0;
};

}
