#pragma once
// Forwards other members' rumours along broadcast trees (Plumtree) to members that have no link to
// the writer. gossip/trees.h chooses the receivers. Forwarding does not wait for a sync, because
// the records are already durable on the writer and every receiver applies the rumour rules itself.
//
//   Rumours ──▶ Trees ──new──▶ ForwardLog ──▶ neighbours that want this origin ──▶ RumourAck
//
// A node that missed a message did not forward it either. In a large cluster, it therefore sends a
// few recent records from each repair to all its neighbours, and any neighbour that also missed
// them does the same.

#include <optional>
#include <vector>

#include "core/id_map.h"
#include "gossip/forward_log.h"
#include "gossip/trees.h"
#include "node/context/shared.h"
#include "node/overlay/neighbours.h"

namespace starling::node {

class Forwarding {
 public:
  // All outlive this.
  Forwarding(Shared& shared, const membership::Membership& members, const Neighbours& neighbours)
      : shared_{shared}, members_{members}, neighbours_{neighbours} {}

  void on_link(core::NodeId peer, LinkChange change);
  gossip::Trees& trees() { return trees_; }
  // Older records come from the other side of a partition that has ended. Forwarding them would
  // flood all links before a tree has formed. Repairs move each of them once.
  core::Hlc oldest_forwarded() const;

  // Forwards a new message. For a duplicate or a message from a repair, returns
  // the records: the caller passes them to on_repaired() if their merge takes any.
  std::optional<gossip::SharedRecords> on_rumours(core::NodeId from,
                                                  const gossip::Rumours& message);
  // The records of a forwarded message with this number and size have been merged or refused.
  void on_handled(core::NodeId from, std::uint64_t number, std::size_t bytes);
  // Sends the acknowledgement that waits for this peer, if any.
  void acknowledge(core::NodeId peer);
  void give_up_if_silent(core::NodeId peer, core::Instant bound) {
    log_.give_up_if_silent(peer, bound);
  }
  void coalesce_backlog(core::NodeId peer, core::Hlc segment_end) {
    log_.coalesce_backlog(peer, segment_end);
  }
  void on_ack(core::NodeId peer, std::uint64_t through) { log_.on_ack(peer, through, instant()); }
  void on_complete(core::NodeId peer, core::Hlc bound) { log_.on_complete(peer, bound); }
  // Picks the records of a repair that are recent, so that neighbours may have missed them, too.
  gossip::SharedRecords recent_of(const std::vector<ports::KeyedRecord>& repaired);
  // This node had missed some of these records.
  void on_repaired(core::NodeId from, gossip::SharedRecords records);
  // Decides whether a member's message is new, and who gets it: see gossip::Trees::on_message.
  gossip::Trees::Verdict judge(gossip::Trees::Arrival arrival);

  // A forwarded record stamped at or below `bound` is on its way to the peer.
  bool is_bringing(core::NodeId peer, core::Hlc bound) const { return log_.is_behind(peer, bound); }
  // See gossip::ForwardLog::take.
  std::optional<gossip::Rumours> take(core::NodeId peer, std::optional<core::Hlc> segment_end);
  const gossip::ForwardLog& log() const { return log_; }
  std::size_t bytes() const { return log_.bytes(); }

  // Call it in every turn, with the newest cut.
  void on_cut(core::Cut newest);
  // Call it before messages are taken. An update may say that this node has lost its parent, and a
  // message of the same turn that it has a new one. A child must receive the two in this order.
  void send_tree_updates();

 private:
  struct Unacknowledged {
    std::uint64_t through = 0;
    std::size_t bytes = 0;
    core::Instant since{};
  };

  core::Instant instant() const { return shared_.clock.instant(); }
  void add(const gossip::Rumours& message, std::vector<core::NodeId> receivers);

  Shared& shared_;
  const membership::Membership& members_;
  const Neighbours& neighbours_;
  gossip::Trees trees_;
  gossip::ForwardLog log_;
  core::IdMap<Unacknowledged> unacknowledged_;
  core::Cut cut_;
  bool must_prune_ = false;
  std::size_t repaired_ = 0;  // Repaired records that were forwarded since the last cut.
};

}
