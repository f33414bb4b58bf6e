#include "reports/satellites/fleet.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>
#include <vector>

#include "api/json.h"
#include "api/satellites.h"

namespace starling::reports {
namespace {

using policy::SatelliteState;

// These enums have the same order.
static_assert(std::to_underlying(SatelliteState::removed) ==
              std::to_underlying(api::Presence::removed));

// Visits the satellites in the order of their names, including those that were removed.
void visit_satellites(const SatelliteView& view, const auto& visit) {
  for (const auto* const host : view.directory.owners()) {
    if (!view.scope.empty() && view.directory.scope_of(*host) != view.scope) continue;
    visit(*host, view.presence.whereabouts(*host, view.now.instant));
  }
}

// Findings are public, so this does not name the invitation.
api::Finding ignored_invitation_finding(const policy::HostDocument& host,
                                        const policy::InvitationDocument& invitation) {
  const bool fits_name = invitation.name.empty() || invitation.name == host.name;
  const auto remedy =
      fits_name ? fmt::format("starling satellites move {} {}", host.name, invitation.scope)
                : fmt::format(
                      "starling satellites remove {}, then starling join there with a new "
                      "invitation",
                      host.name);
  return {"satellites", api::Level::warning,
          fmt::format("the satellite {} has an invitation for another name or scope, which has no "
                      "effect while it is admitted",
                      host.name),
          remedy + "; or, to keep it as it is, revoke that invitation"};
}

}

SatelliteMetrics count_satellites(const SatelliteView& view, const core::BySpace& max_ttl_seconds) {
  SatelliteMetrics metrics;
  visit_satellites(view, [&](const auto& host, const auto& where) {
    metrics.in_sync += where.report.state == SatelliteState::in_sync;
    metrics.behind += where.report.state == SatelliteState::behind;
    metrics.away += where.report.state == SatelliteState::away;
    metrics.removed += where.report.state == SatelliteState::removed;
    if (const auto upload = view.directory.last_upload_of(host)) {
      const auto age_ms = std::max<std::int64_t>(view.now.wall.ms - upload->time.signed_ms(), 0);
      const core::Duration age = std::chrono::milliseconds{age_ms};
      metrics.last_upload_ago = std::min(metrics.last_upload_ago.value_or(age), age);
    }
    const auto* const ignored = view.directory.ignored_invitation_of(host);
    if (ignored != nullptr && !metrics.problem)
      metrics.problem = ignored_invitation_finding(host, *ignored);
    if (!view.directory.is_contested(host) || ++metrics.contested > 1) return;
    metrics.problem = {"satellites", api::Level::warning,
                       "two hosts have claimed the satellite name " + host.name +
                           " at the same time, and the later one is refused",
                       "starling satellites remove " + host.name +
                           ", then invite each host again with its own --name"};
  });
  // A removed thief can call, too, which must not hide a contested name.
  const auto callers = view.presence.forgotten_callers(view.now.instant);
  if (callers > 0 && metrics.contested == 0) {
    metrics.problem = {"satellites", api::Level::warning,
                       fmt::format("satellites that may have been forgotten have called in the "
                                   "last two hours, and get no updates: {}",
                                   callers),
                       "run starling join on each of them, with --keep-data if it uploads; "
                       "starling doctor fails there"};
  }
  for (const auto& [name, scope] : view.directory.scopes()) {
    if (max_ttl_seconds[scope.database] == 0) continue;
    metrics.problem = {"satellites", api::Level::failure,
                       fmt::format("database {} has a maximum TTL, although the scope {} uses it",
                                   scope.database, name),
                       fmt::format("starling kv max-ttl none --db {}", scope.database)};
  }
  return metrics;
}

std::string states_text(const SatelliteMetrics& metrics) {
  return fmt::format("{} in sync, {} behind, {} away", metrics.in_sync, metrics.behind,
                     metrics.away);
}

api::Finding satellites_finding(const SatelliteMetrics& metrics) {
  if (metrics.problem) return *metrics.problem;
  if (metrics.away == 0 || metrics.in_sync + metrics.behind > 0)
    return {"satellites", api::Level::ok, states_text(metrics)};
  // A member cannot tell a blocked port from shops that are closed, so this is never a failure.
  return {"satellites", api::Level::warning, "no satellite is connected: " + states_text(metrics),
          "nothing, if they are switched off; starling satellites list shows their last contact"};
}

std::string scopes_json(const policy::SatelliteDirectory& directory) {
  std::map<std::string, std::uint64_t> satellites;
  for (const auto* const host : directory.owners())
    satellites[directory.scope_of(*host)] += !directory.is_removed(*host);
  api::ScopeList list;
  for (const auto& [name, scope] : directory.scopes()) {
    api::ListedScope row{.name = name,
                         .db = scope.database,
                         .keep_ms = scope.keep_ms,
                         .bytes_per_day = scope.bytes_per_day,
                         .upstreams = scope.addresses,
                         .satellites = satellites[name]};
    for (const auto& prefix : scope.read) row.read.push_back({.prefix = prefix});
    for (const auto& stream : scope.send) row.send.push_back({.prefix = stream});
    for (const auto& prefix : scope.write) row.write.push_back({.prefix = prefix});
    for (unsigned database = 0; database < core::databases; ++database) {
      if (scope.local_databases[database]) row.local_dbs.push_back(database);
    }
    if (scope.forget_after_ms != 0) row.forget_after_ms = scope.forget_after_ms;
    list.scopes.push_back(std::move(row));
  }
  return api::to_line(list);
}

std::string satellite_invitations_json(const policy::SatelliteDirectory& directory,
                                       const policy::SatelliteDirectory::Circumstances& around) {
  std::map<std::uint64_t, std::uint64_t> hosts;
  for (const auto& [key, host] : directory.hosts()) ++hosts[host.invitation];
  api::SatelliteInvitationList list;
  for (const auto& [id, invitation] : directory.invitations()) {
    if (directory.refusal_of(invitation, around) != satellite::Refusal::none) continue;
    api::ListedSatelliteInvitation row{
        .id = id, .scope = invitation.scope, .hosts = hosts[invitation.id]};
    if (!invitation.name.empty()) row.name = invitation.name;
    if (invitation.until_ms != 0) row.expires_ms = invitation.until_ms;
    list.invitations.push_back(std::move(row));
  }
  std::ranges::stable_sort(list.invitations, {}, &api::ListedSatelliteInvitation::name);
  return api::to_line(list);
}

std::string satellites_json(const SatelliteView& view) {
  const auto now_ms = static_cast<std::uint64_t>(view.now.wall.ms);
  api::SatelliteList list;
  visit_satellites(view, [&](const auto& host, const auto& where) {
    const auto& [member, state, release, contact_ms] = where.report;
    api::ListedSatellite row{.name = host.name,
                             .scope = view.directory.scope_of(host),
                             .state = static_cast<api::Presence>(state),
                             .invitation = core::to_hex(host.invitation),
                             .contested = view.directory.is_contested(host)};
    if (!where.member.empty()) row.member = where.member;
    if (!release.empty()) row.release = release;
    if (contact_ms != 0) row.last_contact_ms = now_ms - std::min(now_ms, contact_ms);
    const auto scope = view.directory.find_scope(row.scope);
    row.uploads = scope && (*scope)->has_uploads();
    if (const auto upload = view.directory.last_upload_of(host)) {
      row.last_upload_ms = now_ms - std::min(now_ms, upload->time.ms());
      row.backlog_entries = upload->left.entries;
      row.backlog_keys = upload->left.keys;
    }
    list.satellites.push_back(std::move(row));
  });
  return api::to_line(list);
}

std::string progress_json(const SatelliteView& view, satellite::LogPosition position) {
  api::SatelliteProgress progress{.position = position};
  std::map<std::string, std::vector<std::string>> elsewhere;
  visit_satellites(view, [&](const auto& host, const auto& where) {
    if (where.report.state == SatelliteState::removed) return;
    if (where.holds_up_to >= position) {
      ++progress.complete;
    } else if (where.is_expected) {
      progress.behind.push_back(host.name);
    } else if (where.report.is_linked()) {
      elsewhere[where.member].push_back(host.name);
    } else {
      progress.away.push_back(host.name);
    }
  });
  for (auto& [member, names] : elsewhere) progress.elsewhere.push_back({member, std::move(names)});
  return api::to_line(progress);
}

}
