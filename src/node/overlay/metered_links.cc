#include "node/overlay/metered_links.h"

#include <algorithm>
#include <utility>

#include "node/limits.h"

namespace starling::node {

void MeteredLinks::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
      links_[peer] = {};
      [[fallthrough]];
    case LinkChange::resumed:
      return classify(shared_.links.details_of(peer));
    case LinkChange::ended:
      links_.erase(peer);
      return;
    case LinkChange::drained:
      if (const auto link = links_.find(peer); link != links_.end())
        shared_.send_frame(peer, MeteringUpdate{link->second.ours});
      return;
    case LinkChange::paused:
    case LinkChange::moved:
      return;
  }
}

void MeteredLinks::classify(const LinkUp& event) {
  auto& link = links_[event.peer];
  link.path = event.path;
  link.is_translated = !event.met_at.empty() && event.met_at != event.address;
  if (!decide(event.peer, link)) shared_.out.immediately(SetMetered{event.peer, false});
}

void MeteredLinks::on_measured(const LinkMeasured& event) {
  const auto link = links_.find(event.peer);
  if (link == links_.end()) return;
  link->second.path = event.path;
  decide(event.peer, link->second);
}

void MeteredLinks::on_update(core::NodeId peer, MeteringUpdate update) {
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  link->second.theirs = update.metering;
  decide(peer, link->second);
}

void MeteredLinks::poll() {
  for (auto& [peer, link] : links_) {
    if (link.is_translated) decide(peer, link);
  }
}

Metering MeteredLinks::opinion_on(core::NodeId peer, const Link& link) const {
  if (shared_.options.metering) return *shared_.options.metering;
  const auto* const member = members_.members().find(peer);
  const bool is_spoke_behind_nat = link.is_translated && member != nullptr &&
                                   member->role == membership::Role::spoke &&
                                   members_.self().role == membership::Role::hub;
  const bool is_far = link.path.least_round_trip >= limits::metered_round_trip;
  return is_far || link.path.is_tunnel || is_spoke_behind_nat ? Metering::wan : Metering::lan;
}

bool MeteredLinks::decide(core::NodeId peer, Link& link) {
  if (!shared_.links.is_up(peer)) return false;
  shared_.links.set_least_round_trip(peer, link.path.least_round_trip);
  const auto ours = opinion_on(peer, link);
  if (std::exchange(link.ours, ours) != ours) shared_.send_frame(peer, MeteringUpdate{ours});
  const auto agreed = std::max(ours, link.theirs);
  const bool is_metered = agreed == Metering::wan || agreed == Metering::always;
  if (is_metered == shared_.links.is_metered(peer)) return false;
  shared_.links.set_metered(peer, is_metered);
  shared_.out.immediately(SetMetered{peer, is_metered});
  return true;
}

}
