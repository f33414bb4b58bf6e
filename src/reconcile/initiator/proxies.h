#pragma once
// Spares a host on a full link most of its repairs. Its peers often have fast links to each other,
// so repairs with all of them would move the same records many times, and crowd out the rumours.
// A peer whose frontier for another peer is ahead of ours is a *proxy* for that peer: the proof of
// one repair passes that frontier on. The least id wins. In a star no peer is ahead of the hub.
//
// This only chooses repairs. It proves nothing, and a proxy that makes no progress is passed over.

#include <map>
#include <optional>

#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

class Proxies {
 public:
  struct Frontiers {
    core::Cut theirs;
    core::Cut ours;
  };

  // `proxy` has told its frontier for `peer`.
  void on_frontier(core::NodeId proxy, core::NodeId peer, Frontiers frontiers, core::Instant now) {
    if (proxy >= peer || frontiers.theirs <= frontiers.ours) return;
    auto& known = peers_.try_emplace(peer, proxy, frontiers, now, now).first->second;
    if (proxy > known.proxy && now < known.told_at + limits::proxy_counts_for) return;
    known = {proxy, frontiers, now, frontiers.ours == known.frontiers.ours ? known.moved_at : now};
  }
  void on_link_down(core::NodeId id) {
    std::erase_if(peers_,
                  [id](const auto& one) { return one.first == id || one.second.proxy == id; });
  }

  // `ours`: this node's frontier for the peer.
  std::optional<core::NodeId> proxy_of(core::NodeId peer, core::Cut ours, core::Instant now) const {
    const auto found = peers_.find(peer);
    if (found == peers_.end()) return std::nullopt;
    const auto& [proxy, frontiers, told_at, moved_at] = found->second;
    const bool helps = frontiers.theirs > ours && now < told_at + limits::proxy_counts_for &&
                       now < moved_at + limits::proxy_timeout;
    return helps ? std::optional{proxy} : std::nullopt;
  }

 private:
  struct Peer {
    core::NodeId proxy;
    Frontiers frontiers;
    core::Instant told_at;
    core::Instant moved_at;  // When our frontier was last seen to change.
  };

  std::map<core::NodeId, Peer> peers_;
};

}
