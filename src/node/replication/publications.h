#pragma once
// Pub/Sub between members. Messages are not stored. They are delivered at most once, in publisher
// order, to the connected members that have subscribers. Applications often write a key and then
// announce it, so a message waits until all earlier writes have been sent on its link. If the
// publisher is not linked to every member, the message goes to all of them along the same tree as
// its writes.
//
//   application ─Publish─▶ this node ── sync ──▶ rumours, Publication ──▶ linked members with
//                                                                         subscribers
//                          ◀─PublicationAck─ now and then ── merged ──▶ Published

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "node/api/event.h"
#include "node/context/shared.h"
#include "node/replication/rumour_traffic.h"

namespace starling::node {

class Publications {
 public:
  // All outlive this.
  Publications(Shared& shared, RumourTraffic& rumours, Neighbours& neighbours,
               Forwarding& forwarding, const gossip::Heartbeats& heartbeats)
      : shared_{shared},
        rumours_{rumours},
        neighbours_{neighbours},
        forwarding_{forwarding},
        heartbeats_{heartbeats} {}

  // Sends the message to all linked members with subscribers. If too many messages wait on a link,
  // this one is dropped there and counted: messages never delay records.
  void publish(Publish message);
  // Sends the messages that are due.
  void end_turn();
  // Whether applications of this node have subscribed to anything.
  void set_interest(bool is_interested);
  void on_link(core::NodeId peer, LinkChange change);

  // A message of a peer.
  void on_publication(core::NodeId peer, Publication message);
  // On an error nothing has changed, and the caller drops the link.
  core::Result<void> on_ack(core::NodeId peer, const PublicationAck& ack);
  void on_interest(core::NodeId peer, const Interest& interest);
  // A peer that has lost its parent in a tree gets the messages that it has missed. Call it before
  // the trees get the update.
  void on_tree_update(core::NodeId peer, const gossip::TreeUpdate& update);
  // A hub gets the messages that this spoke has kept back. Call it before Neighbours learns of it.
  void on_relay_wanted(core::NodeId hub);

 private:
  // A message, and the rumours that must leave before it.
  struct Queued {
    Publication message;
    core::Hlc written{};          // Writes of this node, up to this reading.
    std::uint64_t forwarded = 0;  // Forwarded rumours, up to this number.
    core::Instant since{};
    std::optional<core::Cut>
        repaired{};  // The peer must be equal at this cut: it has missed rumours.
  };
  // A message that this node has forwarded.
  struct Kept {
    Publication message;
    core::NodeId from;
    core::Instant since;
  };
  struct Peer {
    std::deque<Queued> queue{};
    std::uint64_t bytes_queued = 0;
    bool is_interested = false;
    std::uint64_t bytes_sent = 0;
    std::uint64_t bytes_taken = 0;  // The part of bytes_sent that the peer has acknowledged.
    std::uint64_t bytes_heard = 0;
    std::uint64_t bytes_told = 0;  // The part of bytes_heard that this node has acknowledged.
  };

  void enqueue(const Queued& queued, core::NodeId to);
  bool must_wait(const Queued& queued, core::NodeId to) const;
  void send_queued(core::NodeId to, Peer& peer);
  bool forward(core::NodeId from, const Publication& message);
  void drop_kept();
  void replay(const Publication& message, core::NodeId to);
  void on_taken(core::NodeId from, std::uint64_t bytes);
  void deliver(core::NodeId from, Publication message);
  void send_interest(core::NodeId peer);

  Shared& shared_;
  RumourTraffic& rumours_;
  Neighbours& neighbours_;
  Forwarding& forwarding_;
  const gossip::Heartbeats& heartbeats_;
  std::deque<Kept> kept_;  // The oldest is first.
  std::uint64_t kept_bytes_ = 0;
  std::vector<Queued> due_;
  std::vector<std::pair<Queued, std::vector<core::NodeId>>> forwarded_;  // Due, and for whom.
  bool forwards_ = false;             // This node has announced that it forwards messages.
  std::uint64_t held_bytes_ = 0;      // The size of messages that wait for a sync, or are due.
  std::uint64_t arriving_bytes_ = 0;  // The size of peers' messages that wait for records.
  bool is_interested_ = false;
  std::map<core::NodeId, Peer> peers_;
};

}
