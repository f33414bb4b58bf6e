#include "node/overlay/link_economy.h"

#include <algorithm>
#include <utility>

#include "node/limits.h"

namespace starling::node {
namespace {

using membership::Role;

struct GatewayOffer {
  core::NodeId host;
  Uplink uplink;

  bool beats(const GatewayOffer& other) const {
    return uplink != other.uplink ? uplink > other.uplink : host < other.host;
  }
};

}

bool LinkEconomy::set_health(Health health, core::Instant now) {
  // Repairs with a gateway that is still in its first sync are bound to stall.
  if (awaits_gateway()) std::erase(health.troubled, gateway_);
  std::map<core::NodeId, core::Instant> troubled_since;
  std::set<core::NodeId> unsound;
  for (const auto peer : std::exchange(health.troubled, {})) {
    const auto known = troubled_since_.find(peer);
    const auto since = known == troubled_since_.end() ? now : known->second;
    troubled_since.emplace(peer, since);
    if (now >= since + limits::relay_troubled_max) unsound.insert(peer);
  }
  const bool has_changed = health != health_ || unsound != unsound_;
  health_ = std::move(health);
  troubled_since_ = std::move(troubled_since);
  unsound_ = std::move(unsound);
  return has_changed;
}

void LinkEconomy::review(Role own_role, bool is_large, std::span<const Link> links,
                         core::Instant now) {
  role_ = own_role;
  is_large_ = is_large;
  const auto former_hubs = std::exchange(hubs_, {});
  spokes_.clear();
  local_.clear();
  has_troubled_hub_ = false;
  bool has_line = false;
  for (const auto& link : links) {
    if (!link.is_metered) local_.push_back(link.peer);
    if (link.role == Role::spoke) {
      spokes_.push_back(link.peer);
    } else if (is_sound(link.peer)) {
      hubs_.push_back(link.peer);
      // In a large cluster the offer stands for all hubs, so the line must lead to a known one.
      has_line |= link.is_metered && (!is_large || link.role == Role::hub);
    } else {
      has_troubled_hub_ = true;
    }
  }
  offer_ = has_line && role_ != Role::hub ? health_.fitness : Uplink::none;
  choose_gateway(links);
  if (gateway_) offer_ = Uplink::none;

  for (const auto hub : gateway_hubs_) {
    if (hub != self_ && !std::ranges::contains(hubs_, hub)) hubs_.push_back(hub);
  }
  std::ranges::sort(hubs_);
  hubs_.resize(std::min(hubs_.size(), LinkUse::hubs_max));
  await_lost_hubs(former_hubs, links, now);
  find_relays(links);
}

void LinkEconomy::await_lost_hubs(std::span<const core::NodeId> former, std::span<const Link> links,
                                  core::Instant now) {
  if (role_ == Role::spoke && !relays_.empty()) {
    for (const auto hub : former) awaited_hubs_.emplace(hub, now + limits::hub_restarts_within);
  }
  std::erase_if(awaited_hubs_, [&](const auto& awaited) {
    const auto& [hub, until] = awaited;
    // A hub that has a link is not restarting, even if it is of no use.
    if (std::ranges::contains(links, hub, &Link::peer)) return true;
    return now >= until || std::ranges::binary_search(hubs_, hub);
  });
}

bool LinkEconomy::is_review_due(core::Instant now) const {
  return std::ranges::any_of(awaited_hubs_, [now](const auto& one) { return now >= one.second; });
}

void LinkEconomy::on_roster(std::span<const core::NodeId> members) {
  std::erase_if(relays_,
                [&](const auto& one) { return !std::ranges::binary_search(members, one.first); });
}

void LinkEconomy::choose_gateway(std::span<const Link> links) {
  GatewayOffer best{self_, offer_};
  const Link* chosen = nullptr;
  for (const auto& link : links) {
    if (role_ == Role::hub || link.is_metered || !is_sound(link.peer)) continue;
    const GatewayOffer offer{link.peer, link.theirs.uplink};
    if (offer.uplink == Uplink::none) continue;
    // That host may be empty, and can copy from this one.
    if (offer.uplink == Uplink::starting && health_.is_ready) continue;
    // A change would cost a handshake and a comparison on the metered line.
    if (link.peer == gateway_) {
      chosen = &link;
      break;
    }
    if (!offer.beats(best)) continue;
    best = offer;
    chosen = &link;
  }
  gateway_ = chosen == nullptr ? core::NodeId{} : chosen->peer;
  gateway_uplink_ = chosen == nullptr ? Uplink::none : chosen->theirs.uplink;
  gateway_hubs_ = chosen == nullptr ? std::vector<core::NodeId>{} : chosen->theirs.hubs;
}

void LinkEconomy::find_relays(std::span<const Link> links) {
  for (const auto& link : links) {
    if (const auto relay = relay_for(link)) {
      relays_[link.peer] = relay;
    } else {
      relays_.erase(link.peer);
    }
  }
}

core::NodeId LinkEconomy::relay_for(const Link& link) const {
  if (!link.is_metered || link.role != Role::spoke) return {};
  if (role_ == Role::hub) return link.theirs.gateway;
  // In a large cluster, the rings choose no links between spokes.
  if (role_ != Role::spoke || is_large_) return {};
  // Different hubs are not enough: this link might be the only path between them.
  const auto shared = std::ranges::find_first_of(hubs_, link.theirs.hubs);
  return shared == hubs_.end() ? core::NodeId{} : *shared;
}

bool LinkEconomy::relies_on_gateway() const {
  if (!gateway_ || role_ != Role::spoke || health_.needs_own_links) return false;
  // A new link always seems sound at first, so the site's hosts would take turns for ever.
  if (has_troubled_hub_) return false;
  return !health_.needs_second_host || local_.size() > 1;
}

// In a large cluster any hub will do, because the hubs see to their own links.
bool LinkEconomy::is_behind_gateway(core::NodeId member) const {
  if (!gateway_ || std::ranges::binary_search(local_, member)) return false;
  return is_large_ || std::ranges::contains(gateway_hubs_, member);
}

bool LinkEconomy::leaves_to_gateway(core::NodeId member, Role role) const {
  return relies_on_gateway() && role == Role::hub && is_behind_gateway(member);
}

bool LinkEconomy::is_spared(core::NodeId member, Role role) const {
  if (leaves_to_gateway(member, role)) return true;
  const auto relay = relays_.find(member);
  if (relay == relays_.end() || role != Role::spoke) return false;
  if (awaited_hubs_.contains(relay->second)) return true;
  return std::ranges::binary_search(role_ == Role::hub ? spokes_ : hubs_, relay->second);
}

bool LinkEconomy::is_repaired_by_gateway(core::NodeId peer, Role role) const {
  if (leaves_to_gateway(peer, role)) return true;
  return !health_.is_ready && role != Role::spoke && is_behind_gateway(peer);
}

void LinkEconomy::describe(const Link& link, LinkUse& use) const {
  if (!link.is_metered) use.uplink = offer_;
  if (!use.is_wanted && leaves_to_gateway(link.peer, link.role)) use.gateway = gateway_;
  const bool is_between_spokes =
      link.is_metered && role_ == Role::spoke && link.role == Role::spoke;
  if (!is_large_ && (use.uplink != Uplink::none || is_between_spokes)) use.hubs = hubs_;
}

}
