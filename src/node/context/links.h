#pragma once
// The links of this node to others: whom it wants a link to, where it looks for them, and to whom
// it has a link. node/overlay/neighbours.h chooses the members for that. Who is a member is another
// question (node/roster/joining.h).
//
// A node is where it answers, which need not be where it says that it is: a host that has just
// booted may know only an address inside itself, and one with two networks names only one of them.
// So two addresses of each node are dialled until there is a link: the one that the node has told,
// and the one at which it was met last.

#include <optional>
#include <ranges>
#include <set>
#include <span>
#include <vector>

#include "core/id_map.h"
#include "node/api/event.h"
#include "node/context/outgoing.h"

namespace starling::node {

class Links {
 public:
  using Address = membership::Address;

  // `out` outlives this.
  explicit Links(Outgoing& out) : out_{out} {}

  // ---- whom to dial, and where ------------------------------------------------------------------
  // Keeps a link to this node from now on. `told`: where the node says that it is.
  void keep(core::NodeId id, const Address& told);
  // Dials the node no more. A link that exists stays until one side closes it.
  // If the node was met elsewhere than it says, that address is remembered for the next keep().
  void give_up(core::NodeId id);
  // The same for a node that is no member. Nothing is remembered of it, unless it has a link.
  void forget(core::NodeId id);
  // An earlier process has met the node at this address, or another member has.
  void recall(core::NodeId id, const Address& met_at);
  // Dials this address, whichever node is there, until stop_looking() was called as often.
  void look_at(const Address& address);
  void stop_looking(const Address& address);

  std::set<core::NodeId> kept() const;
  // The nodes of which an address is remembered.
  auto placed() const { return std::views::keys(places_); }
  // Where the node was met last; empty if it never was, or that is not remembered.
  Address met_at(core::NodeId id) const;
  // Where datagrams reach the node: the newest of what it has told and where it was met. None if
  // that is not known.
  std::optional<Address> route_to(core::NodeId id) const;
  // Whether there is a link to a node that was met at this address.
  bool is_up_at(const Address& address) const;

  // ---- links ------------------------------------------------------------------------------------
  void on_up(const LinkUp& link);
  void on_down(core::NodeId peer);
  // A datagram of the peer, which has proved who sent it, has come from this address.
  void on_datagram(core::NodeId peer, const Address& from);

  bool is_up(core::NodeId peer) const { return up_.contains(peer); }
  // Null without a link.
  const LinkProtection* protection_of(core::NodeId peer) const;
  // Requires a link.
  const PeerVersion& version_of(core::NodeId peer) const { return up_.at(peer).version; }
  // The keys of the peer that its link has proved; empty without a link.
  std::span<const core::Bytes> keys_of(core::NodeId peer) const;
  // The member that has vouched for the peer on its link; zero if that was not needed.
  core::NodeId inviter_of(core::NodeId peer) const;
  // The ids of the nodes to which there is a link now.
  auto up() const { return std::views::keys(up_); }

 private:
  struct Up {
    LinkProtection protection;
    std::vector<core::Bytes> keys;
    core::NodeId inviter;
    PeerVersion version;
  };
  // Of a node that is kept, has a link, or was met elsewhere than it says.
  struct Place {
    bool is_kept = false;
    Address told;
    Address met;
    Address route;
  };

  static std::set<Address> dialled(const Place& place);
  void dial_instead(core::NodeId id, const std::set<Address>& before,
                    const std::set<Address>& after);
  void drop_if_needless(core::NodeId id);

  Outgoing& out_;
  core::IdMap<Place> places_;
  std::multiset<Address> looked_at_;
  core::IdMap<Up> up_;
};

}
