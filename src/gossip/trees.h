#pragma once
// Plumtree: decides which neighbours a message is forwarded to. Each origin has its own broadcast
// tree, so every node receives one copy. The first message is flooded over all links. Each node
// chooses the neighbour that delivered it first as its parent and prunes the others. Based on
// Leitão, Pereira, Rodrigues, "Epidemic broadcast trees" (2007), except that individual messages
// are not announced, because heartbeats reveal what is missing.
//
//   no parent ──a new message──▶ parent ──the same from another neighbour──▶ TreeUpdate::prune
//       ▲                          │
//       └────TreeUpdate::graft─────┘ the parent is lost or has no parent itself,
//                                    or a repair was needed
//
// Invariant: parents never form a cycle. A node chooses a parent only on receiving a message that
// travelled from its origin entirely through parents. All other messages are marked as detours.

#include <cstdint>
#include <map>
#include <vector>

#include "core/id_map.h"
#include "core/ids.h"
#include "gossip/messages.h"

namespace starling::gossip {

class Trees {
 public:
  // Both travel along the same trees, each with its own series of marks.
  enum class Series { records, publications };
  struct Arrival {
    core::NodeId origin;
    core::NodeId from;
    Route route = Route::own;
    Series series = Series::records;
    std::uint64_t mark = 0;  // Larger in each message of the origin.
  };
  struct Verdict {
    bool is_new = false;
    Route route = Route::tree;  // The route to set in the forwarded copies.
    std::vector<core::NodeId> receivers{};
  };
  // The caller has checked that the origin is a member, and not this node.
  Verdict on_message(const Arrival& arrival);
  // Reports that records from this origin failed to arrive along its tree.
  void on_missed(core::NodeId origin);

  void on_link_up(core::NodeId peer);
  // The link to this origin works, so no other neighbour need forward its messages.
  void on_direct(core::NodeId origin);
  // Reports that the peer is not responding. Its grafts and prunes still apply if the link resumes.
  void on_peer_silent(core::NodeId peer);
  // A closing link still carries messages, but its peer is not chosen as a parent. This moves the
  // trees off the link before it closes, so no messages are lost.
  void set_closing(core::NodeId peer, bool is_closing);
  void on_link_ended(core::NodeId peer);
  // Tree updates for this peer may have been lost.
  void on_frames_dropped(core::NodeId peer);
  // This node forwards nothing for now, so its children must look for other parents.
  void on_frozen();
  void on_update(core::NodeId peer, const TreeUpdate& update);

  // Whether the peer reported that it receives this origin's messages by another route.
  bool has_pruned(core::NodeId peer, core::NodeId origin) const;

  std::size_t size() const { return trees_.size(); }

  // The updates to send now. The caller must keep them in order with the messages of each link.
  std::map<core::NodeId, TreeUpdate> take_updates();

 private:
  struct Tree {
    core::NodeId parent;
    std::uint64_t marks[2] = {};  // The newest of each series.
  };
  // Sorted. Smaller than std::set, since all members may be in it.
  using Origins = std::vector<core::NodeId>;
  struct Link {
    Origins declined;  // This node has asked the peer not to forward these origins.
    Origins pruned;    // The peer has asked this node not to forward these origins.
    bool is_closing = false;
  };

  void lose_parent(core::NodeId origin, Tree& tree);

  core::IdMap<Tree> trees_;
  core::IdMap<Link> links_;
  std::map<core::NodeId, std::map<core::NodeId, bool>> updates_;  // By peer and origin: is wanted.
};

}
