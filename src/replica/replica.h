#pragma once
// The storage engine of one node: records and their Merkle index, steps that wait for the disk,
// pending reads, background scans, the clock lease and the state of the disk. It knows no peer.
// Records change through `transaction` (this node's own writes) and merge() or merge_rumours()
// (records from peers).
//
//   starting ──roster in force──▶ serving ──▶ stopping     an operator stops the node
//      └────────────────────────────┴───────▶ renewing     the process will restart, see renewing
//
// A turn is any number of calls followed by one end_turn(), which closes the batch of the turn.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "core/common_clock.h"
#include "core/conflict_rules.h"
#include "core/hybrid_clock.h"
#include "core/limits.h"
#include "core/notice.h"
#include "core/time.h"
#include "merkle/index.h"
#include "replica/counters.h"
#include "replica/disk_watch.h"
#include "replica/expiry_watch.h"
#include "replica/leaf_saver.h"
#include "replica/loader.h"
#include "replica/max_ttl_job.h"
#include "replica/merger.h"
#include "replica/options.h"
#include "replica/origins_seen.h"
#include "replica/outbox.h"
#include "replica/pending_reads.h"
#include "replica/purger.h"
#include "replica/record_table.h"
#include "replica/refusal.h"
#include "replica/request.h"
#include "replica/scrub.h"
#include "replica/sketch_filler.h"
#include "replica/sweeper.h"
#include "replica/transaction.h"
#include "stability/repair_terms.h"
#include "stability/stability.h"

namespace starling::replica {

class Replica {
 public:
  // `renewing`: the store gets another identity or horizon, and the process restarts when that is
  // durable. Until then this node writes nothing else.
  // Calls of the replica to its owner, in the middle of a turn.
  struct Callbacks {
    Outbox::Emit emit;  // See outbox.h.
    // A record that this node wrote is in the store. Called in the order of stamps.
    std::move_only_function<void(ports::KeyedRecord&&)> on_written_here;
    // A record has changed, whoever wrote it, and the store has it. Only while set_observed(true).
    std::move_only_function<void(const ports::RecordChange&)> on_changed;
    // A record has expired. Only while set_observed(true).
    ExpiryWatch::OnExpired on_expired;
  };

  // `store` outlives the replica.
  Replica(const Options& options, const Persisted& persisted, const ports::StoreView& store,
          Callbacks callbacks);

  void set_observed(bool is_observed) { expiry_watch_.set_on(is_observed); }

  // ---- time and life ----------------------------------------------------------------------------
  void set_now(core::Now now);
  core::Now present() const { return now_; }
  // A deadline that the driver meets in the next turn of its loop. Rounded down, because its timers
  // count whole milliseconds.
  core::Instant next_turn() const {
    return std::chrono::floor<std::chrono::milliseconds>(now_.instant);
  }
  core::Hlc hlc() { return clock_.read(common_); }
  // The time that stamps are compared with: the wall clock, or ahead of it (core/common_clock.h).
  core::WallTime common() const { return common_; }
  std::uint64_t ahead_of_wall_ms() { return hlc().ms() - core::hlc_of(now_.wall).ms(); }
  // How far our readings are ahead of the wall clock because the common clock is; 0: it is not.
  std::uint64_t lead_ms() { return common_ > now_.wall ? ahead_of_wall_ms() : 0; }
  // The time that TTLs are compared with, and that people read. It follows the wall clock.
  core::Hlc expiry_now() { return {hlc().value - core::Hlc::from_ms(lead_ms()).value}; }
  // How far the common clock is behind what it would read if the wall clock had not been set back.
  std::int64_t set_back_by_ms() const { return common_clock_.undisturbed(now_).ms - common_.ms; }
  // Moves the common clock. Backwards is possible, too, but never below the wall clock.
  void move_common_clock(std::int64_t by_ms);
  // Advances our clock to a peer's reading. False when that reading is too far ahead: our clock
  // then stays as it is.
  bool observe(core::Hlc theirs);
  // The same for a stamp that is to be stored: ours will lie above it.
  bool observe_stored(core::Hlc theirs) { return clock_.observe_stored(common_, theirs); }
  void on_time();
  std::optional<core::Instant> next_deadline() const;

  Lifecycle lifecycle() const { return lifecycle_; }
  // This node has had a roster in force, or is stopping or renewing.
  bool has_begun() const { return has_begun_; }
  bool is_renewing() const { return lifecycle_ == Lifecycle::renewing; }
  void begin_serving();
  // False, and nothing happens, when this node is renewing already.
  bool begin_renewing();
  // `done` runs when all data and the leaves that can be saved are durable.
  void begin_stopping(Outbox::Continuation done);

  // The index has counted everything that the store holds.
  bool is_loaded() const { return loader_.is_done(); }
  // Conditions that stop this node's own writes. Each is set by one part of the node.
  void set_clock_off_by(std::optional<std::uint64_t> ms) { clock_off_by_ms_ = ms; }
  // Writes wait: this node's clock has not been compared with that of any other yet.
  void set_clock_unjudged(bool is_unjudged) { is_clock_unjudged_ = is_unjudged; }
  bool is_clock_unjudged() const { return is_clock_unjudged_; }
  // Nothing shows that the clock is wrong.
  bool is_clock_trusted() const {
    return !is_clock_unjudged_ && !clock_off_by_ms_ && !clock_.must_refuse_writes(common_);
  }

  // Closes the turn: starts background scans, then builds one batch. The driver performs the
  // returned requests before all other effects of this turn. Returns none while the store is still
  // taking a batch: the changes then join those of the next turn.
  Requests end_turn();

  // ---- answers of the store ---------------------------------------------------------------------
  void on(Written answer);
  void on(Synced answer) { outbox.on_synced(answer.sync, now_.instant); }
  // Returns whether the state of `disk` has changed.
  bool on(const DiskMeasured& measured);
  // Writes have used DiskWatch::allowance(), or so many times as much.
  bool is_disk_used_up(std::uint64_t times = 1) const;
  // Whether the disk has room for a peer's change. Counts all writes since the last measurement.
  // `bytes`: the values that the change stores, including a loser in the journal or as a sibling.
  bool has_room_for(const core::RecordHead& change, std::size_t bytes) const;

  // ---- reading ----------------------------------------------------------------------------------
  using OnListed = std::move_only_function<void(ports::Listing)>;
  // The snapshot holds exactly the records that the index holds: it is taken when the store has
  // taken all earlier batches, and before that of this turn.
  void list(const core::Range& range, ports::ListOptions options, OnListed done);
  // As list(), but heads only, in the form that the index takes.
  using OnHeads =
      std::move_only_function<void(core::BytesView covered_end, std::vector<merkle::KeyHead>)>;
  void list_heads(const core::Range& range, std::size_t records_max, OnHeads done);
  // As list(), but lists records that may be purged. Begins a watch (record_table.h), which `done`
  // must end. One such listing runs at a time: see may_list_purgeable(). Only end_turn() starts
  // one.
  using OnPurgeable = std::move_only_function<void(ports::PurgeListing)>;
  void list_purgeable(const core::PurgePoint& after, core::Hlc up_to, std::size_t entries_max,
                      OnPurgeable done);
  bool may_list_purgeable() const {
    return is_loaded() && !is_listing_purgeable_ && !outbox.is_writing();
  }

  // Runs `done` when every key can be read from `records`, at once if possible. The keys are pinned
  // while `done` runs. `bytes`: memory that is held while the operation waits.
  void when_readable(std::vector<core::Bytes> keys, ports::Want want, std::size_t bytes,
                     PendingReads::Operation done);
  // Runs `done` when a run of `transaction` will find what an earlier one has lacked. `keys`: those
  // of all runs so far. Notes the corrupt ones among them.
  void when_supplied(std::vector<core::Bytes> keys, std::vector<RangeWanted> ranges,
                     std::shared_ptr<HeldRuns> held, PendingReads::Operation done);
  // Reads what the store holds of these keys, on a worker. This suits records to be sent: `done`
  // must not change them, because writes may have come meanwhile. Corrupt records are absent, or
  // marked.
  void read(std::vector<core::Bytes> keys, decltype(FetchRecords::done) done);
  bool is_waited_for(core::BytesView key) const { return pending_reads_.is_waited_for(key); }
  std::size_t pending_operations() const { return pending_reads_.operations(); }
  bool are_pending_reads_full() const { return pending_reads_.is_full(); }

  // Checks stored records against their hashes and leaves against their records.
  Scrub& scrub() { return scrub_; }

  // ---- changing records -------------------------------------------------------------------------
  // Why such a change is refused now; none: it is accepted.
  std::optional<Refusal> refusal(const Change& change = {}) const;
  void refuse_by_rules(bool refuses) { is_refused_by_rules_ = refuses; }
  // The number that the error text for a refusal gives: see node::Refused.
  std::uint64_t amount_of(Refusal why) const;
  // Writes must wait because the disk is behind or has to free space first, because the index must
  // drop an old cut, or because the clock is unjudged.
  bool must_pause() const;
  // Clients hold so much outside of this replica. The caches and the old cuts make room for that.
  void on_clients_hold(std::size_t bytes);
  // The same for a run that has needed so much for its elements: more such runs will follow.
  void on_large_call(std::size_t bytes);
  // As RecordTable::prefetch, for a call on the element `name`. Type::string: on a counter.
  void prefetch(core::BytesView base, types::Type type, core::BytesView name);
  // For Transaction. None: `floor` is too far ahead.
  std::optional<core::Stamp> issue_above(core::Hlc floor);
  // For Transaction: stores a record whose newest stamp this node has just issued. `is_write`: it
  // is no amendment, and replaces all siblings, which are pinned.
  void store_own(RecordTable::Pin pin, core::Record&& record, bool is_write);
  // The series in which this node's shares count now (types/README.md).
  std::uint64_t series();
  // Has the elements of this key counted again, because they have changed without its entry.
  // `may_lack_entry`: the key has elements, and gets an entry if it has none.
  void request_recount(core::BytesView base, bool may_lack_entry = false);
  // For each database, its strings and its keys with elements. Expired ones count until they are
  // purged.
  core::BySpace keys() const;
  bool can_be_overwritten(const core::RecordHead& stored) const;
  // The rules decide how keys with siblings are read, and which keys get new ones. Never null.
  void set_conflict_rules(std::shared_ptr<const core::ConflictRules> rules) {
    conflict_rules_ = std::move(rules);
  }
  const core::ConflictRules& conflict_rules() const { return *conflict_rules_; }

  // Merges records that a repair has brought, or rumours: see merger.h.
  using Merged = Merger::Merged;
  void merge(std::vector<ports::KeyedRecord> incoming, const stability::RepairTerms& terms,
             Merger::OnMerged done) {
    merger_.merge(std::move(incoming), terms, std::move(done));
  }
  void merge_rumours(std::vector<ports::KeyedRecord> incoming, Merger::OnMerged done) {
    merger_.merge(std::move(incoming), std::nullopt, std::move(done));
  }

  // This node has taken all rumours of `peer` since the last gap, up to this reading.
  void on_rumours_taken(core::NodeId peer, core::Hlc newest);
  void on_rumours_missed(core::NodeId peer);
  // This node holds all that `origin` has written up to here, or what has replaced it.
  core::Hlc heard_up_to(core::NodeId origin) const;

  // For a node that is behind: no current member holds this record. Removes the record from the
  // store, or moves it to the rescue list. Does nothing if the record has changed or `horizon` is
  // no longer in force. Requires that the key is pinned.
  void drop_or_rescue(const core::Bytes& key, const core::RecordHead& head, core::Hlc horizon);

  // The store has all records that this node has stamped up to `bound`.
  bool has_stored_up_to(core::Hlc bound) const;
  // Whether the record may be sent to a peer. A record that this node wrote must be durable first.
  bool may_send(const core::Record& record) const;
  // All records that this node stamped below this reading are durable.
  core::Hlc durable_below() const { return durable_below_; }
  // The stored bytes of the key are unreadable: the key counts as missing until it is written
  // again.
  void note_corrupt(const core::Bytes& key, const core::RecordHead& head);
  // A corrupt record was found since on_loss_recorded(). The owner must record the loss in the
  // roster.
  bool has_lost() const { return has_lost_; }
  void on_loss_recorded() { has_lost_ = false; }

  // ---- horizon ----------------------------------------------------------------------------------
  // `purge_bound`: the store may purge records up to here. The caller has persisted both.
  void set_horizon(core::Hlc horizon, core::Hlc purge_bound) {
    stability.set_horizon(horizon);
    purger_.set_purge_bound(purge_bound);
  }
  const Purger& purger() const { return purger_; }
  const ExpiryWatch& expiry_watch() const { return expiry_watch_; }
  bool take_missed_expiries() { return expiry_watch_.take_missed(); }
  // The changes that the store has taken just now were made at this time or later. In milliseconds,
  // as an expiry counts.
  std::uint64_t written_since_ms() const { return in_flight_since_ms_; }

  // ---- clock ------------------------------------------------------------------------------------
  // The first stamp that was issued since the start.
  const std::optional<core::Hlc>& first_stamp() const { return first_stamp_; }
  // The newest stamp of a record that this process has written; zero: there is none.
  core::Hlc last_stamp() const { return last_stamp_; }
  // Whether a write that this store holds is this node's own, and the newest one under its id that
  // this node has made of that key. Certain for writes since the start of the process.
  bool has_written(const core::Stamp& stamp) const;
  // See core::HybridClock::was_ahead_in_vain. The horizon counts like a stamp.
  bool was_clock_ahead_in_vain() const {
    return clock_.was_ahead_in_vain(common_) && stability.horizon() <= newest_acceptable();
  }
  // Our stamps are so far ahead of the common clock that waiting for it would take too long.
  bool is_clock_far_ahead() const {
    return clock_.ahead_ms(common_) > core::limits::clock_wait_ms_max;
  }
  // A record stamped above this reading is too far ahead of the common clock.
  core::Hlc newest_acceptable() const;
  // No stamp was ever issued at or above it.
  core::Hlc clock_lease() const { return clock_.lease(); }

  void notice(core::Severity severity, std::string topic, std::string text);
  std::uint64_t records_loaded() const { return loader_.records_loaded(); }
  // No root of an earlier cut may be sent: the store may hold stamps up to this cut.
  core::Cut first_sendable() const { return loader_.first_sendable(); }
  std::size_t future_records() const { return merger_.future_records(); }

  const Options options;
  merkle::Index index;
  RecordTable records;
  Outbox outbox;
  OriginsSeen origins;
  stability::Stability stability;  // The membership history in force, and the horizon.
  DiskWatch disk;
  Counters counters;
  Transaction transaction;
  RangeLoader range_loader;
  Sweeper sweeper;
  MaxTtlJob max_ttl_job;

 private:
  void settle_written();
  // `beside`: further writes that the record replaces.
  core::Context context_of(const RecordTable::Pin& pin, std::span<const core::Record* const> seen,
                           const core::Context& beside);
  void keep_ttl(const core::Bytes& key, core::RecordHead base);
  // All members have held the writes of `origin` up to here for a while, so the contexts of our own
  // writes leave them out.
  core::Hlc context_bound(core::NodeId origin) const;
  void note_when_durable(core::Hlc bound);
  void fetch(std::vector<core::Bytes> keys, ports::Want want);
  void renew_lease();
  void limit_cache();
  void look_again(const core::Bytes& key);  // A listing found the key corrupt.

  core::HybridClock clock_;  // Reads the common clock, not the wall clock.
  core::CommonClock common_clock_;
  core::WallTime common_;
  std::vector<const core::Record*> seen_;  // By the running write(): its memory is used again.
  std::move_only_function<void(ports::KeyedRecord&&)> on_written_here_;
  decltype(Callbacks::on_changed) on_changed_;
  PendingReads pending_reads_;
  core::Now now_;
  Lifecycle lifecycle_ = Lifecycle::starting;
  bool has_begun_ = false;
  std::optional<std::uint64_t> clock_off_by_ms_;  // None: the clock is right.
  bool is_clock_unjudged_ = false;
  bool is_refused_by_rules_ = false;
  bool has_lost_ = false;
  std::shared_ptr<const core::ConflictRules> conflict_rules_ =
      std::make_shared<const core::ConflictRules>();

  std::size_t clients_bytes_ = 0;
  std::size_t large_call_bytes_ = 0;
  core::Instant large_call_at_;

  bool is_listing_purgeable_ = false;
  std::uint64_t batches_ = 0;
  std::optional<Written> written_;            // Not in the index completely.
  std::uint64_t bytes_before_allowance_ = 0;  // RecordTable::bytes_written() when it began.
  std::uint64_t times_freed_ = 0;             // As measured last.
  std::optional<core::Hlc> first_stamp_;
  core::Hlc last_stamp_;
  std::optional<core::Hlc> started_at_;
  bool is_confirmed_ = false;  // It has held all that the members held when it started.
  struct Heard {
    core::Hlc gap_at;
    core::Hlc newest{};
  };
  std::map<core::NodeId, Heard> heard_;  // Of members.
  const core::Stamp shared_since_;
  core::Hlc durable_below_;
  std::optional<core::Hlc> written_here_;  // The newest stamp in the open batch.
  // The oldest stamp of this node in the open batch, and in the one that is being written.
  std::optional<core::Hlc> oldest_in_batch_;
  std::optional<core::Hlc> oldest_in_flight_;
  // When these batches began; none: no event has come since the last one was closed.
  std::optional<std::uint64_t> open_since_ms_;
  std::uint64_t in_flight_since_ms_ = 0;

  Merger merger_;
  Purger purger_;
  ExpiryWatch expiry_watch_;
  Loader loader_;
  LeafSaver leaf_saver_;
  SketchFiller sketch_filler_;
  Scrub scrub_;
};

}
