#include "node/replication/link_loads.h"

namespace starling::node {

void LinkLoads::on_link(core::NodeId peer, LinkChange change) {
  if (change == LinkChange::up) {
    loads_[peer] = {};
    on_sign_of_delay();
  } else if (change == LinkChange::resumed) {
    loads_[peer].on(gossip::LinkLoad::Resumed{}, shared_.clock.instant());
    on_sign_of_delay();
  } else if (change == LinkChange::moved) {
    on(peer, gossip::LinkLoad::Delivered{});
  } else if (change == LinkChange::ended) {
    loads_.erase(peer);
  }
}

void LinkLoads::on(core::NodeId peer, const gossip::LinkLoad::Event& event) {
  const auto load = loads_.find(peer);
  if (load != loads_.end()) load->second.on(event, shared_.clock.instant());
}

gossip::Load LinkLoads::of(core::NodeId peer) const {
  const auto load = loads_.find(peer);
  return load == loads_.end() ? gossip::Load::light : load->second.state(shared_.clock.instant());
}

gossip::Turn LinkLoads::turn_of(core::NodeId peer) const {
  const auto* const known = heartbeats_.peer(peer);
  const auto covered_at = known == nullptr ? core::Cut{} : known->covered_at;
  return gossip::turn_of(of(peer), covered_at, {shared_.clock.hlc().ms() / 1000});
}

bool LinkLoads::may_delay(core::NodeId peer) const {
  if (!shared_.links.is_metered(peer)) return false;
  // A node that stops or leaves is waiting for its peers to hold its writes.
  const auto& replica = shared_.replica;
  return replica.storage.lifecycle() == replica::Lifecycle::serving && !replica.writer.departure();
}

}
