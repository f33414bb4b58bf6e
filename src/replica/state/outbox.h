#pragma once
// Defers steps until the data they depend on is written or durable. The outbox also implements
// group commit: only one sync is in flight at a time, and all writes made in the meantime share the
// next one. Batches that are safe to lose (ports::Batch::may_be_lost) never trigger a sync by
// themselves.
//
//   immediately ────────────────────────────────────────────▶ leaves now
//   after written ── batch of this turn ── Written(n) ──────▶ runs
//   after synced  ── batch of this turn ── Written ── Synced(m ≥ n) ▶ runs

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>

#include "core/limits.h"
#include "core/time.h"
#include "replica/state/request.h"

namespace starling::replica {

class Outbox {
 public:
  using Continuation = std::move_only_function<void()>;
  // Receives each request; the owner keeps them in order with its other effects.
  using Emit = std::move_only_function<void(Request)>;

  // `sync_delay`: how long a write may wait for its sync if nothing else waits for it.
  explicit Outbox(Emit emit, core::Duration sync_delay = core::limits::sync_delay_default)
      : emit_{std::move(emit)}, sync_delay_{sync_delay} {}

  void immediately(Request request) { emit_(std::move(request)); }
  // Performed before the changes of this turn reach the store.
  void before_batch(Request request) { first_.push_back(std::move(request)); }
  // The step runs when all changes made so far, this turn's included, are in the store.
  void after_written(Continuation step);
  // The step runs when these changes also survive power loss. Starts a sync once they are written.
  void after_synced(Continuation step);
  // As after_synced, but does not start a sync: the step waits for the next one.
  void after_next_sync(Continuation step);
  // The same for what the store has taken already: changes that are not written yet do not matter.
  void after_sync_of_written(Continuation step);
  // Syncs everything written so far as soon as possible, whether a step waits for it or not.
  void sync_soon();

  // Closes the turn: its changes become one batch. The driver performs the returned requests before
  // all other effects of this turn. Must not be called while is_writing(): the steps and changes of
  // such a turn join those of the next one.
  Requests end_turn(ports::Batch batch, core::Instant now);

  void on_written(std::uint64_t batch, core::Instant now);
  void on_synced(std::uint64_t sync, core::Instant now);
  void on_time(core::Instant now);
  std::optional<core::Instant> next_deadline() const;

  // Bytes that would be lost in a power failure.
  std::size_t unsynced_bytes() const { return writing_bytes_ + unsynced_bytes_; }
  // Too much data is unsynced, or for too long: writers should pause.
  bool is_congested(core::Instant now) const;
  // A batch is with the driver, and the store has not taken it yet.
  bool is_writing() const { return written_ < issued_; }
  // Writing that batch takes much longer than usual.
  bool is_stalled(core::Instant now) const;

 private:
  struct Waiting {
    std::uint64_t batch;  // The step runs when this batch is written (synced).
    Continuation step;
  };

  void release(std::deque<Waiting>& queue, std::uint64_t reached);
  bool is_sync_due(core::Instant now) const;
  void sync_if_due(core::Instant now);

  Emit emit_;
  core::Duration sync_delay_;
  Requests first_;
  // Steps of the open turn get its batch number when it closes.
  std::deque<Waiting> for_written_;
  std::deque<Waiting> for_synced_;
  std::deque<Waiting> for_next_sync_;

  std::uint64_t issued_ = 0;   // Number of the newest batch handed out.
  std::uint64_t lasting_ = 0;  // The newest batch that must not be lost.
  std::uint64_t written_ = 0;  // All batches up to this one are in the store.
  std::uint64_t synced_ = 0;   // All batches up to this one survive power loss.
  std::uint64_t syncs_ = 0;
  std::uint64_t sync_covers_ = 0;  // The newest batch that the sync in flight covers.
  std::uint64_t sync_soon_ = 0;    // The newest batch that sync_soon() was called for.
  bool sync_in_flight_ = false;
  std::size_t writing_bytes_ = 0;  // The size of the batch that is with the driver.
  core::Instant writing_since_{};
  std::size_t unsynced_bytes_ = 0;  // Written, but not synced.
  std::size_t sync_in_flight_bytes_ = 0;
  std::optional<core::Instant> unsynced_since_;   // The oldest write that is not synced.
  std::optional<core::Instant> uncovered_since_;  // The oldest write during the sync in flight.
};

}
