#pragma once
// A node's stored state and the functions that read it. The state consists of the records, their
// Merkle index, the steps waiting for the disk, and the disk's status. Writers, the merger and the
// background jobs all share this object, but it does not depend on any of them.
//
//   list, read, when_readable ─▶ outbox ─▶ request to the driver ─▶ callback, in a later turn

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/conflict_rules.h"
#include "core/notice.h"
#include "crdt/element.h"
#include "merkle/index.h"
#include "replica/state/clock.h"
#include "replica/state/counters.h"
#include "replica/state/disk_admission.h"
#include "replica/state/disk_watch.h"
#include "replica/state/max_ttl.h"
#include "replica/state/options.h"
#include "replica/state/origins_seen.h"
#include "replica/state/outbox.h"
#include "replica/state/own_keys.h"
#include "replica/state/pending_reads.h"
#include "replica/state/record_table.h"
#include "replica/state/refusal.h"
#include "replica/state/request.h"
#include "stability/stability.h"

namespace starling::replica {

class Storage {
 public:
  // Receives the base record's key when its metadata needs a sweep, as after request_recount().
  using OnRecountNeeded = std::move_only_function<void(core::BytesView base)>;

  // `store` and `clock` must outlive this object.
  Storage(const Options& options, const Persisted& persisted, const ports::StoreView& store,
          const Clock& clock, Outbox::Emit emit, OnRecountNeeded on_recount_needed);

  // ---- state ------------------------------------------------------------------------------------
  // replica.h draws the life cycle, and has its transitions.
  Lifecycle lifecycle() const { return lifecycle_; }
  void set_lifecycle(Lifecycle lifecycle) { lifecycle_ = lifecycle; }
  bool is_renewing() const { return lifecycle_ == Lifecycle::renewing; }
  // At the last update_loaded(), the index had counted everything that the store holds.
  bool is_loaded() const { return is_loaded_; }
  void update_loaded();
  // No root of an earlier cut may be sent: the store may hold stamps up to this cut.
  core::Cut first_sendable() const { return first_sendable_; }
  // The number of keys in each database. Expired keys count for about another second.
  core::BySpace keys() const;
  // The rules decide how keys with siblings are read, and which keys get new siblings.
  const core::ConflictRules& conflict_rules() const { return *conflict_rules_; }
  // For a worker, which may outlast a change of the rules.
  const auto& shared_conflict_rules() const { return conflict_rules_; }
  // `rules` is not null. It is shared with the policy that has made it.
  void set_conflict_rules(std::shared_ptr<const core::ConflictRules> rules) {
    conflict_rules_ = std::move(rules);
  }

  // A record that users may have read leaves the store, and no other record replaces it. No event
  // can describe that, so observers must read all keys again.
  void note_dropped(core::BytesView key) { has_dropped_ |= core::space_of(key) != core::documents; }
  bool take_dropped() { return std::exchange(has_dropped_, false); }

  // Adds the loser of a conflict to the journal, and counts it. `is_combined`: a conflict rule
  // keeps it, too. A satellite does neither: it cannot tell a conflict from a missed version.
  void journal(ports::Kept conflict, bool is_combined = false);

  // ---- satellites -------------------------------------------------------------------------------
  // The horizon that applies to the key with this base record.
  core::Hlc horizon_of(core::BytesView base) const {
    return options.is_satellite && own_keys.contains(base) ? local_horizon : stability.horizon();
  }
  // These two require that the record and the metadata of its key are pinned.
  // False if the record is absent or dead, or its key has nothing that clients can read.
  bool may_be_visible(core::BytesView key) const;
  // Removes a mirrored record without a tombstone, and has its key recounted if necessary.
  void discard(const core::Bytes& key);

  // ---- listing ranges ---------------------------------------------------------------------------
  // Lists a snapshot that holds exactly the records of the index: it is taken when the store has
  // all earlier batches, and before it gets the batch of this turn. `passed_below`: see ListRange.
  using OnListed = std::move_only_function<void(ports::Listing)>;
  void list(const core::Range& range, ports::ListOptions options, OnListed done,
            core::Hlc passed_below = {});
  // As list(), but lists heads only, in the form that the index takes.
  using OnHeads =
      std::move_only_function<void(core::BytesView covered_end, std::vector<merkle::KeyHead>)>;
  void list_heads(const core::Range& range, std::size_t records_max, OnHeads done,
                  core::Hlc passed_below = {});
  // As list(), but lists records that may be purged. Begins a watch (record_table.h), which `done`
  // must end. Requires may_list_purgeable(), and that the turn is ending.
  using OnPurgeable = std::move_only_function<void(ports::PurgeListing)>;
  void list_purgeable(const core::PurgePoint& after, core::Hlc up_to, std::size_t entries_max,
                      OnPurgeable done);
  bool may_list_purgeable() const {
    return is_loaded() && !is_listing_purgeable_ && !outbox.is_writing();
  }

  // ---- reading keys -----------------------------------------------------------------------------
  // Runs `done` once every key can be read from `records`, immediately if possible. The keys are
  // pinned while `done` runs. `bytes` is the memory that the operation holds while it waits.
  void when_readable(std::vector<core::Bytes> keys, ports::Want want, std::size_t bytes,
                     PendingReads::Operation done);
  const PendingReads& pending_reads() const { return pending_reads_; }
  // Reads these keys from the store, on a worker. This suits records that will be sent: `done` must
  // not change them, because writes may have come meanwhile. Corrupt records are absent or marked.
  void read(std::vector<core::Bytes> keys, decltype(FetchRecords::done) done);
  // As RecordTable::prefetch, for a call on the element `name`. Type::string means a counter.
  void prefetch(core::BytesView base, crdt::Type type, core::BytesView name);

  // ---- damage -----------------------------------------------------------------------------------
  // The stored bytes of the key are unreadable. The key counts as missing until it is written
  // again.
  void note_corrupt(const core::Bytes& key, const core::RecordHead& head);
  // A corrupt record was found since on_loss_recorded(). The roster must record the loss.
  bool has_lost() const { return has_lost_; }
  void on_loss_recorded() { has_lost_ = false; }
  // Schedules a recount of the key: its elements changed, but its metadata did not.
  // If the metadata is pinned, it is invalidated immediately, in the open batch. Otherwise it may
  // have to be read first, so a caller that removes records must pin it.
  // `may_need_entry`: the key has elements, so it gets metadata if it has none.
  void request_recount(core::BytesView base, bool may_need_entry = false);

  // ---- disk and memory --------------------------------------------------------------------------
  // Returns whether the state of `disk` has changed.
  bool on_disk_measured(const DiskMeasured& measured);
  // Whether writes, including the open batch, have used more than DiskWatch::allowance().
  bool is_disk_used_up() const;
  // The same for jobs that free space. They may use more, because the next compaction is worth the
  // most when all their changes are there.
  bool is_disk_used_up_for_cleanup() const;
  // Ends the listing where such a job would have used that up, but keeps at least one record. A
  // batch that does not fit would block the store for ever, just before it could free the space.
  void shorten_to_fit(ports::PurgeListing& listing) const;
  // The input of admit().
  DiskUsage disk_usage() const;
  // Counts the growth of a change that got Admission::accept_into_margin or accept_into_reserve.
  void use_margin(std::uint64_t bytes) { margin_used_bytes_ += bytes; }
  // A repair has stored all that it found, so the next one may use its share of the margin again.
  void on_backlog_stored() { margin_used_bytes_ = 0; }
  // `bytes` is the memory that client buffers use now. The caches shrink to make room for it.
  void on_clients_hold(std::size_t bytes);
  // A call has needed `bytes` for its elements. The caches make room for more such calls.
  void on_large_call(std::size_t bytes);
  // Fits the record cache and the log of cuts into the memory that the tree and clients leave.
  void limit_cache();

  // Logs a line for the operator when the changes so far are written.
  void notice(core::Severity severity, std::string topic, std::string text);

  const Options options;
  merkle::Index index;
  RecordTable records;
  Outbox outbox;
  // Of the records that were merged. After a crash they count as stored (stored_writes.h), so a
  // refused record must not be among them: its writer would later set it aside.
  OriginsSeen origins;
  OriginsSeen refused_origins;     // These only help to detect an old copy of a store.
  stability::Stability stability;  // The committed membership history, and the horizon.
  MaxTtl max_ttl;
  DiskWatch disk;
  Counters counters;
  // Every member runs release 0.5 or later, according to the committed roster.
  bool are_all_upgraded = false;
  // When this node last found that it had dropped a value which is live again (crdt/stub.h).
  core::Hlc last_placeholder_at;
  const core::NodeId removed_origin;  // See Persisted.
  // Keys being copied in parts. Peers' records for them are refused, and arrive later by repair.
  std::set<core::Bytes, std::less<>> isolated_keys;
  // On a satellite: its own keys, and up to where LocalPurger removes their dead records.
  OwnKeys own_keys;
  core::Hlc local_horizon{};

 private:
  void fetch(std::vector<core::Bytes> keys, ports::Want want);
  // Reads a key again that a listing or read() has found corrupt.
  void look_again(const core::Bytes& key);

  const Clock& clock_;
  OnRecountNeeded on_recount_needed_;
  PendingReads pending_reads_{records};
  std::shared_ptr<const core::ConflictRules> conflict_rules_ =
      std::make_shared<const core::ConflictRules>();
  Lifecycle lifecycle_ = Lifecycle::starting;
  bool is_loaded_ = false;
  bool is_listing_purgeable_ = false;
  bool has_lost_ = false;
  bool has_dropped_ = false;
  core::Cut first_sendable_;
  core::Bytes key_buffer_;
  std::size_t clients_bytes_ = 0;
  std::size_t large_call_bytes_ = 0;
  core::Instant large_call_at_;
  std::uint64_t margin_used_bytes_ = 0;       // See DiskUsage.
  std::uint64_t bytes_before_allowance_ = 0;  // RecordTable::bytes_stored() when it began.
  std::uint64_t times_freed_ = 0;             // At the last measurement.
};

}
