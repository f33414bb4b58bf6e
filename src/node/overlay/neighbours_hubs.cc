// The part of Neighbours that knows hubs and spokes.
//
//        hub ══════ hub        Hubs form the rings among themselves.
//       ╱  ╲ ╲    ╱ ╱  ╲
//   spoke   spoke   spoke      A spoke links to two hubs. It passes messages from one to the other
//                     │        only if that hub asks for a relay.
//                   spoke      Spokes of one network keep the links that they have to each other.
//
// In a small cluster roles decide whom to dial, and which metered links are spared. All other links
// that come up are kept.

#include <algorithm>
#include <ranges>
#include <utility>

#include "node/limits.h"
#include "node/overlay/neighbours.h"

namespace starling::node {

using membership::Role;

Role Neighbours::role_of(core::NodeId id) const {
  const auto* const member = members_.members().find(id);
  if (member == nullptr) return Role::unknown;
  // Otherwise a temporary hub that was switched off would be dialled like an office.
  return member->is_gone() ? permanent_role(member->role) : acting_role(member->role);
}

Role Neighbours::permanent_role_of(core::NodeId id) const {
  const auto* const member = members_.members().find(id);
  return member == nullptr ? Role::unknown : permanent_role(member->role);
}

bool Neighbours::is_remote_spoke(core::NodeId id) const {
  return role_ != Role::spoke && role_of(id) == Role::spoke;
}

bool Neighbours::seems_meshed() const {
  if (role_ != Role::unknown || !hubs_.empty()) return false;
  if (is_large_ || std::ranges::any_of(linked_, [this](auto id) { return links_.is_metered(id); }))
    return skipped_.empty();
  // On a LAN, dialling a host that is off costs nothing.
  return std::ranges::none_of(std::views::keys(skipped_),
                              [this](auto id) { return is_distant(id); });
}

bool Neighbours::leads_out(core::NodeId id) const {
  if (!acts_as_spoke_ || hubs_.contains(id)) return true;
  if (hops_ == 0) return role_of(id) != Role::spoke;
  const auto peer = peers_.find(id);
  return hops_ > 1 && peer != peers_.end() && peer->second.theirs.hops == hops_ - 1;
}

bool Neighbours::may_pass(core::NodeId from, core::NodeId to) const {
  if (!is_large_ || !acts_as_spoke_ || !hubs_.contains(from) || !hubs_.contains(to)) return true;
  const auto peer = peers_.find(to);
  return peer != peers_.end() && peer->second.theirs.wants_relay;
}

void Neighbours::note_role(const membership::Changed& change) {
  const bool is_hub = role_of(change.id) == Role::hub;
  if (is_hub ? hubs_.insert(change.id).second : hubs_.erase(change.id) > 0) {
    hub_rings_.reset();
    if (is_hub && !is_large_) skipped_.erase(change.id);
    must_update_ = true;
  }
  must_update_ |= is_hub || links_.is_up(change.id);
  if (!is_gone(change.id)) return;
  if (is_hub) unwatched_due_at_ = instant() + limits::spokes_return_within;
  // Nobody else would notice if these have died with it.
  const auto orphans = dependants_of_.extract(change.id);
  if (orphans.empty()) return;
  for (const auto id : orphans.mapped()) {
    if (!links_.is_up(id)) watched_.emplace(id, instant() + limits::neighbour_timeout);
  }
}

void Neighbours::update_hubs() {
  if (!hub_rings_) {
    // Forgotten members have no claim. A new hub may have one before it is in the roster.
    std::erase_if(hubs_, [this](core::NodeId id) { return role_of(id) != Role::hub; });
    std::vector<core::NodeId> ids{hubs_.begin(), hubs_.end()};
    std::erase_if(ids, [this](core::NodeId id) { return !roster_->contains(id); });
    hub_rings_.emplace(shared_.options.id, ids, shared_.options.links / 2);
  }
  if (std::exchange(role_, acting_role(members_.self().role)) != role_ || is_isolated_) {
    unwatched_due_at_ = instant() + limits::spokes_return_within;
  }
  linked_hubs_.clear();
  std::ranges::set_intersection(linked_, hubs_, std::back_inserter(linked_hubs_));
  // A mesh keeps its rings while its members become hubs one after the other.
  const bool needs_hub = !linked_hubs_.empty() || linked_.empty() || !skipped_.empty();
  acts_as_spoke_ = role_ == Role::spoke || (role_ == Role::unknown && !hubs_.empty() && needs_hub);

  hops_ = 0;
  if (!acts_as_spoke_) return;
  int nearest = linked_hubs_.empty() ? limits::hub_hops_max : 0;
  for (const auto id : linked_) {
    if (const int hops = peers_.at(id).theirs.hops; hops > 0) nearest = std::min(nearest, hops);
  }
  if (nearest < limits::hub_hops_max) hops_ = static_cast<std::uint8_t>(nearest + 1);
}

Neighbours::Choices Neighbours::choose_hubs() const {
  const auto rings = shared_.options.links / 2;
  const bool has_site = !shared_.options.site.empty();
  Choices choices;
  if (has_site) {
    choices = rings_.choose_in(rings - 1, [this](core::NodeId id) {
      return is_of_site(id) ? fit_of(id) : membership::Rings::Fit::is_unfit;
    });
  }
  for (std::size_t ring = 0; ring + (has_site ? 1 : 0) < rings; ++ring) {
    const auto fit = [this](core::NodeId id) { return fit_of(id); };
    std::ranges::copy(hub_rings_->choose_in(ring, fit), std::back_inserter(choices));
    if (acts_as_spoke_) break;
  }
  return choices;
}

// Nobody can dial a spoke, and two hubs may hear of each other only through spokes. So a node with
// few links dials the members that it has given up, for as long as it takes.
std::vector<core::NodeId> Neighbours::missing_hubs() const {
  const bool has_enough = seems_meshed() ? linked_.size() > limits::spoke_links
                                         : linked_hubs_.size() >= limits::spoke_links;
  if (has_enough) return {};
  auto missing = reached_;
  const auto is_any = [](core::NodeId, bool) { return membership::Rings::Fit::fits; };
  for (const auto& hub : hub_rings_->choose(is_any)) missing.push_back(hub.id);
  std::erase_if(missing, [this](core::NodeId id) {
    if (members_.members().find(id) == nullptr) return false;
    if (role_of(id) == Role::spoke) return !is_isolated_;
    return !is_isolated_ && fit_of(id) == membership::Rings::Fit::fits;
  });
  return missing;
}

// One spoke for each hub that this one should have a link to, but has none.
std::set<core::NodeId> Neighbours::choose_relays() const {
  std::set<core::NodeId> relays;
  std::set<core::NodeId> bridged;
  for (const auto& [id, peer] : peers_) {
    const auto hub = peer.theirs.other_hub;
    if (!hub || links_.is_up(hub) || !links_.is_up(id)) continue;
    const auto* const member = members_.members().find(id);
    if (member == nullptr || (member->condition & membership::condition::frozen) != 0) continue;
    const bool is_missed = linked_hubs_.empty() || chosen_.contains(hub) || skipped_.contains(hub);
    if (is_missed && bridged.insert(hub).second) relays.insert(id);
  }
  return relays;
}

std::vector<core::NodeId> Neighbours::dependants() const {
  std::vector<core::NodeId> ids;
  if (hops_ == 0) return ids;
  for (const auto id : linked_) {
    const auto& theirs = peers_.at(id).theirs;
    if (theirs.hops <= hops_) continue;
    ids.push_back(id);
    std::ranges::copy(theirs.dependants, std::back_inserter(ids));
  }
  ids.resize(std::min(ids.size(), LinkUse::dependants_max));
  return ids;
}

// Only for small clusters. Each member gets a try, because two spokes may share a network. Hosts
// that are set up side by side and then shipped to their sites must give each other up.
bool Neighbours::is_worth_dialling(core::NodeId id) const {
  if (!skipped_.contains(id) || visited_.contains(id) || shared_.options.links == 0) return true;
  const bool was_reached = std::ranges::contains(reached_, id);
  if (role_of(id) == Role::spoke) return was_reached && lost_.contains(id);
  return was_reached || role_ != Role::spoke || is_isolated_;
}

core::Duration Neighbours::skip_time_of(core::NodeId id) const {
  const bool is_cut_off = is_isolated_ && instant() >= linked_at_ + limits::neighbour_skipped_for;
  // A hub that seems dead may have no other way to the cluster than through this node.
  if (is_large_ || is_cut_off || (hubs_.contains(id) && is_gone(id)))
    return limits::neighbour_skipped_for;
  return limits::futile_dial_pause;
}

void Neighbours::on_dialled(core::NodeId id) {
  if (id == shared_.options.id) return;
  is_reached_saved_ &= std::erase(reached_, id) > 0;
  reached_.push_back(id);
  if (reached_.size() <= limits::dialled_remembered_max) return;
  // The oldest goes, but hubs go last.
  reached_.erase(std::ranges::min_element(
      reached_, {}, [this](core::NodeId one) { return hubs_.contains(one); }));
}

void Neighbours::save_reached() {
  auto& storage = shared_.replica.storage;
  if (storage.is_renewing() || std::exchange(is_reached_saved_, true)) return;
  std::set<std::string> lines;
  for (const auto id : reached_) lines.insert(core::to_text(id));
  storage.records.write_meta(ports::Meta::dialled, encode_meta_lines(lines));
}

// The spokes on which choose_hubs() takes this hub in place of one that is gone. In the first ring
// they lie beyond that hub, and before the next living one.
std::set<core::NodeId> Neighbours::inherited_spokes() const {
  std::set<core::NodeId> spokes;
  const auto collect = [&](const auto& members) {
    bool follows_gone = false;
    for (const auto id : members) {
      if (hubs_.contains(id) && !is_gone(id)) return;
      follows_gone |= hubs_.contains(id);
      if (follows_gone && role_of(id) == Role::spoke) spokes.insert(id);
    }
  };
  collect(rings_.members_of(0));
  collect(std::views::reverse(rings_.members_of(0)));
  return spokes;
}

// A spoke may have died while its hubs were away, or with them. This hub expects those that it has
// met, those that must move to it, and all if there are so few hubs that each spoke links to each.
// In a small cluster any member without a link may have been behind a neighbour that is gone.
void Neighbours::suspect_unwatched(membership::Effects& effects) {
  const bool is_responsible = is_large_ ? role_ == Role::hub : role_ != Role::spoke;
  if (!is_responsible || is_isolated_ || !unwatched_due_at_ || instant() < *unwatched_due_at_)
    return;
  unwatched_due_at_.reset();
  const auto others =
      std::ranges::count_if(hubs_, [this](core::NodeId id) { return !is_gone(id); });
  const auto inherited = inherited_spokes();
  for (const auto id : members_.alive_peers()) {
    const bool is_expected = std::cmp_less(others, limits::spoke_links) ||
                             !links_.met_at(id).empty() || inherited.contains(id);
    if (!links_.is_up(id) && (!is_large_ || (is_expected && role_of(id) != Role::hub)))
      watched_.emplace(id, instant());
  }
  end_watches(effects);
}

}
