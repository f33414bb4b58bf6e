#pragma once
// Gets the heartbeats of members that this node cannot hear. Two hosts behind routers often reach
// head office, but not each other. So every node keeps the newest heartbeat of each member, and
// passes it on when a peer asks.
//
//   c ──heartbeat──▶ a ◀──HeartbeatRequest── b
//                    a ──HeartbeatReply────▶ b        compares c's root with its own
//
// What a node receives in this way per second does not grow with the cluster. While somebody waits,
// it asks at every cut, and asks linked members for their own heartbeats, too: an operator until
// all members are equal, or a client (WAIT) until members without a link to this node hold its
// writes.

#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "gossip/heartbeats.h"
#include "node/context/links.h"

namespace starling::node {

class HeartbeatRelay {
 public:
  using Requests =
      std::vector<std::pair<core::NodeId, gossip::HeartbeatRequest>>;  // To whom, what.

  // Both references outlive this.
  HeartbeatRelay(const gossip::Heartbeats& heartbeats, const Links& links, core::Prng prng)
      : heartbeats_{heartbeats}, links_{links}, prng_{prng} {}

  void on_someone_waits(core::Instant now);
  // This node has reached a cut. `alive`: all members that are alive, but this node.
  Requests on_cut(core::Cut newest, std::span<const core::NodeId> alive, core::Instant now);

  // What this node knows for the peer that asks.
  gossip::HeartbeatReply reply_to(const gossip::HeartbeatRequest& request) const;
  // Whom this node must ask so that it can say more next time.
  Requests passed_on(const gossip::HeartbeatRequest& request, core::NodeId self, core::Cut newest);

 private:
  bool has_since(core::NodeId member, core::Cut since) const;

  const gossip::Heartbeats& heartbeats_;
  const Links& links_;
  core::Prng prng_;
  std::optional<core::Instant> hurries_until_;
  std::map<core::NodeId, core::Cut> passed_on_at_;
};

}
