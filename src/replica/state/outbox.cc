#include "replica/state/outbox.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "replica/limits.h"

namespace starling::replica {

// The batch of the open turn will have the number issued_ + 1. If the turn ends without changes,
// its steps wait for the newest batch instead, see end_turn.
void Outbox::after_written(Continuation step) {
  for_written_.push_back({issued_ + 1, std::move(step)});
}

void Outbox::after_synced(Continuation step) {
  for_synced_.push_back({issued_ + 1, std::move(step)});
}

void Outbox::after_next_sync(Continuation step) {
  for_next_sync_.push_back({issued_ + 1, std::move(step)});
}

void Outbox::after_sync_of_written(Continuation step) {
  const auto behind = std::ranges::upper_bound(for_next_sync_, written_, {}, &Waiting::batch);
  for_next_sync_.insert(behind, {written_, std::move(step)});
}

void Outbox::sync_soon() { sync_soon_ = written_; }

Requests Outbox::end_turn(ports::Batch batch, core::Instant now) {
  STARLING_ASSERT(!is_writing());
  if (!batch.is_empty()) {
    ++issued_;
    if (!batch.may_be_lost()) lasting_ = issued_;
  }
  // The queues are in order of batches, so only their ends can wait for a later one.
  const auto lower_to = [](std::deque<Waiting>& queue, std::uint64_t newest) {
    for (auto at = queue.rbegin(); at != queue.rend() && at->batch > newest; ++at)
      at->batch = newest;
  };
  lower_to(for_written_, issued_);
  lower_to(for_synced_, lasting_);
  lower_to(for_next_sync_, lasting_);
  if (!batch.is_empty()) {
    writing_bytes_ = lasting_ == issued_ ? batch.bytes : 0;
    writing_since_ = now;
    // The batch precedes all other effects of its turn, because they may depend on it.
    first_.push_back(WriteBatch{issued_, std::move(batch)});
  }
  release(for_written_, written_);
  release(for_synced_, synced_);
  release(for_next_sync_, synced_);
  sync_if_due(now);
  return std::exchange(first_, {});
}

void Outbox::on_written(std::uint64_t batch, core::Instant now) {
  STARLING_ASSERT(is_writing() && batch == issued_);
  written_ = batch;
  unsynced_bytes_ += std::exchange(writing_bytes_, 0);
  if (batch == lasting_) {
    auto& since = sync_in_flight_ ? uncovered_since_ : unsynced_since_;
    if (!since) since = now;
  }
  release(for_written_, written_);
  sync_if_due(now);
}

void Outbox::on_synced(std::uint64_t sync, core::Instant now) {
  STARLING_ASSERT(sync_in_flight_ && sync == syncs_);
  sync_in_flight_ = false;
  synced_ = sync_covers_;
  unsynced_bytes_ -= sync_in_flight_bytes_;
  sync_in_flight_bytes_ = 0;
  unsynced_since_ = std::exchange(uncovered_since_, std::nullopt);
  release(for_synced_, synced_);
  release(for_next_sync_, synced_);
  sync_if_due(now);
}

void Outbox::on_time(core::Instant now) { sync_if_due(now); }

std::optional<core::Instant> Outbox::next_deadline() const {
  if (sync_in_flight_ || !unsynced_since_) return std::nullopt;
  return *unsynced_since_ + sync_delay_;
}

bool Outbox::is_congested(core::Instant now) const {
  return unsynced_bytes() > limits::unsynced_bytes_max ||
         (unsynced_since_ && now - *unsynced_since_ > sync_delay_ + limits::sync_timeout);
}

bool Outbox::is_stalled(core::Instant now) const {
  return is_writing() && now - writing_since_ > limits::write_timeout;
}

void Outbox::release(std::deque<Waiting>& queue, std::uint64_t reached) {
  while (!queue.empty() && queue.front().batch <= reached) {
    auto step = std::move(queue.front().step);
    queue.pop_front();
    step();  // The step may add further steps.
  }
}

bool Outbox::is_sync_due(core::Instant now) const {
  if (synced_ >= std::min(written_, lasting_)) return sync_soon_ > synced_;
  const bool has_waiting_step = !for_synced_.empty() && for_synced_.front().batch <= written_;
  const bool is_old = unsynced_since_ && now >= *unsynced_since_ + sync_delay_;
  // Writers pause at twice as much.
  const bool is_much = unsynced_bytes_ > limits::unsynced_bytes_max / 2;
  return has_waiting_step || is_old || is_much || sync_soon_ > synced_;
}

void Outbox::sync_if_due(core::Instant now) {
  if (sync_in_flight_ || !is_sync_due(now)) return;
  sync_in_flight_ = true;
  sync_covers_ = written_;
  sync_in_flight_bytes_ = unsynced_bytes_;
  emit_(SyncStore{++syncs_});
}

}
