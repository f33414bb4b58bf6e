// The part of Neighbours that keeps metered links few. LinkEconomy decides which can be spared.
//
// Spokes that lose their hubs link to each other if they can. To make that a star again, one of
// them becomes a temporary hub, which the choice of links treats like a real one:
//
//   spoke ──20 s without a hub, and the lowest id on its metered links──▶ temporary hub
//     ▲                                                                      │
//     └──a link to a real hub, or in a small cluster to a lower temporary one┘
//
// In a large cluster, each spoke that precedes all its neighbours takes the role. That is about one
// in seven, so no mobile link has to serve the whole fleet.

#include <algorithm>
#include <ranges>
#include <utility>

#include "node/limits.h"
#include "node/overlay/neighbours.h"

namespace starling::node {

using membership::Role;

// Release 0.4 would keep dialling a spared link, and rejects the role of a temporary hub.
bool Neighbours::spares_links() const {
  return shared_.replica.storage.are_all_upgraded && shared_.options.links != 0;
}

void Neighbours::set_health(LinkEconomy::Health health) {
  // A comparison crosses at most one relay, and a gateway and a hub would be two.
  health.needs_own_links |= std::ranges::any_of(
      std::views::keys(visited_), [this](core::NodeId id) { return role_of(id) == Role::spoke; });
  const bool has_changed = economy_.set_health(std::move(health), instant());
  const auto is_metered = [this](core::NodeId peer) { return links_.is_metered(peer); };
  must_update_ |= has_changed && (gateway() || std::ranges::any_of(linked_, is_metered));
  must_update_ |= economy_.is_review_due(instant());
}

LinkEconomy::Link Neighbours::economy_link(core::NodeId peer) const {
  return {.peer = peer,
          .role = role_of(peer),
          .is_metered = links_.is_metered(peer),
          .theirs = peers_.at(peer).theirs};
}

void Neighbours::update_economy() {
  std::vector<LinkEconomy::Link> links;
  for (const auto peer : linked_) {
    peers_.at(peer).is_metered = links_.is_metered(peer);
    if (spares_links()) links.push_back(economy_link(peer));
  }
  economy_.review(role_, is_large_, links, instant());

  // The rings of a large cluster seldom choose a host at the same site. Those that hear this beacon
  // dial this node.
  const bool has_line = std::ranges::any_of(links, &LinkEconomy::Link::is_metered);
  if (is_large_ && has_line && role_ != Role::hub && !std::exchange(has_looked_for_gateway_, true))
    shared_.out.immediately(SendBeacon{});
}

void Neighbours::watch_metering() {
  must_update_ |= std::ranges::any_of(linked_, [this](core::NodeId id) {
    const auto peer = peers_.find(id);
    return peer != peers_.end() && peer->second.is_metered != links_.is_metered(id);
  });
}

bool Neighbours::is_spared(core::NodeId id) const {
  if (visited_.contains(id) || id == giver_) return false;
  return economy_.is_spared(id, role_of(id));
}

bool Neighbours::is_repaired_by_gateway(core::NodeId peer) const {
  return links_.is_metered(peer) && peer != giver_ &&
         economy_.is_repaired_by_gateway(peer, role_of(peer));
}

std::vector<core::NodeId> Neighbours::hubs_of_site() const {
  // Its dependants dial the hubs as soon as it begins to stop, but may not get through in time.
  const bool shares_line = role_ == Role::spoke && !gateway() &&
                           std::ranges::any_of(links_.up(), [this](core::NodeId id) {
                             return role_of(id) == Role::spoke && !links_.is_metered(id);
                           });
  if (!shares_line) return {};
  auto hubs = linked_hubs_;
  std::erase_if(hubs, [this](core::NodeId id) { return !links_.is_metered(id); });
  return hubs;
}

bool Neighbours::is_needed_as_hub() const {
  constexpr auto unfit = membership::condition::cannot_forward;
  if (!spares_links() || (members_.self().condition & unfit) != 0) return false;
  if (roster_ == nullptr || roster_->size() > limits::temporary_hub_members_max) return false;
  const bool has_role = members_.self().role == Role::temporary_hub;
  const bool has_waited = is_isolated_ && instant() >= linked_at_ + limits::temporary_hub_after;
  if (!has_role && !has_waited) return false;

  bool has_metered_link = false;
  for (const auto id : linked_) {
    const auto* const member = members_.members().find(id);
    if (member == nullptr) continue;
    // An office without the setting `role` would otherwise act as a spoke of this node for good.
    if (permanent_role_of(id) != Role::spoke) return false;
    if (!links_.is_metered(id)) continue;
    has_metered_link = true;
    const bool is_rival = has_role ? member->role == Role::temporary_hub && !is_large_
                                   : (member->condition & unfit) == 0;
    if (is_rival && id < shared_.options.id) return false;
  }
  return has_metered_link;
}

std::size_t Neighbours::count_metered_mesh_links() const {
  if (shared_.options.role != Role::unknown || role_ == Role::spoke) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(linked_, [this](core::NodeId id) {
    return links_.is_metered(id) && permanent_role_of(id) != Role::spoke &&
           instant() >= linked_since(id) + limits::roles_found_within;
  }));
}

}
