#pragma once
// Maintains the overlay network: decides to which members this node keeps a link. In a small
// cluster it links to all. In a large one it links to the members that the rings choose
// (membership/rings.h), and to those that have chosen this node. Every linked member is a
// neighbour: it gets rumours, claims, probes and heartbeats.
//
//   chosen ──link up──▶ linked ──neither side wants it for a minute──▶ closed
//     │                   └──link lost──▶ dialled for 10 min, also when the member is dead
//     └──no link after 15 s──▶ skipped for 10 min: the next member in the ring is chosen
//
// For each chosen member without a link, one other link is kept. So a host that can reach only its
// head office keeps that link, wherever the rings put it.

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/prng.h"
#include "membership/membership.h"
#include "membership/rings.h"
#include "membership/roster.h"
#include "node/context/shared.h"

namespace starling::node {

class Neighbours {
 public:
  // The references outlive this.
  Neighbours(Shared& shared, membership::Membership& members, core::Prng prng);

  // `roster` is in force, and outlives this.
  void on_roster(const membership::Roster& roster);
  // The member says that it is at this address.
  void on_address(core::NodeId id, const membership::Address& told);
  void on_changed(const membership::Changed& change);
  // An earlier process had a link to this member.
  void recall(core::NodeId id);
  void on_link_up(core::NodeId peer, bool continues);
  // Returns false if neither side had a use for the link.
  bool on_link_down(core::NodeId peer);
  void on_link_ended(core::NodeId peer);
  void on_link_drained(core::NodeId peer);
  void on_link_use(core::NodeId peer, LinkUse use);
  core::Result<void> on_claims(core::NodeId peer, const membership::Claims& claims,
                               membership::Effects& effects);
  // A command needs a link to this member. It is kept for a minute.
  void visit(core::NodeId id);

  // Checks the timeouts of all members and links. Call it at least once a second.
  void poll(membership::Effects& effects);
  void end_turn();
  std::optional<core::Instant> next_deadline() const;
  // Sends the new claims now.
  void send_claims();

  bool is_large() const { return is_large_; }
  // Whether other members must forward what this node sends to all.
  bool needs_forwarding() const;
  // The members to which there is a link, in order of ids. Only in a large cluster.
  const std::vector<core::NodeId>& linked() const { return linked_; }
  // False if neither side has ever wanted this link. Many such links appear when addresses change,
  // and the first message of each origin would travel over all of them.
  bool may_forward_to(core::NodeId peer) const;
  // The members for which this node keeps its writes, and a number that changes with them.
  std::vector<core::NodeId> receivers() const;
  std::uint64_t version() const { return version_; }
  // Since when this node has had no link in a large cluster. It hears nothing of any member then.
  std::optional<core::Instant> isolated_since() const {
    return is_large_ && linked_.empty() ? std::optional{linked_at_} : std::nullopt;
  }
  // Returns a number for a message to all members, larger than any that this node has used.
  std::uint64_t next_number();

 private:
  struct Peer {
    bool is_wanted_there = false;
    bool is_wanted_here = false;  // As last sent to the peer.
    bool was_wanted = false;      // By either side, at any time.
    core::Instant wanted_at;
    membership::PartHashes parts{};  // The hashes of its claims when the link came up.
    bool knows_our_parts = false;
  };
  struct Chosen {
    bool follows_gone = false;
    std::optional<core::Instant> unlinked_since{};
  };
  using Deadlines = std::map<core::NodeId, core::Instant>;

  core::Instant instant() const { return shared_.clock.instant(); }
  bool is_gone(core::NodeId id) const;
  void choose();
  std::set<core::NodeId> wanted_links() const;
  void update();
  void dial(core::NodeId id);
  void lose(core::NodeId id);
  void skip_unreachable(membership::Effects& effects);
  void close_unwanted();
  void try_dead_member();
  void look_for_current_member();
  void send(core::NodeId peer, StreamBody body);

  Shared& shared_;
  Links& links_;
  membership::Membership& members_;
  core::Prng prng_;
  const membership::Roster* roster_ = nullptr;
  bool is_large_ = false;
  bool must_update_ = false;
  std::uint64_t version_ = 0;
  std::uint64_t number_ = 0;
  membership::Rings rings_;
  std::map<core::NodeId, Chosen> chosen_;
  std::map<core::NodeId, Peer> peers_;  // Links that are up, or may go on.
  std::vector<core::NodeId> linked_;
  core::Instant linked_at_;  // When `linked_` was last seen with a member, or the start.
  std::set<core::NodeId> dialled_;
  Deadlines skipped_;   // Unreachable: not chosen.
  Deadlines lost_;      // Their link was lost: dialled.
  Deadlines watched_;   // Probed without a link.
  Deadlines visited_;   // Dialled for a command, or for a try.
  core::NodeId giver_;  // A current member, while this node and all its neighbours are behind.
  std::optional<core::Instant> next_try_;  // When this node dials a dead member next.
  core::Instant claims_sent_at_{};
};

}
