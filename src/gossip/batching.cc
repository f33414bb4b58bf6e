#include "gossip/batching.h"

#include <algorithm>
#include <chrono>

#include "gossip/limits.h"
#include "gossip/rumours.h"

namespace starling::gossip {

core::Instant deadline_of(const Batch& batch, core::Hlc timestamp, core::Instant now) {
  core::Instant deadline = batch.previous_at + limits::batch_interval;
  const auto limit_by = [&](core::Hlc stamp, std::uint64_t after_cut_ms) {
    // The clock of another writer may be ahead by any amount.
    const auto due_ms = core::end_of(core::cut_of(std::min(stamp, timestamp))).ms() + after_cut_ms;
    const std::chrono::milliseconds left{due_ms - std::min(due_ms, timestamp.ms())};
    deadline = std::min<core::Instant>(deadline, now + left);
  };
  if (batch.oldest_own) limit_by(*batch.oldest_own, limits::own_after_cut_ms);
  if (batch.oldest_forwarded) limit_by(*batch.oldest_forwarded, limits::forwarded_after_cut_ms);
  return deadline;
}

void DelayedAck::on_rumours(const Rumours& message, bool is_urgent) {
  bytes_ += size_of(message);
  if (is_urgent || bytes_ >= limits::delayed_ack_bytes_max) urgent_through_ = message.through();
}

void DelayedAck::add(const RumourAck& ack, core::Instant now) {
  if (!ack_) due_at_ = now + limits::ack_delay_max;
  if (urgent_through_ || ack.refused > 0) due_at_ = now;
  if (urgent_through_ <= ack.through) urgent_through_.reset();
  ack_ = {.through = ack.through, .refused = ack.refused + (ack_ ? ack_->refused : 0)};
}

std::optional<RumourAck> DelayedAck::take() {
  if (ack_) bytes_ = 0;
  return std::exchange(ack_, std::nullopt);
}

}
