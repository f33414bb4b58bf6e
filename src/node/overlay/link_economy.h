#pragma once
// Finds the metered links that a node can do without, because another path carries the same data.
//
//           hub                One host of a site, its gateway, holds the links to the hubs. The
//          ╱   ╲               others reach them through it, so data crosses the site's line once.
//   gateway     spoke
//    ╱   ╲                     Spokes that could reach each other, as in a VPN, have no metered
//  host ─ host                 link to each other while they share a hub.
//
// A host offers to be the gateway on its unmetered links. The best offer wins, and a host keeps its
// gateway for as long as that offer stands. Nothing depends on agreement: a host that sees no offer
// dials the hubs itself, and a link closes only when neither end wants it. Two gateways at one site
// therefore cost traffic, but never data.

#include <map>
#include <set>
#include <span>
#include <vector>

#include "core/ids.h"
#include "core/time.h"
#include "membership/messages.h"
#include "node/api/messages.h"

namespace starling::node {

class LinkEconomy {
 public:
  // What the other parts of the node know about it.
  struct Health {
    Uplink fitness = Uplink::none;  // What it could offer if it had a link to a hub.
    bool is_ready = false;
    bool needs_own_links = false;    // It must not leave the hubs to a gateway.
    bool needs_second_host = false;  // For its writes, so it must not depend on a single link.
    std::vector<core::NodeId> troubled{};  // Neighbours with which replication does not work.

    friend bool operator==(const Health&, const Health&) = default;
  };
  struct Link {
    core::NodeId peer;
    membership::Role role;  // A temporary hub counts as a hub, here and below.
    bool is_metered;
    const LinkUse& theirs;
  };

  explicit LinkEconomy(core::NodeId self) : self_{self} {}

  // Call it about once a second. Returns whether review() may come to another result now.
  [[nodiscard]] bool set_health(Health health, core::Instant now);
  // `links`: all that are up, in order of ids.
  void review(membership::Role own_role, bool is_large, std::span<const Link> links,
              core::Instant now);
  // Whether a lost hub has not returned in time, so that review() comes to another result.
  bool is_review_due(core::Instant now) const;
  // The member is gone, so a link of its own may be the only way to reach it.
  void on_gone(core::NodeId member) { relays_.erase(member); }
  // Forgets those that are no longer members. `members` is in order of ids.
  void on_roster(std::span<const core::NodeId> members);

  // Zero: this node has none.
  core::NodeId gateway() const { return gateway_; }
  // Whether this node needs no link of its own that leaves the site.
  bool relies_on_gateway() const;
  // The gateway has not caught up itself, so this node cannot have either.
  bool awaits_gateway() const { return gateway_uplink_ == Uplink::starting; }
  // Whether this node should neither want nor dial a link to the member.
  bool is_spared(core::NodeId member, membership::Role role) const;
  // Whether the gateway does the repairs with this peer. A node that is not ready copies from it
  // even before roles are known.
  bool is_repaired_by_gateway(core::NodeId peer, membership::Role role) const;
  // Fills in this class's part of the announcement on a link. `is_wanted` must be set.
  void describe(const Link& link, LinkUse& use) const;

 private:
  bool is_sound(core::NodeId peer) const { return !unsound_.contains(peer); }
  void choose_gateway(std::span<const Link> links);
  void await_lost_hubs(std::span<const core::NodeId> former, std::span<const Link> links,
                       core::Instant now);
  void find_relays(std::span<const Link> links);
  core::NodeId relay_for(const Link& link) const;
  bool is_behind_gateway(core::NodeId member) const;
  bool leaves_to_gateway(core::NodeId member, membership::Role role) const;

  core::NodeId self_;
  Health health_;
  std::map<core::NodeId, core::Instant> troubled_since_;
  std::set<core::NodeId> unsound_;  // Troubled for too long to rely on.

  // The rest is as of the last review.
  membership::Role role_ = membership::Role::unknown;
  bool is_large_ = false;
  bool has_troubled_hub_ = false;
  Uplink offer_ = Uplink::none;
  core::NodeId gateway_;
  Uplink gateway_uplink_ = Uplink::none;
  std::vector<core::NodeId> gateway_hubs_;
  std::vector<core::NodeId> hubs_;    // As in LinkUse. These three are in order of ids.
  std::vector<core::NodeId> spokes_;  // Linked ones.
  std::vector<core::NodeId> local_;   // The peers on unmetered links.
  // The hubs that may only be restarting, and until when they still count as relays.
  std::map<core::NodeId, core::Instant> awaited_hubs_;
  // By spoke: the hub or gateway through which this node reaches it. It outlives the link.
  std::map<core::NodeId, core::NodeId> relays_;
};

}
