#include "node/replication/heartbeat_relay.h"

#include <algorithm>
#include <chrono>

#include "core/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;

// In cuts. An unchanged root is sent at every eighth cut, and arrives two cuts later.
constexpr std::uint64_t cut_interval = 8;
constexpr std::uint64_t delay = 3;
constexpr std::uint64_t delay_if_hurried = 2;  // Clocks differ a little.
// As many as send their heartbeats to each node of a small cluster.
constexpr std::size_t members_at_once = 8;
// One of them can be as cut off as this node.
constexpr std::size_t peers_if_hurried = 3;
// A waiting caller asks again within this time.
constexpr core::Duration hurry_time = 3s;

core::Cut before(core::Cut cut, std::uint64_t seconds) {
  return {cut.second - std::min(cut.second, seconds)};
}

}

void HeartbeatRelay::on_someone_waits(core::Instant now) { hurries_until_ = now + hurry_time; }

bool HeartbeatRelay::has_since(core::NodeId member, core::Cut since) const {
  const auto* known = heartbeats_.peer(member);
  return known != nullptr && known->heard && known->heard->cut >= since;
}

HeartbeatRelay::Requests HeartbeatRelay::on_cut(core::Cut newest,
                                                std::span<const core::NodeId> alive,
                                                core::Instant now) {
  const bool is_hurried = hurries_until_ && now < *hurries_until_;
  // The peer that is asked may be behind the same router, and know no more than this node. So a
  // request for unlinked members is repeated at each cut, for the rest of the interval.
  const auto phase = newest.second % cut_interval;
  if (!is_hurried && phase < delay) return {};
  const auto since = before(newest, is_hurried ? delay_if_hurried : cut_interval);
  std::vector<core::NodeId> linked;
  std::vector<core::NodeId> unheard;
  for (const auto id : alive) {
    if (links_.is_up(id)) {
      linked.push_back(id);
    } else if (!has_since(id, since)) {
      unheard.push_back(id);
    }
  }
  Requests requests;
  // In a small cluster each node sends its root to all. Datagrams may pass in one direction only.
  const auto since_linked = is_hurried ? since : before(newest, 2 * cut_interval + delay);
  if (is_hurried || (phase == delay && alive.size() <= core::limits::small_cluster_peers_max)) {
    auto silent = linked;
    std::erase_if(silent, [&](core::NodeId id) { return has_since(id, since_linked); });
    for (const auto id : prng_.sample(std::move(silent), gossip::heartbeats_asked_max)) {
      requests.emplace_back(id, gossip::HeartbeatRequest{{id}, since});
    }
  }
  if (!unheard.empty() && !linked.empty()) {
    const gossip::HeartbeatRequest request{
        prng_.sample(std::move(unheard),
                     is_hurried ? gossip::heartbeats_asked_max : members_at_once),
        since};
    for (const auto peer : prng_.sample(linked, is_hurried ? peers_if_hurried : 1)) {
      requests.emplace_back(peer, request);
    }
  }
  return requests;
}

gossip::HeartbeatReply HeartbeatRelay::reply_to(const gossip::HeartbeatRequest& request) const {
  gossip::HeartbeatReply reply;
  for (const auto id : request.members) {
    if (has_since(id, request.since)) reply.heard.push_back({id, *heartbeats_.peer(id)->heard});
  }
  return reply;
}

HeartbeatRelay::Requests HeartbeatRelay::passed_on(const gossip::HeartbeatRequest& request,
                                                   core::NodeId self, core::Cut newest) {
  std::erase_if(passed_on_at_, [newest](const auto& entry) { return entry.second < newest; });
  Requests requests;
  for (const auto id : request.members) {
    if (id == self || !links_.is_up(id) || has_since(id, request.since)) continue;
    // Many may ask for the same member.
    if (!passed_on_at_.emplace(id, newest).second) continue;
    requests.emplace_back(id, gossip::HeartbeatRequest{{id}, request.since});
  }
  return requests;
}

}
