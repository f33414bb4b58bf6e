#pragma once
// Decides which neighbours get a full heartbeat in a large cluster. Ordinary heartbeats show only
// what neighbours hold. What all other members hold travels from neighbour to neighbour, as sets.
//
// A node sends them only while some member needs them: for a purge, or to become current. That
// member names a cut, all pass it on, and all are quiet again when it has passed.

#include <algorithm>
#include <map>
#include <span>
#include <vector>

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

  // Once for each cut: the next neighbours for which `full` has news. Usually that is one, but a
  // head office with a link to every host must not take longer for a round than others. A frontier
  // counts only if the roots are equal, so now and then one is told again.
  std::vector<core::NodeId> receivers_of(gossip::FullHeartbeat full,
                                         std::span<const core::NodeId> neighbours) {
    constexpr std::size_t round_cuts = 8;
    constexpr std::uint64_t told_again_after = 8;  // Cuts.
    const bool tells_again = full.heartbeat.cut.second % told_again_after == 0;
    full.heartbeat = {.horizon = full.heartbeat.horizon, .roster_hash = full.heartbeat.roster_hash};
    std::vector<core::NodeId> receivers;
    for (auto tries = neighbours.size();
         tries > 0 && receivers.size() * round_cuts < neighbours.size(); --tries) {
      const auto peer = neighbours[turns_++ % neighbours.size()];
      if (told_[peer] == full && !tells_again) continue;
      told_[peer] = full;
      receivers.push_back(peer);
    }
    return receivers;
  }
  void on_link_ended(core::NodeId peer) { told_.erase(peer); }

 private:
  core::Cut needed_until_;
  std::map<core::NodeId, gossip::FullHeartbeat> told_;
  std::size_t turns_ = 0;
};

}
