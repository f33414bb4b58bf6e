#include "reports/satellites/fleet.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "api/json.h"
#include "api/satellites.h"

namespace starling::reports {
namespace {

using policy::SatelliteState;

// These enums have the same order.
static_assert(std::to_underlying(SatelliteState::removed) ==
              std::to_underlying(api::Presence::removed));
static_assert(std::to_underlying(policy::InvitationState::revoked) ==
              std::to_underlying(api::SatelliteInvitationState::revoked));

// Visits the satellites in the order of their names, including those that were removed.
void visit_satellites(const SatelliteView& view, std::string_view scope, const auto& visit) {
  for (const auto& [name, entry] : view.directory.entries()) {
    const auto* const host = entry.last_owner();
    if (host == nullptr || (!scope.empty() && entry.scope_of(*host) != scope)) continue;
    visit(entry, *host, view.presence.whereabouts(entry, view.now.instant));
  }
}

}

SatelliteMetrics count_satellites(const SatelliteView& view) {
  SatelliteMetrics metrics;
  visit_satellites(view, "", [&](const auto& entry, const auto& host, const auto& where) {
    metrics.in_sync += where.report.state == SatelliteState::in_sync;
    metrics.behind += where.report.state == SatelliteState::behind;
    metrics.away += where.report.state == SatelliteState::away;
    metrics.removed += where.report.state == SatelliteState::removed;
    if (view.directory.is_contested(entry)) metrics.contested.push_back(host.name);
  });
  return metrics;
}

std::string states_text(const SatelliteMetrics& metrics) {
  return fmt::format("{} in sync, {} behind, {} away", metrics.in_sync, metrics.behind,
                     metrics.away);
}

// Satellites are often switched off, and no member waits for them. So that is not a problem here.
api::Finding satellites_finding(const SatelliteMetrics& metrics) {
  if (metrics.contested.empty()) return {"satellites", api::Level::ok, states_text(metrics), ""};
  const auto& name = metrics.contested.front();
  auto text = fmt::format(
      "two hosts have claimed the satellite name {} at the same time, and the later one is refused",
      name);
  if (metrics.contested.size() > 1)
    text += fmt::format("; {} names are affected", metrics.contested.size());
  return {"satellites", api::Level::warning, std::move(text),
          fmt::format("starling satellites remove {}, then invite each host again with its own "
                      "--name",
                      name)};
}

std::string scopes_json(const SatelliteView& view) {
  std::map<std::string_view, std::uint64_t> satellites;
  for (const auto& [name, entry] : view.directory.entries()) {
    if (const auto* const host = entry.owner()) ++satellites[entry.scope_of(*host)];
  }
  api::ScopeList list;
  for (const auto& [name, scope] : view.directory.scopes()) {
    api::ListedScope row{.name = name,
                         .db = scope.database,
                         .upstreams = scope.addresses,
                         .satellites = satellites[name]};
    for (const auto& prefix : scope.read) row.read.push_back({.prefix = prefix});
    for (unsigned database = 0; database < core::databases; ++database) {
      if (scope.local_databases[database]) row.local_dbs.push_back(database);
    }
    list.scopes.push_back(std::move(row));
  }
  return api::to_line(list);
}

std::string satellite_invitations_json(const SatelliteView& view, const policy::ClusterEra& era) {
  std::map<std::uint64_t, std::uint64_t> hosts;
  for (const auto& [name, entry] : view.directory.entries()) {
    for (const auto& [key, host] : entry.hosts) ++hosts[host.invitation];
  }
  const auto now_ms = static_cast<std::uint64_t>(view.now.wall.ms);
  api::SatelliteInvitationList list;
  for (const auto& [id, invitation] : view.directory.invitations()) {
    const auto state = view.directory.state_of(invitation, era, now_ms);
    api::ListedSatelliteInvitation row{.id = core::to_hex(id),
                                       .state = static_cast<api::SatelliteInvitationState>(state),
                                       .scope = invitation.scope,
                                       .hosts = hosts[id]};
    if (!invitation.name.empty()) row.name = invitation.name;
    if (invitation.until_ms != 0) row.expires_ms = invitation.until_ms;
    list.invitations.push_back(std::move(row));
  }
  std::ranges::stable_sort(list.invitations, {}, &api::ListedSatelliteInvitation::name);
  return api::to_line(list);
}

std::string satellites_json(const SatelliteView& view, std::string_view scope) {
  const auto now_ms = static_cast<std::uint64_t>(view.now.wall.ms);
  api::SatelliteList list;
  visit_satellites(view, scope, [&](const auto& entry, const auto& host, const auto& where) {
    const auto& [state, release, contact_ms] = where.report;
    api::ListedSatellite row{.name = host.name,
                             .scope = entry.scope_of(host),
                             .state = static_cast<api::Presence>(state),
                             .contested = view.directory.is_contested(entry)};
    if (where.member) row.member = view.members.at(where.member);
    if (!release.empty()) row.release = release;
    if (contact_ms != 0) row.last_contact_ms = now_ms - std::min(now_ms, contact_ms);
    list.satellites.push_back(std::move(row));
  });
  return api::to_line(list);
}

std::string progress_json(const SatelliteView& view, std::string_view scope,
                          const std::map<std::string, satellite::LogPosition>& linked,
                          satellite::LogPosition position) {
  api::SatelliteProgress progress{.position = position};
  std::map<core::NodeId, std::vector<std::string>> elsewhere;
  visit_satellites(view, scope, [&](const auto&, const auto& host, const auto& where) {
    if (where.report.state == SatelliteState::removed) return;
    const auto link = linked.find(host.name);
    if (link != linked.end() && link->second >= position) {
      ++progress.complete;
    } else if (link != linked.end() || where.is_expected) {
      progress.behind.push_back(host.name);
    } else if (where.member) {
      elsewhere[where.member].push_back(host.name);
    } else {
      progress.away.push_back(host.name);
    }
  });
  for (auto& [member, names] : elsewhere)
    progress.elsewhere.push_back({view.members.at(member), std::move(names)});
  return api::to_line(progress);
}

}
