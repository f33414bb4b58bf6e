#pragma once
// Tracks which nodes this node connects to, at which addresses, and the state of each link.
// node/overlay/neighbours.h chooses the nodes, and node/roster/joining.h decides who is a member.
//
// A node is not always reachable at the address that it announces: a host that has just booted may
// know only an internal address, and a host on two networks announces only one. Until a link is up,
// this class therefore tries both the announced address and the one where the node was last reached
// ("met").

#include <cstddef>
#include <functional>
#include <optional>
#include <ranges>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "core/id_map.h"
#include "node/api/event.h"
#include "node/context/link_change.h"
#include "node/context/outgoing.h"

namespace starling::node {

class Links {
 public:
  using Address = membership::Address;

  // `out` outlives this.
  explicit Links(Outgoing& out) : out_{out} {}

  // ---- whom to dial, and where ------------------------------------------------------------------
  // Keeps a link to the node `id` from now on. `told` is the address that it announces.
  void keep(core::NodeId id, const Address& told);
  // Stops dialling the node. An existing link stays until one side closes it. If the node was met
  // at an address that it does not announce, that address is remembered for the next keep().
  void give_up(core::NodeId id);
  // As give_up(), for a node that is not a member. Also drops its addresses, unless it has a link.
  void forget(core::NodeId id);
  // An earlier process has met the node at this address, or another member has.
  void recall(core::NodeId id, const Address& met_at);
  // Dials this address, whichever node is there. Each call needs a matching stop_looking().
  void look_at(const Address& address);
  void stop_looking(const Address& address);

  std::set<core::NodeId> kept() const;
  // The nodes of which an address is remembered.
  auto contact_ids() const { return std::views::keys(contacts_); }
  // Where the node was met last; empty if it never was, or that is not remembered.
  Address met_at(core::NodeId id) const;
  // The address for datagrams to the node: the announced one or the one where it was met, whichever
  // is newer. None if neither is known.
  std::optional<Address> route_to(core::NodeId id) const;
  // Whether this node wants a link at this address.
  bool is_dialled(const Address& address) const;
  // Whether there is a link to a node that was met at this address.
  bool is_up_at(const Address& address) const;

  // ---- links ------------------------------------------------------------------------------------
  // The observer learns of each change of a link's state, after this class has recorded it.
  using Observer = std::function<void(core::NodeId peer, LinkChange change)>;
  void set_observer(Observer observer) { observer_ = std::move(observer); }
  // These handle LinkUp, LinkDown and LinkEnded.
  void on_up(const LinkUp& link);
  void on_down(core::NodeId peer, bool may_return = false);
  void on_ended(core::NodeId peer);
  // An authenticated datagram of the peer has come from this address.
  void on_datagram(core::NodeId peer, const Address& from);

  bool is_up(core::NodeId peer) const { return up_.contains(peer); }
  // What the driver reported when the link came up or last resumed. Requires a link.
  const LinkUp& details_of(core::NodeId peer) const { return up_.at(peer).details; }
  // Whether the link saves traffic at the price of latency. False without a link. Both ends come to
  // the same answer, which may change while the link is up.
  bool is_metered(core::NodeId peer) const { return is_up(peer) && up_.at(peer).is_metered; }
  // Whether the link is paused, and was metered until then.
  bool was_metered(core::NodeId peer) const {
    return paused_.contains(peer) && paused_.at(peer).was_metered;
  }
  // Requires a link.
  void set_metered(core::NodeId peer, bool is_metered) { up_.at(peer).is_metered = is_metered; }
  // Whether the two nodes have no cut in common, because their clocks differ. False without a link.
  bool is_apart(core::NodeId peer) const { return is_up(peer) && up_.at(peer).is_apart; }
  // Requires a link.
  void set_apart(core::NodeId peer, bool is_apart) { up_.at(peer).is_apart = is_apart; }
  // See LinkPath. Zero without a link.
  core::Duration least_round_trip(core::NodeId peer) const {
    return is_up(peer) ? up_.at(peer).least_round_trip : core::Duration{};
  }
  // Requires a link.
  void set_least_round_trip(core::NodeId peer, core::Duration round_trip) {
    up_.at(peer).least_round_trip = round_trip;
  }
  // Null without a link.
  const LinkProtection* protection_of(core::NodeId peer) const;
  // Requires a link.
  const PeerVersion& version_of(core::NodeId peer) const { return details_of(peer).version; }
  // The keys of the peer that its link has proved; empty without a link.
  std::span<const core::Bytes> keys_of(core::NodeId peer) const;
  // The member that has vouched for the peer on its link; zero if that was not needed.
  core::NodeId inviter_of(core::NodeId peer) const;
  // The ids of the nodes to which there is a link now.
  auto up() const { return std::views::keys(up_); }

  // ---- expulsions -------------------------------------------------------------------------------
  // See membership::Roster::expulsion_count.
  void set_expulsion_count(std::size_t count) { expulsion_count_ = count; }
  // The peer's roster has all of this node's expulsions.
  void on_expulsions_shown(core::NodeId peer) { expulsions_shown_[peer] = expulsion_count_; }
  // If not, the peer may still pass on what it receives to an expelled host.
  bool knows_expulsions(core::NodeId peer) const;

 private:
  struct Up {
    LinkUp details;
    bool is_metered = false;
    bool is_apart = false;
    core::Duration least_round_trip{};
  };
  struct Paused {
    bool was_metered = false;
  };
  // The addresses of a node that is kept, has a link, or was met at an unannounced address.
  struct Contact {
    bool is_kept = false;
    Address told;
    Address met;
    Address route;
  };

  static std::set<Address> dialled(const Contact& contact);
  void dial_instead(core::NodeId id, const std::set<Address>& before,
                    const std::set<Address>& after);
  void drop_if_needless(core::NodeId id);
  void remember_addresses(const LinkUp& link);
  void pause(core::NodeId peer);

  Outgoing& out_;
  core::IdMap<Contact> contacts_;
  std::multiset<Address> looked_at_;
  Observer observer_ = [](core::NodeId, LinkChange) {};
  core::IdMap<Up> up_;
  core::IdMap<Paused> paused_;  // No peer is in both.
  std::size_t expulsion_count_ = 0;
  core::IdMap<std::size_t> expulsions_shown_;  // Also for links that may resume.
};

}
