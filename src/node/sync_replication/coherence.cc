#include "node/sync_replication/coherence.h"

#include "node/limits.h"

namespace starling::node {
namespace {

std::chrono::hours wall_hour_of(core::WallTime time) {
  return std::chrono::floor<std::chrono::hours>(std::chrono::milliseconds{time.ms});
}

}

void CoherenceMeter::on_written(std::uint64_t writes, core::Hlc newest, core::Instant deadline) {
  if (unjudged_.empty() || deadline < unjudged_.back().deadline ||
      deadline >= unjudged_.back().deadline + limits::coherence_resolution) {
    return unjudged_.push_back({writes, newest, deadline});
  }
  unjudged_.back().writes += writes;
  unjudged_.back().newest = newest;
}

void CoherenceMeter::review(core::Hlc held, bool fails_clients, core::Now now) {
  for (; !unjudged_.empty(); unjudged_.pop_front()) {
    const auto& [writes, newest, deadline] = unjudged_.front();
    const bool is_late = now.instant > deadline;
    if (!is_late && newest > held) break;
    tally_at(now.wall).writes += writes;
    if (!is_late) continue;
    tally_at(now.wall).late += writes;
    missing_ = newest;
  }
  if (!alone_counted_to_) {
    if (!missing_ && !fails_clients) return;
    ++tally_at(now.wall).times_alone;
    alone_counted_to_ = now.instant;
  }
  const auto passed =
      std::chrono::floor<std::chrono::milliseconds>(now.instant - *alone_counted_to_);
  tally_at(now.wall).alone_ms += static_cast<std::uint64_t>(passed.count());
  *alone_counted_to_ += passed;
  if (missing_ && *missing_ <= held) missing_.reset();
  if (!missing_ && !fails_clients) alone_counted_to_.reset();
}

CoherenceTally& CoherenceMeter::tally_at(core::WallTime now) {
  const auto hour = wall_hour_of(now);
  if (hours_.size() >= limits::coherence_hours_max && !hours_.contains(hour)) {
    hours_.erase(hours_.begin());
  }
  return hours_[hour];
}

CoherenceTally CoherenceMeter::day(core::WallTime now) const {
  CoherenceTally sum;
  for (const auto& [hour, tally] : hours_) {
    // Later hours count, too: the clock may have been set back.
    if (std::chrono::abs(wall_hour_of(now) - hour) > std::chrono::days{1}) continue;
    sum.writes += tally.writes;
    sum.late += tally.late;
    sum.times_alone += tally.times_alone;
    sum.alone_ms += tally.alone_ms;
    sum.answered_alone += tally.answered_alone;
  }
  if (sum.times_alone == 0 && sum.alone_ms > 0) sum.times_alone = 1;  // It began earlier.
  return sum;
}

}
