#include "node/replication/repair_backoff.h"

#include <algorithm>
#include <chrono>

namespace starling::node {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t large_waste_bytes = 32 * 1024;
constexpr std::int64_t bytes_of_change = 50;
// A problem of this age causes no wait yet.
constexpr core::Duration transient_problem_age = 30s;
// For a problem whose end the node cannot see, such as a peer that sends corrupt records.
constexpr core::Duration backoff_most = 10min;
constexpr core::Duration backoff_without_space_most = 24h;
constexpr core::Duration turn_interval_least = 15s;

}

void RepairBackoff::on_begun(Changes changes, core::Cut cut, core::Instant now) {
  if (!has_missed(changes) || now > ended_at_ + 2 * backoff_most) missing_since_.reset();
  if (has_missed(changes) && !missing_since_) missing_since_ = now;
  is_stalled_ = is_retrying_ = false;
  waste_ = large_values_waste_ = 0;
  changes_ = changes.count;
  cut_ = cut;
  ended_at_ = now;
  refused_at_.reset();
}

void RepairBackoff::on_spent(std::int64_t bytes, core::Instant now) {
  waste_ += bytes;
  ended_at_ = now;
}

void RepairBackoff::on_problem(SyncProblem problem, core::Instant now) {
  if (problem_ == SyncProblem::none) since_ = now;
  problem_ = problem;
  last_met_at_ = now;
  is_stalled_ = problem != SyncProblem::no_space_there && problem != SyncProblem::refused_there;
}

bool RepairBackoff::must_open(core::Instant now) const {
  return problem_ == SyncProblem::no_space && !has_opened_ && now >= next_turn_at_.value_or(now);
}

void RepairBackoff::set_opened(bool has_opened) {
  has_opened_ = has_opened;
  next_turn_at_.reset();
}

void RepairBackoff::postpone_turn(core::Instant now) {
  has_opened_ = false;
  if (now < next_turn_at_.value_or(now)) return;  // The repair had another cause.
  turn_interval_ = std::clamp(2 * turn_interval_, turn_interval_least, backoff_without_space_most);
  next_turn_at_ = now + turn_interval_;
}

core::Duration RepairBackoff::wait_for(Changes changes, core::Instant now) const {
  if (!is_stalled_ || is_retrying_) return {};
  const auto earned = static_cast<std::int64_t>(changes.count - std::min(changes.count, changes_)) *
                      bytes_of_change;
  const core::Duration paid_after = 1s * ((waste_ - earned) / bytes_per_second);
  const bool is_missed = has_missed(changes);
  const auto since = is_missed ? std::max(since_, missing_since_.value_or(ended_at_)) : since_;
  const auto by_duration = (ended_at_ - since - transient_problem_age) / 4;
  auto wait = std::min({paid_after, backoff_most, by_duration});
  if (problem_ == SyncProblem::no_space && !is_missed) {
    if (waste_ > large_waste_bytes) wait = paid_after;
    const core::Duration values_paid_after = 1s * (large_values_waste_ / bytes_per_second);
    wait = std::max(wait, std::min(values_paid_after, by_duration));
    wait = std::min(wait, backoff_without_space_most);
  }
  return std::max(ended_at_ + wait - now, core::Duration{});
}

bool RepairBackoff::is_lasting(core::Instant now) const {
  if (problem_ == SyncProblem::none) return false;
  // Without space, the next repair may be hours away. Other problems must have appeared again.
  return (problem_ == SyncProblem::no_space ? now : last_met_at_) - since_ >= transient_problem_age;
}

bool RepairBackoff::is_quiet(Changes changes, core::Instant now) const {
  constexpr core::Duration probed_within = 30s;
  return refused_at_ > now - probed_within || wait_for(changes, now) > core::Duration{};
}

}
