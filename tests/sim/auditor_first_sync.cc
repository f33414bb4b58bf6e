// Checks the first sync. A host that has joined with an empty disk serves clients only when it
// holds what one ready host held: at the join, or when that host became ready itself. Afterwards
// it never loads again. what_differs() checks that every first sync ends.

#include <algorithm>
#include <format>
#include <ranges>
#include <utility>

#include "sim/auditor.h"

namespace starling::sim {

void Auditor::begin_first_sync(std::size_t host) {
  auto& sync = first_syncs_[host] = {cluster_.at(host).id()};
  for (std::size_t other = 0; other < cluster_.hosts().size(); ++other) {
    if (cluster_.at(other).has_lived() && !first_syncs_.contains(other))
      sync.held_by[other] = holdings_.durable_of(cluster_.book_of(other));
  }
}

void Auditor::check_first_sync_at_start(std::size_t host) {
  const auto id = cluster_.at(host).id();
  if (first_syncs_.contains(host) && first_syncs_.at(host).id != id) first_syncs_.erase(host);
  if (!cluster_.at(host).node().is_loading()) return;
  // A disk may have been put back to an image from the time of its first sync.
  const bool has_images = std::ranges::any_of(plan_.faults, [](const Fault& fault) {
    return fault.kind == FaultKind::put_back || fault.kind == FaultKind::clone;
  });
  if (!first_syncs_.contains(host) && have_synced_.contains(id) && !has_images)
    logbook_.add({{Invariant::host_loads_only_once, std::format("host {} loads again", host)}});
  begin_first_sync(host);
}

void Auditor::check_end_of_first_sync(std::size_t host) {
  if (!first_syncs_.contains(host) || cluster_.at(host).node().is_loading()) return;
  const auto sync = std::move(first_syncs_.extract(host).mapped());
  have_synced_.insert(sync.id);
  // Only a read finds a corrupt record, and this host has refused reads until now.
  if (std::ranges::contains(std::views::keys(incidents_.rotten), host)) read_rotten();
  for (auto& other : std::views::values(first_syncs_))
    other.held_by[host] = holdings_.durable_of(cluster_.book_of(host));
  if (sync.is_adopted) return;
  auto detail = std::format("host {} serves clients", host);
  for (const auto& [member, held] : sync.held_by) {
    const auto key =
        holdings_.first_missing(cluster_.book_of(host), held, cluster_.book_of(member));
    if (!key) return;
    detail += std::format(", without {} of host {}", text_of_key(*key), member);
  }
  // It may have caught up with a stolen copy of a member.
  logbook_.add({{Invariant::ready_host_has_data, detail,
                 excuse_if(cluster_.has_thieves() && !incidents_.copied.empty(),
                           Exemption::confirmed_by_copy)}});
}

void Auditor::on_adopted(std::size_t host) {
  if (first_syncs_.contains(host)) first_syncs_.at(host).is_adopted = true;
}

}
