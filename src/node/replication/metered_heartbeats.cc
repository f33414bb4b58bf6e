// The part of HeartbeatExchange for metered links. These compare roots every 20 s, and more often
// only while something suggests that rumours are not enough.

#include <algorithm>
#include <utility>
#include <vector>

#include "gossip/limits.h"
#include "node/limits.h"
#include "node/replication/heartbeat_exchange.h"

namespace starling::node {

gossip::MeteredSchedule* HeartbeatExchange::schedule_of(core::NodeId peer) {
  if (!shared_.links.is_metered(peer)) return nullptr;
  return &schedules_[peer];
}

void HeartbeatExchange::send_metered_heartbeats() {
  const auto common = common_interval();
  std::vector<core::NodeId> peers;
  for (const auto peer : shared_.links.up()) {
    if (shared_.links.is_metered(peer) && joining_.hears(peer)) peers.push_back(peer);
  }
  if (peers.empty()) return;
  const auto ours = recent_heartbeat();
  const auto gaps = shared_.replica.writer.heard().gaps(gossip::bounds_asked_max);
  std::erase_if(peers, [&](core::NodeId peer) {
    const bool is_missing_its_writes = std::ranges::contains(gaps, peer, &core::Stamp::origin);
    return !schedule_of(peer)->is_due(ours,
                                      std::min(common, interval_for(peer, is_missing_its_writes)));
  });
  if (peers.empty() || ours.cut < storage_.first_sendable()) return;
  with_full_heartbeat(ours.cut, [this, peers = std::move(peers)](gossip::FullHeartbeat full) {
    full.wants_answer = true;
    for (const auto peer : peers) {
      const auto* const schedule = schedule_of(peer);
      if (schedule != nullptr && !schedule->has_sent(full.heartbeat)) send_full(peer, full);
    }
  });
}

std::uint64_t HeartbeatExchange::common_interval() {
  // After any of these, this node or its neighbours lack records that no rumour will bring.
  const auto& counters = shared_.counters;
  const auto irregular =
      counters.exchanged_in + counters.rumours_refused + counters.rumours_not_forwarded;
  // A large hub cannot afford a heartbeat on each link at each cut.
  const auto hurried = shared_.links.up().size() <= core::limits::small_cluster_peers_max
                           ? 1
                           : gossip::limits::idle_heartbeat_cuts;
  if (std::exchange(irregular_records_, irregular) != irregular)
    irregular_until_ = {sent_cut_.second + limits::metered_hurry_cuts + hurried - 1};
  if (shared_.is_frozen()) return gossip::limits::metered_heartbeat_cuts;
  if (sent_cut_ < irregular_until_ || readiness_.is_in_first_sync() || readiness_.is_catching_up())
    return hurried;
  return storage_.stability.is_current() ? gossip::limits::metered_heartbeat_cuts
                                         : gossip::limits::idle_heartbeat_cuts;
}

std::uint64_t HeartbeatExchange::interval_for(core::NodeId peer, bool is_missing_its_writes) const {
  if (shared_.links.is_apart(peer)) return gossip::limits::metered_heartbeat_cuts;
  const auto* const known = heartbeats_.peer(peer);
  if (known == nullptr) return 1;
  const bool was_equal =
      known->heard && (known->early == known->heard || known->equal_at >= known->heard->cut);
  const bool is_in_step = was_equal && !is_missing_its_writes && !shared_.rumours.has_gap(peer);
  if (is_in_step || known->is_frozen || shared_.is_frozen()) {
    // Cuts pass more slowly while both nodes wait out a lead, but purges must not.
    const bool has_lead = clock_.node_time().lead_ms() > core::limits::clock_jump_ms;
    return gossip::limits::metered_heartbeat_cuts /
           (has_lead ? core::limits::clock_lead_slowdown : 1);
  }
  return sessions_.is_stalled(peer) ? core::limits::cuts_kept : 1;
}

}
