#pragma once
// Detects whether UDP and TCP work between this node and each peer. Many firewalls allow TCP but
// block UDP, in which case datagrams are sent over the link instead.
//
//   open ──question unanswered──▶ doubtful ──three more, unanswered──▶ blocked
//    ▲                               │                                    │
//    └───────────────────────an answer came by datagram───────────────────┘
//
// Only a reply proves that UDP works in both directions. While it is blocked, an occasional request
// is still sent by datagram. A peer may seldom send requests of its own, so each node tells the
// other whether it is getting replies.

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/ids.h"
#include "core/time.h"
#include "node/context/link_change.h"

namespace starling::node {

class DatagramPaths {
 public:
  // A request was sent to this linked peer by datagram.
  void on_asked(core::NodeId peer, core::Instant now);
  // The peer has answered by datagram.
  void on_answered(core::NodeId peer);
  // Every message of a linked peer says whether the peer's own questions are unanswered.
  void on_told(core::NodeId peer, bool is_unanswered, core::Instant now);
  // A datagram came from a member to which there is no link.
  void on_heard_unlinked(core::NodeId member, core::Instant now);
  void on_link(core::NodeId peer, LinkChange change);
  // The link carries all messages for this peer, so it does not matter whether datagrams pass.
  void stop_testing(core::NodeId peer) { linked_.erase(peer); }
  // These two count the datagram messages sent over the link since anything arrived over it.
  void on_sent_by_link(core::NodeId peer) { ++unheard_[peer]; }
  void on_heard_by_link(core::NodeId peer) { unheard_.erase(peer); }

  // Whether messages for this linked peer must go over its link.
  bool is_blocked(core::NodeId peer) const;
  // False if the link appears to be stalled as well. Further messages would queue up and arrive in
  // a burst when the network recovers, by which time only the latest would matter.
  bool does_link_carry(core::NodeId peer) const;
  // Our questions to this peer are unanswered, so it must use the link, too.
  bool is_unanswered(core::NodeId peer) const;
  // The member's datagrams arrive, but no link to it comes up: TCP seems to be blocked.
  bool has_only_datagrams(core::NodeId member, core::Instant now) const;

  // Linked peers that must be asked by datagram now.
  std::vector<core::NodeId> take_due(core::Instant now);
  // Returns the peers to log now: all blocked peers, once one of them has been blocked for a
  // minute. Returns each peer once, and a list at most once an hour.
  std::vector<core::NodeId> take_news(core::Instant now);

 private:
  struct Linked {
    int tries = 0;             // Unanswered questions; 0: none is open.
    core::Instant next_try{};  // Valid if tries > 0.
    bool is_unanswered = false;
    bool says_unanswered = false;  // The peer reports unanswered questions.
    core::Instant since{};         // When one of the two became true.
    bool is_blocked() const { return is_unanswered || says_unanswered; }
  };
  struct Unlinked {
    core::Instant first;
    core::Instant last;
  };

  std::map<core::NodeId, Linked> linked_;  // Only peers with unanswered questions.
  std::map<core::NodeId, int> unheard_;    // Messages sent over the link since it was heard.
  std::map<core::NodeId, Unlinked> unlinked_;
  std::set<core::NodeId> logged_;  // Blocked peers that were logged.
  std::optional<core::Instant> logged_at_;
};

}
