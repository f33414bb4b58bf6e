#pragma once
// A node's storage engine. This class owns the engine's components, orders their work within a
// turn, and manages the life cycle. It knows nothing about peers. Records are changed through
// `transaction` (local writes) and `merger` (records from peers), and read through `storage`.
//
//   starting ──roster committed──▶ serving ──▶ stopping     an operator stops the node
//      └─────────────────────────────┴───────▶ renewing     the process will restart
//
// A turn is any number of events followed by one end_turn(), which closes the batch of the turn.

#include <cstdint>
#include <functional>
#include <optional>

#include "core/time.h"
#include "replica/jobs/expiry_counter.h"
#include "replica/jobs/expiry_watch.h"
#include "replica/jobs/leaf_saver.h"
#include "replica/jobs/loader.h"
#include "replica/jobs/local_purger.h"
#include "replica/jobs/max_ttl_job.h"
#include "replica/jobs/prefix_waits.h"
#include "replica/jobs/purger.h"
#include "replica/jobs/scrub.h"
#include "replica/jobs/sketch_filler.h"
#include "replica/jobs/stub_job.h"
#include "replica/merge/merger.h"
#include "replica/state/clock.h"
#include "replica/state/range_loader.h"
#include "replica/state/storage.h"
#include "replica/write/local_writer.h"
#include "replica/write/sweeper.h"
#include "replica/write/transaction.h"

namespace starling::replica {

class Replica {
 public:
  // The replica calls these in the middle of a turn.
  struct Callbacks {
    Outbox::Emit emit;  // See outbox.h.
    // A record that this node wrote is in the store. Called in the order of stamps.
    // `call_bytes`: see LocalWriter::take_call_bytes. `withheld`: the stamp of an earlier version
    // of the record that must not be sent (write/unsent_values.h), or zero.
    std::move_only_function<void(const ports::Change&, std::size_t call_bytes, core::Hlc withheld)>
        on_written_here;
    // The store has taken a batch with these changes.
    std::move_only_function<void(std::span<const ports::Change>)> on_stored;
    // The store has a changed record, from any writer, or has removed a live sibling. Called only
    // after set_observed(true).
    std::move_only_function<void(const ports::Change&)> on_changed;
    // A record has expired. Called only after set_observed(true).
    ExpiryWatch::OnExpired on_expired;
  };

  // `store` and `clock` outlive the replica.
  Replica(const Options& options, const Persisted& persisted, const ports::StoreView& store,
          Clock& clock, Callbacks callbacks);

  // ---- life cycle -------------------------------------------------------------------------------
  // This node has had a committed roster. That stays true while it stops or renews.
  bool has_begun() const { return has_begun_; }
  void begin_serving();
  // The store gets another identity or horizon, and the process restarts when that is durable.
  // Until then this node writes nothing else. Returns false if it is renewing already.
  bool begin_renewing();
  // `done` runs when all data and the leaves that can be saved are durable.
  void begin_stopping(Outbox::Continuation done);

  // ---- turns ------------------------------------------------------------------------------------
  // Call before each event, after Clock::set_now.
  void begin_event();
  void on(Written answer);
  void on(Synced answer) { storage.outbox.on_synced(answer.sync, clock_.instant()); }
  void on_time();
  std::optional<core::Instant> next_deadline() const;
  // Closes the turn: starts background scans, then builds one batch. The driver performs the
  // returned requests before all other effects of this turn. Returns none while the store is still
  // taking a batch: the changes then join those of the next turn.
  Requests end_turn();
  // Backpressure: writes must wait, because the disk is behind or has to free space first, or
  // because the index must drop an old cut.
  bool must_pause() const { return is_overloaded() || storage.is_disk_used_up(); }
  // The same, regardless of disk space.
  bool is_overloaded() const;

  // ---- observers --------------------------------------------------------------------------------
  void set_observed(bool is_observed) { expiry_watch_.set_on(is_observed); }
  // Whether keys have changed without a callback since the last call.
  bool take_missed_changes() { return storage.take_dropped() && expiry_watch_.is_on(); }
  // See ExpiryWatch::take_lateness.
  bool take_late_expiries() { return expiry_watch_.take_lateness(); }
  // The changes that the store has just taken were made at this time or later, in milliseconds of
  // Clock::hlc.
  std::uint64_t written_since_ms() const { return in_flight_since_ms_; }

  // ---- background jobs --------------------------------------------------------------------------
  // `purge_bound`: the store may purge records up to here. The caller has persisted both.
  void set_horizon(core::Hlc horizon, core::Hlc purge_bound) {
    storage.stability.set_horizon(horizon);
    purger_.set_purge_bound(purge_bound);
  }
  // Tombstones or dead elements are leaving the tree, so its roots cannot be compared.
  bool is_stepping() const {
    return purger_.is_stepping() || sweeper.is_behind() || max_ttl_job_.is_stepping();
  }
  // Storage::keys() may include keys that expired long ago.
  bool is_recounting_expired() const { return expiry_counter_.is_recounting(); }
  const Purger& purger() const { return purger_; }
  Scrub& scrub() { return scrub_; }
  std::uint64_t records_loaded() const { return loader_.records_loaded(); }

  Storage storage;
  RangeLoader range_loader;
  LocalWriter writer;
  Transaction transaction;
  Sweeper sweeper;
  Merger merger;
  PrefixWaits prefix_waits;

 private:
  void settle_written();

  Clock& clock_;
  decltype(Callbacks::on_written_here) on_written_here_;
  decltype(Callbacks::on_stored) on_stored_;
  decltype(Callbacks::on_changed) on_changed_;
  bool has_begun_ = false;
  std::uint64_t batches_ = 0;
  std::optional<Written> written_;  // A batch that the index has not taken over completely.
  // When the open batch began; none if no event has come since the last batch was closed.
  std::optional<std::uint64_t> open_since_ms_;
  std::uint64_t in_flight_since_ms_ = 0;

  ExpiryWatch expiry_watch_;
  ExpiryCounter expiry_counter_;
  Purger purger_;  // Before `leaf_saver_`, whose constructor loads the index.
  LocalPurger local_purger_;
  StubJob stub_job_;
  MaxTtlJob max_ttl_job_;
  Loader loader_;
  LeafSaver leaf_saver_;
  SketchFiller sketch_filler_;
  Scrub scrub_;
};

}
