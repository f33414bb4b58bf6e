#pragma once
// Decides which neighbours receive a full heartbeat, and what it contains. An ordinary heartbeat
// describes only its sender, while a full one carries every member's frontier, as member sets.
//
// Frontiers are gossiped only while some member needs them in order to purge or to become current.
// That member announces a cut; every node relays it and stops sending once the cut has passed.
//
// Metered links need no extra messages, because their periodic heartbeats carry the sets.
//
// While a survey wants frontiers, nodes send detailed ones over every link, at any cluster size.

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "core/ids.h"
#include "core/limits.h"
#include "gossip/messages.h"
#include "node/limits.h"
#include "stability/stability.h"

namespace starling::node {

class FrontierGossip {
 public:
  // A member needs full heartbeats up to `until`. A cut far ahead is ignored, because it would keep
  // the whole cluster busy.
  void on_needed(core::Cut until, core::Cut newest, std::uint64_t step_seconds) {
    // The steps of this node may be shorter than those of that member.
    const auto step = std::max(step_seconds, core::limits::horizon_step_seconds);
    if (until.second > newest.second + 4 * step) return;
    needed_until_ = std::max(needed_until_, until);
  }
  // This node needs full heartbeats. The cut changes once per step, so it seldom causes a message.
  void on_need(core::Cut newest, std::uint64_t step_seconds) {
    on_needed({(newest.second / step_seconds + 2) * step_seconds}, newest, step_seconds);
  }
  core::Cut needed_until() const { return needed_until_; }

  void on_surveyed(core::Cut newest) {
    surveyed_until_ = {newest.second + limits::survey_interval_cuts + 2};
  }
  // A new roster may have reset the frontiers. Metered links would need minutes to renew them.
  void on_roster(std::uint64_t hash, core::Cut newest) {
    const auto former = std::exchange(roster_hash_, hash);
    if (former && former != hash) on_surveyed(newest);
  }
  bool is_surveyed(core::Cut cut) const { return cut < surveyed_until_; }

  // The short form of one cut for each member. In a small cluster it loses nothing.
  static std::vector<gossip::Level> levels_of(std::span<const core::Cut> cuts,
                                              std::uint64_t step_seconds) {
    return gossip::levels_of(cuts, cuts.size() <= gossip::levels_max ? 1 : step_seconds);
  }
  // The frontier to pass on with a root at this cut.
  std::vector<gossip::Level> levels_at(core::Cut cut, const stability::Stability& stability) const {
    return levels_of(stability.frontier_at(cut), step_at(cut, stability));
  }
  // The same for a delta. It also contains the later versions on which a frontier may rest.
  std::vector<gossip::Level> levels_of_snapshot(core::Cut cut,
                                                const stability::Stability& stability) const {
    auto cuts = stability.frontier();
    for (auto& one : cuts) one = std::min(one, cut);
    return levels_of(cuts, step_at(cut, stability));
  }

  // Rounds the cuts down to steps of the horizon, except for the least ones.
  static gossip::FullHeartbeat rounded(gossip::FullHeartbeat full,
                                       const stability::Stability& stability) {
    if (stability.member_count() > gossip::levels_max) return full;  // See levels_of().
    for (auto* const levels : {&full.frontier, &full.acknowledgements, &full.compared}) {
      *levels = gossip::levels_of(gossip::cuts_of(*levels, stability.member_count()),
                                  stability.step_seconds());
    }
    return full;
  }
  // Omits what is not worth the bandwidth on a metered link. `links` is this node's link count.
  void shorten(gossip::FullHeartbeat& full, core::NodeId peer,
               const stability::Stability& stability, std::size_t links) {
    constexpr std::uint64_t repeat_cuts = 120;  // A full queue may have dropped the message.
    const auto members = stability.member_count();
    const auto cut = full.heartbeat.cut;
    if (is_surveyed(cut)) return;
    full = rounded(std::move(full), stability);
    const bool is_needed = cut < needed_until_ && members > 2;
    // Acknowledgements do not advance while a member is down.
    auto& sent = sent_[peer];
    if (is_needed && (full.acknowledgements != sent.acknowledgements || cut >= sent.repeat_at)) {
      sent.acknowledgements = full.acknowledgements;
      sent.repeat_at = {cut.second + repeat_cuts};
      return;
    }
    full.acknowledgements = {};
    if (!is_needed) full.needed_until = {};
    if (links < 2 || (!is_needed && members > limits::small_cluster_members_max))
      full.frontier = full.compared = {};
  }

  // Returns the next neighbours for which `full` has news. Call it once for each cut. Usually it
  // returns one neighbour; a hub with links to all hosts gets more, so that its round takes no
  // longer. A frontier counts only if the roots are equal, so unchanged ones are resent at times.
  std::vector<core::NodeId> receivers_of(gossip::FullHeartbeat full,
                                         std::span<const core::NodeId> neighbours) {
    constexpr std::size_t round_cuts = 8;
    constexpr std::uint64_t resend_interval = 8;  // Cuts.
    const bool resends = full.heartbeat.cut.second % resend_interval == 0;
    full.heartbeat = {.horizon = full.heartbeat.horizon, .roster_hash = full.heartbeat.roster_hash};
    std::vector<core::NodeId> receivers;
    for (auto tries = neighbours.size();
         tries > 0 && receivers.size() * round_cuts < neighbours.size(); --tries) {
      const auto peer = neighbours[turns_++ % neighbours.size()];
      if (sent_[peer].news == full && !resends) continue;
      sent_[peer].news = full;
      receivers.push_back(peer);
    }
    return receivers;
  }
  void on_sent(core::NodeId peer, core::Cut newest) { sent_[peer].at = newest; }
  core::Cut sent_at(core::NodeId peer) const {
    const auto sent = sent_.find(peer);
    return sent == sent_.end() ? core::Cut{} : sent->second.at;
  }
  void on_link_ended(core::NodeId peer) { sent_.erase(peer); }

 private:
  struct Sent {
    gossip::FullHeartbeat news;
    core::Cut at;  // When the peer last got a full heartbeat, for any reason.
    std::vector<gossip::Level> acknowledgements;  // The last ones on a metered link.
    core::Cut repeat_at;
  };

  std::uint64_t step_at(core::Cut cut, const stability::Stability& stability) const {
    constexpr std::uint64_t detailed_step = 5;  // All levels together span 40 s.
    return is_surveyed(cut) ? detailed_step : stability.step_seconds();
  }

  core::Cut needed_until_;
  core::Cut surveyed_until_;
  std::optional<std::uint64_t> roster_hash_;
  std::map<core::NodeId, Sent> sent_;
  std::size_t turns_ = 0;
};

}
