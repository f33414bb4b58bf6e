#include "node/context/links.h"

#include <algorithm>

namespace starling::node {

// ---- whom to dial, and where --------------------------------------------------------------------

void Links::keep(core::NodeId id, const Address& told) {
  auto& contact = contacts_[id];
  const auto before = dialled(contact);
  contact.is_kept = true;
  if (membership::has_host(told) && contact.told != told) {
    contact.told = told;
    if (!is_up(id)) contact.route = told;
  }
  dial_instead(id, before, dialled(contact));
}

void Links::give_up(core::NodeId id) {
  const auto found = contacts_.find(id);
  if (found == contacts_.end()) return;
  dial_instead(id, dialled(found->second), {});
  found->second.is_kept = false;
  drop_if_needless(id);
}

void Links::forget(core::NodeId id) {
  if (!is_up(id)) expulsions_shown_.erase(id);
  give_up(id);
  if (!is_up(id)) contacts_.erase(id);
}

void Links::drop_if_needless(core::NodeId id) {
  const auto found = contacts_.find(id);
  if (found == contacts_.end() || found->second.is_kept || is_up(id)) return;
  const auto& contact = found->second;
  if (contact.met.empty() || contact.met == contact.told) contacts_.erase(found);
}

void Links::recall(core::NodeId id, const Address& met_at) {
  auto& contact = contacts_[id];
  const auto before = dialled(contact);
  contact.met = contact.route = met_at;
  dial_instead(id, before, dialled(contact));
}

void Links::look_at(const Address& address) {
  looked_at_.insert(address);
  if (looked_at_.count(address) == 1) out_.immediately(Dial{address, {}});
}

void Links::stop_looking(const Address& address) {
  const auto found = looked_at_.find(address);
  if (found == looked_at_.end()) return;
  looked_at_.erase(found);
  if (!looked_at_.contains(address)) out_.immediately(Undial{address, {}});
}

std::set<Links::Address> Links::dialled(const Contact& contact) {
  std::set<Address> addresses;
  if (contact.is_kept) addresses = {contact.told, contact.met};
  addresses.erase(Address{});
  return addresses;
}

void Links::dial_instead(core::NodeId id, const std::set<Address>& before,
                         const std::set<Address>& after) {
  for (const auto& address : before) {
    if (!after.contains(address)) out_.immediately(Undial{address, id});
  }
  for (const auto& address : after) {
    if (!before.contains(address)) out_.immediately(Dial{address, id});
  }
}

std::set<core::NodeId> Links::kept() const {
  std::set<core::NodeId> ids;
  for (const auto& [id, contact] : contacts_) {
    if (contact.is_kept) ids.insert(id);
  }
  return ids;
}

Links::Address Links::met_at(core::NodeId id) const {
  const auto found = contacts_.find(id);
  return found == contacts_.end() ? Address{} : found->second.met;
}

std::optional<Links::Address> Links::route_to(core::NodeId id) const {
  const auto found = contacts_.find(id);
  if (found == contacts_.end() || found->second.route.empty()) return std::nullopt;
  return found->second.route;
}

bool Links::is_dialled(const Address& address) const {
  if (looked_at_.contains(address)) return true;
  return std::ranges::any_of(contacts_, [&](const auto& one) {
    const auto& [id, contact] = one;
    return contact.is_kept && (contact.told == address || contact.met == address);
  });
}

bool Links::is_up_at(const Address& address) const {
  return std::ranges::any_of(up(), [&](core::NodeId id) { return met_at(id) == address; });
}

// ---- links --------------------------------------------------------------------------------------

void Links::on_up(const LinkUp& link) {
  paused_.erase(link.peer);
  up_[link.peer] = {.details = link};
  if (!link.continues) expulsions_shown_.erase(link.peer);  // It may have an older disk now.
  remember_addresses(link);
  observer_(link.peer, link.continues ? LinkChange::resumed : LinkChange::up);
}

void Links::remember_addresses(const LinkUp& link) {
  const auto& there = link.met_at.empty() ? link.address : link.met_at;
  if (!membership::has_host(there)) return;
  recall(link.peer, there);
  if (auto& contact = contacts_.at(link.peer);
      !contact.is_kept && membership::has_host(link.address)) {
    contact.told = link.address;
  }
}

bool Links::knows_expulsions(core::NodeId peer) const {
  if (expulsion_count_ == 0) return true;
  const auto shown = expulsions_shown_.find(peer);
  return shown != expulsions_shown_.end() && shown->second == expulsion_count_;
}

void Links::on_down(core::NodeId peer, bool may_return) {
  may_return ? pause(peer) : on_ended(peer);
}

void Links::on_ended(core::NodeId peer) {
  pause(peer);
  paused_.erase(peer);
  observer_(peer, LinkChange::ended);
}

void Links::pause(core::NodeId peer) {
  if (!is_up(peer)) return;
  paused_[peer] = {.was_metered = is_metered(peer)};
  up_.erase(peer);
  drop_if_needless(peer);
  observer_(peer, LinkChange::paused);
}

void Links::on_datagram(core::NodeId peer, const Address& from) {
  if (const auto found = contacts_.find(peer); found != contacts_.end()) found->second.route = from;
}

const LinkProtection* Links::protection_of(core::NodeId peer) const {
  const auto found = up_.find(peer);
  return found == up_.end() ? nullptr : &found->second.details.protection;
}

std::span<const core::Bytes> Links::keys_of(core::NodeId peer) const {
  const auto found = up_.find(peer);
  if (found == up_.end()) return {};
  return found->second.details.keys;
}

core::NodeId Links::inviter_of(core::NodeId peer) const {
  const auto found = up_.find(peer);
  return found == up_.end() ? core::NodeId{} : found->second.details.inviter;
}

}
