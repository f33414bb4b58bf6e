#pragma once
// Keeps a cluster quiet that cannot converge. A repair that meets an obstacle has listed, or even
// sent, records in vain. The next one with that peer waits until this waste has averaged
// `bytes_per_second`. The node with the obstacle backs off for both sides, because only it sees the
// obstacle end.
//
//   no room      waits at once if the waste was large, until there is room or keys are deleted
//   all others   often pass by themselves: waits a quarter of the time that they have lasted

#include <cstdint>
#include <map>
#include <optional>

#include "core/ids.h"
#include "core/time.h"
#include "node/api/status.h"

namespace starling::node {

class RepairBackoff {
 public:
  // A link that carries one write a second has about four times as much.
  static constexpr std::int64_t bytes_per_second = 200;

  // A repair with this peer begins. `changes` counts the deletes and own writes of this node.
  void on_begun(core::NodeId peer, std::uint64_t changes);
  // The repair has sent or received this many bytes. Negative: they have brought records.
  void on_spent(core::NodeId peer, std::int64_t bytes, core::Instant now);
  void on_obstacle(core::NodeId peer, Obstacle obstacle, core::Instant now);
  // The peer has refused a repair, because it backs off.
  void on_peer_stalled(core::NodeId peer, core::Instant now) { peers_[peer].refused_at = now; }
  // The obstacle may have ended.
  void reset(core::NodeId peer) { peers_.erase(peer); }
  void reset() { peers_.clear(); }

  // How long the next repair must still wait. Changes shorten that, since they can move.
  core::Duration wait_for(core::NodeId peer, std::uint64_t changes, core::Instant now) const;
  // Neither side is about to begin a repair.
  bool is_quiet(core::NodeId peer, std::uint64_t changes, core::Instant now) const;
  // The last obstacle since reset().
  Obstacle obstacle_of(core::NodeId peer) const;

 private:
  struct Peer {
    Obstacle obstacle = Obstacle::none;
    core::Instant since{};
    // The rest describes the last repair.
    bool is_stalled = false;
    std::int64_t waste = 0;
    std::uint64_t changes = 0;
    core::Instant ended_at{};
    std::optional<core::Instant> refused_at{};
  };

  std::map<core::NodeId, Peer> peers_;
};

}
