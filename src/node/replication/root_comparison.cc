// The receiving half of HeartbeatExchange: compares a peer's Merkle root with this node's, and acts
// on the result.

#include <algorithm>
#include <utility>

#include "node/replication/heartbeat_exchange.h"

namespace starling::node {

void HeartbeatExchange::compare_root(core::NodeId peer, const gossip::Heartbeat& heartbeat,
                                     Relayed relayed) {
  // An early heartbeat may have waited since before the member was forgotten.
  if (joining_.is_forgotten(peer)) return heartbeats_.forget(peer);
  readiness_.on_heartbeat(peer, heartbeat);
  shared_.outages.on_heartbeat(peer, heartbeat);
  const auto* known = heartbeats_.peer(peer);
  const bool was_equal = known != nullptr && known->equal_at && known->unmatched.empty();
  const auto comparison =
      heartbeats_.on_heartbeat(peer, heartbeat, heartbeat_at(heartbeat.cut), storage_.index,
                               may_send_roots(), storage_.first_sendable());
  if (comparison == gossip::RootVerdict::unrelated) {
    ++shared_.counters.heartbeats_foreign;
    if (heartbeat.roster_hash != storage_.stability.roster_hash()) joining_.on_other_roster(peer);
  } else if (heartbeat.keys_hash != joining_.hash_of_keys() ||
             !shared_.links.knows_expulsions(peer)) {
    joining_.on_other_roster(peer);
  }
  if (heartbeat.roster_hash == storage_.stability.roster_hash() && !heartbeat.frozen) {
    rumours_.on_complete(peer, heartbeat.acknowledgement);
    if (!relayed.frontier.empty()) sessions_.on_frontier(peer, relayed.frontier);
  }
  if (comparison == gossip::RootVerdict::equal) {
    progress_.record(peer, EqualHeartbeat{heartbeat.cut, !heartbeat.unleased, std::move(relayed)});
  }
  const bool may_repair = !shared_.is_frozen() && !heartbeat.frozen && shared_.links.is_up(peer);
  if (comparison != gossip::RootVerdict::differs || !may_repair) return;
  rumours_.on_differs(peer);
  sessions_.on_root_differs(peer, heartbeat, was_equal);
}

// On a link that lags, roots become equal some seconds after they were sent.
void HeartbeatExchange::compare_again() {
  const auto is_ours = [this](const gossip::Heartbeat& theirs) {
    return has_root_of(theirs) == true;
  };
  for (const auto& [peer, heartbeat] : heartbeats_.take_matched(is_ours)) {
    progress_.record(peer, EqualHeartbeat{heartbeat.cut, !heartbeat.unleased});
    if (shared_.links.is_up(peer)) send_full_heartbeat(peer, heartbeat.cut, true);
  }
}

bool HeartbeatExchange::has_saturated_link() const {
  return std::ranges::any_of(neighbours_.linked(), [this](core::NodeId id) {
    return rumours_.load_of(id) >= gossip::Load::saturated;
  });
}

std::optional<bool> HeartbeatExchange::has_root_of(const gossip::Heartbeat& theirs) const {
  const auto ours = heartbeat_at(theirs.cut);
  const bool can_tell = may_send_roots() && storage_.index.is_kept(theirs.cut) &&
                        theirs.cut >= storage_.first_sendable() && ours.horizon == theirs.horizon &&
                        ours.roster_hash == theirs.roster_hash &&
                        ours.digest_version == theirs.digest_version;
  return can_tell ? std::optional{ours.root == theirs.root} : std::nullopt;
}

}
