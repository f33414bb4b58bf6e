#include "node/replication/stuck_watch.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "membership/removal_policy.h"

namespace starling::node {
namespace {

// After a reconnection or a roster change, it takes a repair to find the shortage again.
constexpr core::Duration shortage_gap_max = std::chrono::minutes{2};

}

void StuckWatch::poll() {
  const auto now = shared_.clock.instant();
  if (shortage_ && now > shortage_->last_seen + shortage_gap_max) shortage_.reset();
  // The purge that this node was waiting for has begun.
  const auto horizon = storage_.stability.horizon();
  if (std::exchange(horizon_, horizon) != horizon) shortage_.reset();
  if (!storage_.disk.is_low_on_space()) return shortage_.reset();
  if (std::ranges::none_of(shared_.links.up(),
                           [this](auto peer) { return has_no_space_for(peer); }))
    return;
  shortage_ = {.since = shortage_ ? shortage_->since : now, .last_seen = now};
}

bool StuckWatch::has_no_space_for(core::NodeId peer) const {
  if (!shared_.links.is_up(peer) || sessions_.sync_problem_of(peer) != SyncProblem::no_space)
    return false;
  if (!storage_.stability.is_current()) return true;
  // Rumours may have ended the difference since the last repair.
  const auto* const heard = heartbeats_.peer(peer);
  return heard != nullptr && heard->differs;
}

bool StuckWatch::would_purge_make_space() const {
  const auto heads = storage_.records.dead().heads().total();
  return storage_.disk.free_bytes() + heads > storage_.disk.margin_end_bytes();
}

membership::Condition StuckWatch::condition() const {
  membership::Condition flags = 0;
  if (!storage_.are_all_upgraded) return flags;
  if (needs_purge()) flags |= membership::condition::needs_purge;
  if (is_stuck()) flags |= membership::condition::cannot_catch_up;
  return flags;
}

bool StuckWatch::needs_purge() const {
  if (!storage_.disk.is_low_on_space()) return false;
  // A full disk accepts writes again when it has gained a quarter of the reserve.
  const auto useful = std::min(shared_.options.window.bytes_max, storage_.disk.reserve_bytes() / 4);
  return storage_.records.dead().heads().total() > useful;
}

bool StuckWatch::is_stuck() const {
  if (!shortage_) return false;
  const auto& stability = storage_.stability;
  return shortage_->last_seen - shortage_->since >=
         membership::stuck_timeout(stability.membership_history(), shared_.options.id,
                                   stability.is_current());
}

}
