#pragma once
// Messages that applications publish, and those of peers. A message is not stored: it reaches the
// members that are linked now and have subscribers, at most once, and in the order of its
// publisher. An application often writes a key, and then publishes that. So a message follows the
// writes that were there before it, if the link is not behind. In a large cluster it travels along
// the tree of its publisher's writes, to all members.
//
//   application ─Publish─▶ this node ── sync ──▶ rumours, Publication ──▶ linked members with
//                                                                         subscribers
//                          ◀─PublicationAck─ now and then ── merged ──▶ Published

#include <cstdint>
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
               Forwarding& forwarding)
      : shared_{shared}, rumours_{rumours}, neighbours_{neighbours}, forwarding_{forwarding} {}

  // To all linked members with subscribers. Dropped, and counted, for those on whose links too many
  // wait already: messages never hold up records.
  void publish(Publish message);
  // Sends the messages whose time has come.
  void end_turn();
  // Whether applications of this node have subscribed to anything.
  void set_interest(bool is_interested);
  void on_link_up(core::NodeId peer);
  void on_link_down(core::NodeId peer) { peers_.erase(peer); }
  // The queue of this link was full, so some frames may have been dropped.
  void on_link_drained(core::NodeId peer);

  // A message of a peer.
  void on_publication(core::NodeId peer, Publication message);
  // On an error nothing has changed, and the caller drops the link.
  core::Result<void> on_ack(core::NodeId peer, const PublicationAck& ack);
  void on_interest(core::NodeId peer, const Interest& interest);

 private:
  struct Peer {
    bool is_interested = false;
    std::uint64_t bytes_sent = 0;
    std::uint64_t bytes_taken = 0;  // Of these, as the peer has told.
    std::uint64_t bytes_heard = 0;
    std::uint64_t bytes_told = 0;  // Of these, to the peer.
  };

  void send(const Publication& message, core::NodeId to);
  bool forward(core::NodeId from, const Publication& message);
  void on_taken(core::NodeId from, std::uint64_t bytes);
  void deliver(core::NodeId from, Publication message);
  void send_interest(core::NodeId peer);

  Shared& shared_;
  RumourTraffic& rumours_;
  Neighbours& neighbours_;
  Forwarding& forwarding_;
  std::vector<Publication> due_;
  std::vector<std::pair<Publication, std::vector<core::NodeId>>> forwarded_;  // Due, and for whom.
  bool forwards_ = false;             // Peers were told that this node forwards messages.
  std::uint64_t held_bytes_ = 0;      // Of messages that wait for a sync, or are due.
  std::uint64_t arriving_bytes_ = 0;  // Of messages of peers that wait for records.
  bool is_interested_ = false;
  std::map<core::NodeId, Peer> peers_;
};

}
