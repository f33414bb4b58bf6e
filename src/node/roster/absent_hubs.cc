#include "node/roster/absent_hubs.h"

#include "node/limits.h"

namespace starling::node {

void AbsentHubs::add(core::NodeId id, const membership::Address& address) {
  if (!membership::has_host(address)) return;
  // The last id at an address is the one that may still return from there.
  std::erase_if(hubs_, [&](const Hub& hub) { return hub.first == id || hub.second == address; });
  hubs_.emplace_back(id, address);
  if (hubs_.size() > limits::absent_hubs_max) hubs_.erase(hubs_.begin());
}

void AbsentHubs::on_roster(const membership::Roster& roster) {
  std::erase_if(hubs_, [&](const Hub& hub) {
    // A commit that began before the removal still lists it.
    return !roster.contains(hub.first) && roster.return_key(hub.first).empty();
  });
}

void AbsentHubs::set_dialling(bool is_dialling) {
  std::set<membership::Address> wanted;
  if (is_dialling) {
    for (const auto& hub : hubs_) wanted.insert(hub.second);
  }
  for (const auto& address : dialled_) {
    if (!wanted.contains(address)) links_.stop_looking(address);
  }
  for (const auto& address : wanted) {
    if (!dialled_.contains(address)) links_.look_at(address);
  }
  dialled_ = std::move(wanted);
}

}
