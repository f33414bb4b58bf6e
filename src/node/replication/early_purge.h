#pragma once
// Schedules the repairs that let a node purge while it is behind. Each of them downloads everything
// that the node is missing, without storing it, so they are rationed. See "Full disks" in
// stability/README.md.
//
//   idle ──a purge is needed──▶ settling ──the roster has spread──▶ comparing
//    ▲                             ▲─────a new roster, or no witness────┤
//    └───────────────────────no purge is needed any more────────────────┘
//
// While other hosts may return, only a comparison with a *witness* counts. That is a peer which had
// covered all awaited members since the purge was announced, before the comparison began.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "core/ids.h"
#include "core/time.h"
#include "stability/stability.h"

namespace starling::node {

class EarlyPurge {
 public:
  using Awaited = std::optional<std::vector<core::NodeId>>;

  // Call it about once a second. `is_possible`: the node needs the purge, and every member that is
  // no spoke is alive. `awaited`: none unless the purge needs a witness and has been announced.
  // Returns true if a repair should start now, whatever its backoff.
  bool poll(bool is_possible, const Awaited& awaited, const stability::Stability& stability,
            core::Instant now) {
    const bool has_new_roster =
        std::exchange(roster_hash_, stability.roster_hash()) != stability.roster_hash();
    if (has_new_roster) retries_ = 0;
    if (!is_possible) {
      state_ = State::idle;
      return false;
    }
    if (state_ == State::idle || has_new_roster) settle(now);

    forget_if_reset(stability);
    const auto ready = awaited ? peers_that_cover(*awaited) : std::set<core::NodeId>{};
    std::erase_if(witnesses_, [&](core::NodeId peer) { return !ready.contains(peer); });
    // Another comparison would prove no more than the last one.
    if (awaited && !covered_by_.empty() && ready.empty()) {
      state_ = State::settling;
      return false;
    }
    if (now < due_at_) return false;
    if (state_ == State::settling) witnesses_ = ready;
    state_ = State::comparing;
    due_at_ = now + pause;
    return retries_++ < retries_max;
  }

  // A comparison was complete, but the purge needs a witness, and this peer was none.
  void wait_for(core::NodeId peer, core::Instant now) {
    covered_by_.try_emplace(peer);
    settle(now);
  }
  // The peer's frontier for each member of the roster in force. Each list adds to the earlier ones,
  // because a large cluster rounds old frontiers down to zero.
  void on_frontier(core::NodeId peer, std::span<const core::Cut> frontier,
                   const stability::Stability& stability) {
    const auto covered = covered_by_.find(peer);
    if (covered == covered_by_.end()) return;
    forget_if_reset(stability);
    const auto members = stability.membership_history().members();
    for (const auto [id, cut] : std::views::zip(members, frontier)) {
      if (cut != core::Cut{}) covered->second.insert(id);
    }
  }
  void on_link_ended(core::NodeId peer) { covered_by_.erase(peer); }

  bool is_comparing() const { return state_ == State::comparing; }
  bool is_witness(core::NodeId peer, std::uint64_t roster_hash) const {
    return is_comparing() && roster_hash == roster_hash_ && witnesses_.contains(peer);
  }

 private:
  enum class State : std::uint8_t { idle, settling, comparing };
  // By then the members know the roster, and have passed on what they accepted under the one
  // before.
  static constexpr core::Duration pause = std::chrono::seconds{30};
  // One repair finds the deletes to push, the next pushes them, and the third proves that they have
  // arrived. If this many have not sufficed, the usual backoff applies.
  static constexpr std::uint64_t retries_max = 6;

  void settle(core::Instant now) {
    state_ = State::settling;
    due_at_ = now + pause;
  }
  // Any node's announcement resets all frontiers. A peer's frontiers are also reset when a member
  // that it has not covered is removed, because that member may have passed a value to another.
  void forget_if_reset(const stability::Stability& stability) {
    const auto& history = stability.membership_history();
    const bool has_new_announcement =
        std::exchange(collection_, stability.collection()) != stability.collection();
    const auto removed = history.intervals().size() - stability.member_count();
    const auto newly_removed = removed - std::exchange(removed_, removed);
    const auto is_removed = [&](core::NodeId id) { return !history.contains(id); };
    for (auto& covered : std::views::values(covered_by_)) {
      if (has_new_announcement) covered.clear();
      if (newly_removed == 0) continue;
      const auto covered_and_removed = std::erase_if(covered, is_removed);
      if (covered_and_removed < newly_removed) covered.clear();
    }
  }
  std::set<core::NodeId> peers_that_cover(const std::vector<core::NodeId>& members) const {
    std::set<core::NodeId> peers;
    for (const auto& [peer, covered] : covered_by_) {
      const auto is_covered = [&](core::NodeId id) { return id == peer || covered.contains(id); };
      if (std::ranges::all_of(members, is_covered)) peers.insert(peer);
    }
    return peers;
  }

  State state_ = State::idle;
  std::uint64_t roster_hash_ = 0;
  std::uint64_t collection_ = 0;
  std::size_t removed_ = 0;  // The number of removed ids. A roster keeps them all.
  core::Instant due_at_{};
  std::uint64_t retries_ = 0;
  // Only for linked peers with which a comparison was complete.
  std::map<core::NodeId, std::set<core::NodeId>> covered_by_;
  std::set<core::NodeId> witnesses_;  // Of the comparisons that are running.
};

}
