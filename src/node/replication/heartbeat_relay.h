#pragma once
// Gets the heartbeats of members that this node cannot hear. Two hosts behind routers often reach
// head office, but not each other. So every node keeps the newest heartbeat of each member, and
// passes it on when a peer asks.
//
//   c ──heartbeat──▶ a ◀──HeartbeatRequest── b
//                    a ──HeartbeatReply────▶ b        compares c's root with its own
//
// The relayed traffic that a node receives per second does not grow with the cluster. While a
// caller waits, the node asks at every cut, and also asks linked members for their own heartbeats.
// The caller is an operator who waits until all members are equal, or a client (WAIT) that waits
// until unlinked members hold its writes.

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
      std::vector<std::pair<core::NodeId, gossip::HeartbeatRequest>>;  // With their receivers.

  // Both references outlive this.
  HeartbeatRelay(const gossip::Heartbeats& heartbeats, const Links& links, core::Prng prng)
      : heartbeats_{heartbeats}, links_{links}, prng_{prng} {}

  void on_someone_waits(core::Instant now);
  // This node has reached a cut. `alive` lists all live members except this node.
  Requests on_cut(core::Cut newest, std::span<const core::NodeId> alive, core::Instant now);

  // Returns the requested heartbeats that this node has.
  gossip::HeartbeatReply reply_to(const gossip::HeartbeatRequest& request) const;
  // Returns the requests that this node must send so that its next reply has more heartbeats.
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
