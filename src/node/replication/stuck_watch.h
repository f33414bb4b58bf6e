#pragma once
// Tells the other members when this node needs a purge, and when it is stuck: it has long had no
// space for what its peers have. A stuck node acknowledges nothing, so it blocks the very purge
// that would free its disk. The members then remove it for a while (membership/removal_policy.h).

#include <optional>

#include "gossip/heartbeats.h"
#include "membership/messages.h"
#include "node/context/shared.h"
#include "node/replication/sessions.h"

namespace starling::node {

class StuckWatch {
 public:
  // The references outlive this.
  StuckWatch(const Shared& shared, const gossip::Heartbeats& heartbeats, const Sessions& sessions)
      : shared_{shared}, heartbeats_{heartbeats}, sessions_{sessions} {}

  // Call it at least once a second.
  void poll();

  // Whether this node is missing records of this linked peer that it cannot store.
  bool has_no_space_for(core::NodeId peer) const;
  // Whether its disk would no longer be full without the heads of dead records. If not, live data
  // or another program has filled it.
  bool would_purge_make_space() const;
  // The flags `needs_purge` and `cannot_catch_up`.
  membership::Condition condition() const;

 private:
  struct Shortage {
    core::Instant since;
    core::Instant last_seen;
  };

  bool needs_purge() const;
  bool is_stuck() const;

  const Shared& shared_;
  const replica::Storage& storage_ = shared_.replica.storage;
  const gossip::Heartbeats& heartbeats_;
  const Sessions& sessions_;
  std::optional<Shortage> shortage_;
  core::Hlc horizon_;  // At the last poll.
};

}
