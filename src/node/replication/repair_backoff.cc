#include "node/replication/repair_backoff.h"

#include <algorithm>
#include <chrono>

namespace starling::node {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t large_waste_bytes = 32 * 1024;
constexpr std::int64_t bytes_of_change = 50;
// An obstacle of this age causes no wait yet.
constexpr core::Duration passing_obstacle = 30s;
// The node cannot see all obstacles end. It does see room return.
constexpr core::Duration backoff_most = 10min;
constexpr core::Duration backoff_without_room_most = 24h;

}

void RepairBackoff::on_begun(core::NodeId id, std::uint64_t changes) {
  auto& peer = peers_[id];
  peer = {.obstacle = peer.obstacle, .since = peer.since, .changes = changes};
}

void RepairBackoff::on_spent(core::NodeId id, std::int64_t bytes, core::Instant now) {
  auto& peer = peers_[id];
  peer.waste += bytes;
  peer.ended_at = now;
}

void RepairBackoff::on_obstacle(core::NodeId id, Obstacle obstacle, core::Instant now) {
  auto& peer = peers_[id];
  if (peer.obstacle == Obstacle::none) peer.since = now;
  peer.obstacle = obstacle;
  peer.is_stalled = obstacle != Obstacle::no_room_there && obstacle != Obstacle::refused_there;
}

core::Duration RepairBackoff::wait_for(core::NodeId id, std::uint64_t changes,
                                       core::Instant now) const {
  const auto found = peers_.find(id);
  if (found == peers_.end() || !found->second.is_stalled) return {};
  const auto& peer = found->second;
  const auto earned =
      static_cast<std::int64_t>(changes - std::min(changes, peer.changes)) * bytes_of_change;
  const core::Duration paid_after = 1s * ((peer.waste - earned) / bytes_per_second);
  const auto most =
      peer.obstacle == Obstacle::no_room && peer.waste > large_waste_bytes
          ? backoff_without_room_most
          : std::min(backoff_most, (peer.ended_at - peer.since - passing_obstacle) / 4);
  return std::max(peer.ended_at + std::min(paid_after, most) - now, core::Duration{});
}

bool RepairBackoff::is_quiet(core::NodeId id, std::uint64_t changes, core::Instant now) const {
  constexpr core::Duration probed_within = 30s;
  const auto found = peers_.find(id);
  if (found == peers_.end()) return false;
  return found->second.refused_at > now - probed_within ||
         wait_for(id, changes, now) > core::Duration{};
}

Obstacle RepairBackoff::obstacle_of(core::NodeId id) const {
  const auto found = peers_.find(id);
  return found == peers_.end() ? Obstacle::none : found->second.obstacle;
}

}
