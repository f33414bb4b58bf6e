#pragma once
// Lets a host on a saturated link skip most repairs. Its peers often have fast links to each other,
// so repairing with all of them would transfer the same records repeatedly and crowd out rumours.
// If peer A's frontier for peer B is ahead of ours, A is a *proxy* for B, because the proof from
// one repair with A passes that frontier on to us. The lowest id wins. In a star, no peer is ahead
// of the hub.
//
// Proxies only affect which repairs run, and prove nothing. One that makes no progress is bypassed.

#include <optional>

#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

// The proxy of one peer.
class Proxy {
 public:
  struct Frontiers {
    core::Cut theirs;
    core::Cut ours;
  };

  // `proxy` has told its frontier for `peer`.
  void on_frontier(core::NodeId proxy, core::NodeId peer, Frontiers frontiers, core::Instant now) {
    if (proxy >= peer || frontiers.theirs <= frontiers.ours) return;
    if (!known_) known_ = Known{proxy, frontiers, now, now};
    auto& known = *known_;
    if (proxy > known.proxy && now < known.told_at + limits::proxy_counts_for) return;
    known = {proxy, frontiers, now, frontiers.ours == known.frontiers.ours ? known.moved_at : now};
  }
  void on_link_down(core::NodeId member) {
    if (known_ && known_->proxy == member) known_.reset();
  }

  // `ours`: this node's frontier for the peer.
  std::optional<core::NodeId> id(core::Cut ours, core::Instant now) const {
    if (!known_) return std::nullopt;
    const auto& [proxy, frontiers, told_at, moved_at] = *known_;
    const bool helps = frontiers.theirs > ours && now < told_at + limits::proxy_counts_for &&
                       now < moved_at + limits::proxy_timeout;
    return helps ? std::optional{proxy} : std::nullopt;
  }

 private:
  struct Known {
    core::NodeId proxy;
    Frontiers frontiers;
    core::Instant told_at;
    core::Instant moved_at;  // When our frontier was last seen to change.
  };

  std::optional<Known> known_;
};

}
