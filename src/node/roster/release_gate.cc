#include "node/roster/release_gate.h"

#include <string_view>

#include "core/little_endian.h"

namespace starling::node {

std::string_view ReleaseGate::release_of(core::NodeId member) const {
  if (member == shared_.options.id) return shared_.options.release;
  const auto* const known = members_.members().find(member);
  return known != nullptr ? known->release : std::string_view{};
}

bool ReleaseGate::may_be_old(core::NodeId member) const {
  const auto release = release_of(member);
  return joining_.roster().contains(member) &&
         (release.empty() || release.starts_with("0.1.") || release.starts_with("0.2."));
}

core::NodeId ReleaseGate::first_old_member() const {
  for (const auto& [id, contact] : joining_.roster().contacts()) {
    if (may_be_old(id)) return id;
  }
  return {};
}

std::string ReleaseGate::obstacle() const {
  if (is_open_) return {};
  const std::string need = "lists and streams need release 0.3 on all members, and ";
  if (is_joining()) return need + "this node has not reached its cluster yet: see starling status";
  const auto member = first_old_member();
  if (!member) return {};
  const auto& name = joining_.roster().find(member)->name;
  const std::string release{release_of(member)};
  if (!release.empty()) return need + name + " runs " + release + ": upgrade it";
  return need + "the release of " + name +
         " is not known: start it, or if it is gone for good, type starling forget " + name;
}

std::string ReleaseGate::try_open() {
  auto why = obstacle();
  if (why.empty()) open();
  return why;
}

void ReleaseGate::on_link_up(const LinkUp& link) {
  if (link.version.needs_lists) open();
}

void ReleaseGate::on_heartbeat(const gossip::Heartbeat& heartbeat) {
  if (is_open_ || joining_.roster().size() == 1 || is_joining() || may_be_old(awaited_)) return;
  if (heartbeat.roster_hash != joining_.roster().hash() || joining_.is_growing()) return;
  awaited_ = first_old_member();
  if (!awaited_) open();
}

void ReleaseGate::open() {
  if (is_open_ || shared_.replica.storage.is_renewing()) return;
  is_open_ = true;
  shared_.replica.storage.records.write_meta(ports::Meta::lists, core::little_endian(1));
}

}
