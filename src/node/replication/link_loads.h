#pragma once
// The load of each link (gossip/link_load.h), for everything that shares the links: both directions
// of rumours, heartbeats and repairs. A paused link keeps its load.

#include <map>
#include <ranges>

#include "gossip/catch_up.h"
#include "gossip/heartbeats.h"
#include "gossip/link_load.h"
#include "node/context/shared.h"

namespace starling::node {

class LinkLoads {
 public:
  // Both outlive this.
  LinkLoads(const Shared& shared, const gossip::Heartbeats& heartbeats)
      : shared_{shared}, heartbeats_{heartbeats} {}

  void on_link(core::NodeId peer, LinkChange change);
  // Does nothing if there is no link.
  void on(core::NodeId peer, const gossip::LinkLoad::Event& event);
  // Delayed rumours may be in transit on some link: see gossip/catch_up.h.
  void on_sign_of_delay() { catch_up_.on_sign(shared_.clock.instant()); }

  // The peers whose link is up or paused.
  auto peers() const { return std::views::keys(loads_); }
  bool contains(core::NodeId peer) const { return loads_.contains(peer); }
  // Light if there is no link.
  gossip::Load of(core::NodeId peer) const;
  gossip::Turn turn_of(core::NodeId peer) const;
  bool is_catching_up() const { return catch_up_.is_on(shared_.clock.instant()); }
  // Whether rumours and acknowledgements may be delayed to save packets (gossip/batching.h).
  bool may_delay(core::NodeId peer) const;

 private:
  const Shared& shared_;
  const gossip::Heartbeats& heartbeats_;
  std::map<core::NodeId, gossip::LinkLoad> loads_;
  gossip::CatchUp catch_up_;
};

}
