#pragma once
// Decides which neighbour gets a full heartbeat in a large cluster. Ordinary heartbeats show only
// what neighbours hold. What all other members hold travels from neighbour to neighbour, as sets.
//
// A node sends them only while some member needs them: for a purge, or to become current. That
// member names a cut, all pass it on, and all are quiet again when it has passed.

#include <algorithm>
#include <map>
#include <span>

#include "core/ids.h"
#include "gossip/messages.h"

namespace starling::node {

class FrontierGossip {
 public:
  // A cut far ahead would keep the whole cluster busy.
  void on_needed(core::Cut until, core::Cut newest, std::uint64_t step_seconds) {
    if (until.second > newest.second + 4 * step_seconds) return;
    needed_until_ = std::max(needed_until_, until);
  }
  // This node needs them. The cut changes once in a step, so it is seldom the only news.
  void on_need(core::Cut newest, std::uint64_t step_seconds) {
    on_needed({(newest.second / step_seconds + 2) * step_seconds}, newest, step_seconds);
  }
  core::Cut needed_until() const { return needed_until_; }

  // Once for each cut: the next neighbour for which `full` has news; zero: none. A frontier counts
  // only if the roots are equal, so now and then one is told again.
  core::NodeId receiver_of(gossip::FullHeartbeat full, std::span<const core::NodeId> neighbours) {
    constexpr std::uint64_t told_again_after = 8;  // Cuts.
    const bool tells_again = full.heartbeat.cut.second % told_again_after == 0;
    full.heartbeat = {.horizon = full.heartbeat.horizon, .roster_hash = full.heartbeat.roster_hash};
    for (std::size_t tries = neighbours.size(); tries > 0; --tries) {
      const auto peer = neighbours[turns_++ % neighbours.size()];
      if (told_[peer] == full && !tells_again) continue;
      told_[peer] = std::move(full);
      return peer;
    }
    return {};
  }
  void on_link_ended(core::NodeId peer) { told_.erase(peer); }

 private:
  core::Cut needed_until_;
  std::map<core::NodeId, gossip::FullHeartbeat> told_;
  std::size_t turns_ = 0;
};

}
