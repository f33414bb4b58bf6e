#pragma once
// Fetches writer bounds (replica/state/heard_writes.h) from peers, so that a gap can close even if
// its writer is down, forgotten or several hops away. Also replies to clients waiting for that.
//
//   a gap lasts ──BoundsRequest──▶ peer keeps it until it has a higher bound, and has synced
//   bounds rise ◀── this node covers the peer at the cut of the reply ◀──BoundsReply──┘
//
// Requests are not retried, so a gap that no node can close causes no traffic. A peer with the same
// gap asks its own peers. Nodes ask even if no client is waiting, because they may be offline by
// the time one is. During its first sync, a node instead asks its sources for all their bounds
// before the data arrives.

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "gossip/messages.h"
#include "node/context/shared.h"
#include "node/roster/readiness_tracker.h"

namespace starling::node {

class BoundExchange {
 public:
  using NameOf = std::function<std::string(core::NodeId)>;

  // The references outlive this.
  BoundExchange(Shared& shared, ReadinessTracker& readiness, NameOf name_of)
      : shared_{shared}, readiness_{readiness}, name_of_{std::move(name_of)} {}

  // Refuses the call if this node `is_stale`: its data may be consistent, but is known to be old.
  void on_await(LocalAwait call, bool is_stale);
  void on_request(core::NodeId peer, gossip::BoundsRequest request);
  void on_reply(core::NodeId peer, gossip::BoundsReply reply);
  void on_link(core::NodeId peer, LinkChange change);
  void on_cut(core::Cut newest);
  // Takes over the bounds of the peers that this node covers now.
  void end_turn();

 private:
  struct Link {
    std::vector<core::Stamp> asked{};   // Our open request, sorted.
    std::vector<core::Stamp> wanted{};  // The peer's last request.
    bool is_answered = true;
    bool wants_all = false;
    core::Instant ask_for_all_at{};
  };
  struct PendingReply : gossip::BoundsReply {
    stability::MembershipInterval sender;  // When the reply arrived.
  };

  std::vector<core::Stamp> lasting_gaps(core::Cut newest);
  void ask(const std::vector<core::Stamp>& gaps);
  void ask_for_all(core::NodeId source);
  void answer(core::NodeId peer, Link& link);
  bool is_linked_member(core::NodeId peer) const;
  void send(core::NodeId peer, StreamBody body);

  Shared& shared_;
  ReadinessTracker& readiness_;
  NameOf name_of_;
  replica::HeardWrites& heard_ = shared_.replica.writer.heard();
  const stability::Stability& stability_ = shared_.replica.storage.stability;
  std::map<core::NodeId, Link> links_;
  std::map<core::NodeId, PendingReply> replies_;  // Those that do not count yet.
  std::map<core::Stamp, core::Cut> gaps_since_;   // By the bound at which the gap begins.
  core::NodeId asked_last_;
};

}
