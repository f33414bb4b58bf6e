#include "reports/monitor_json.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "api/monitor.h"
#include "core/hybrid_clock.h"
#include "reports/findings.h"
#include "reports/json.h"
#include "reports/json_parts.h"
#include "reports/rules_json.h"

namespace starling::reports {
namespace {

using api::SyncVerdict;
using membership::MemberState;
using node::MemberStatus;

std::int64_t ms_since_cut(core::Cut cut, core::WallTime now) {
  return std::max<std::int64_t>(now.ms - static_cast<std::int64_t>(cut.second) * 1000, 0);
}

SyncVerdict verdict_of(const MemberStatus& member) {
  if (member.is_equal()) return SyncVerdict::equal;
  return member.state == MemberState::alive && member.differs ? SyncVerdict::differs
                                                              : SyncVerdict::unknown;
}

// Smaller: needs more attention.
auto urgency(const MemberStatus& member) {
  const auto verdict = verdict_of(member);
  const int rank = member.state == MemberState::dead           ? 0
                   : member.state == MemberState::suspect      ? 1
                   : verdict == SyncVerdict::differs           ? 2
                   : verdict == SyncVerdict::unknown           ? 3
                   : member.is_frozen || member.condition != 0 ? 4
                   : member.is_distant                         ? 6
                                                               : 5;
  return std::tuple{rank, member.equal_at.value_or(core::Cut{}), member.name};
}

// In the words of `starling diff`. `a` and `b` are the names of the two sides.
std::string kind_text(const diff::Entry& entry, const std::string& a, const std::string& b) {
  const std::string type{crdt::name_of(entry.a.type)};
  switch (entry.kind) {
    case diff::Kind::only_a:
      return "only on " + a;
    case diff::Kind::only_b:
      return "only on " + b;
    case diff::Kind::deleted:
      return "deleted on " + (entry.a.exists() ? b : a);
    case diff::Kind::type:
      return fmt::format("{} on {}, {} on {}", type, a, crdt::name_of(entry.b.type), b);
    case diff::Kind::ttl:
      return "TTL differs";
    case diff::Kind::invisible:
      return "invisible to clients";
    case diff::Kind::value:
      break;
  }
  if (entry.elements_differ == 0) return "value differs";
  const auto all = std::max({entry.a.elements, entry.b.elements, entry.elements_differ});
  return type + ", " + std::to_string(entry.elements_differ) + " of " + std::to_string(all) +
         (entry.a.type == crdt::Type::hash     ? " field"
          : entry.a.type == crdt::Type::list   ? " item"
          : entry.a.type == crdt::Type::stream ? " element"
                                               : " member") +
         (all == 1 ? "" : "s");
}

api::MemberDifference member_difference(const Difference& difference, const std::string& a,
                                        const std::string& b, core::Now now) {
  api::MemberDifference report{
      .keys = difference.keys,
      .invisible = difference.invisible,
      .partial = difference.is_partial,
      .compared_ago_ms = ms_of(now.instant - difference.compared_at),
      .cells = {difference.by_position.begin(), difference.by_position.end()}};
  if (!difference.sample.empty())
    report.oldest_ms = ms_since(difference.oldest, core::hlc_of(now.wall));
  for (const auto& entry : difference.sample) {
    const auto& winner = entry.winner == diff::Winner::a ? a : b;
    const auto outcome = entry.winner == diff::Winner::merged ? "will be merged" : winner + " wins";
    report.sample.push_back({.key = reported_key(entry.key),
                             .what = fmt::format("{}; {}", kind_text(entry, a, b), outcome)});
  }
  return report;
}

// `now.wall` is in the time of stamps.
api::MonitoredMember member_row(const MemberStatus& member, const Measurements& from,
                                const Sights& sights, const MemberNames& names, core::Now now) {
  api::MonitoredMember row{.member = member_of(member, from.daemon),
                           .verdict = verdict_of(member),
                           .long_gone = is_long_gone(member, from.node)};
  if (member.inviter) row.member.invited_by = name_in(names, member.inviter);
  if (!member.is_equal() && member.equal_at)
    row.unequal_ms = ms_since_cut(*member.equal_at, now.wall);
  const auto round_trip = from.daemon.round_trips.find(member.id);
  if (round_trip != from.daemon.round_trips.end())
    row.rtt_ms = std::max<std::int64_t>(ms_of(round_trip->second), 1);
  const auto difference = sights.differences.find(member.id);
  if (difference != sights.differences.end())
    row.difference = member_difference(difference->second, from.node.name, member.name, now);
  return row;
}

api::MonitoredMembers monitored_members(const Measurements& from, const Sights& sights,
                                        core::Now now) {
  const auto& all = from.node.members;
  const auto names = names_of(from.node);
  std::vector<const MemberStatus*> others;
  for (const auto& member : all) {
    if (!member.is_self) others.push_back(&member);
  }
  const auto shown = std::min(others.size(), members_shown_max);
  std::ranges::partial_sort(others, others.begin() + static_cast<std::ptrdiff_t>(shown), {},
                            [](const MemberStatus* member) { return urgency(*member); });
  others.resize(shown);
  std::vector<api::MonitoredMember> worst;
  for (const auto* member : others) {
    worst.push_back(
        member_row(*member, from, sights, names, {now.instant, from.node.in_stamps(now.wall)}));
  }
  const auto count = [&](MemberState state) {
    return std::ranges::count(all, state, &MemberStatus::state);
  };
  return {.total = std::ssize(all),
          .alive = count(MemberState::alive),
          .suspect = count(MemberState::suspect),
          .dead = count(MemberState::dead),
          .left = count(MemberState::left),
          .equal = std::ranges::count_if(all, &MemberStatus::is_equal),
          .differ = std::ranges::count(all, SyncVerdict::differs, verdict_of),
          .worst = std::move(worst)};
}

std::optional<api::LargestDifference> largest_difference(const api::MonitoredMembers& members,
                                                         const Sights& sights) {
  if (sights.differences.empty() && members.differ > 0) return std::nullopt;
  api::LargestDifference most{.cells = std::vector<std::uint32_t>(cells)};
  for (const auto& [id, difference] : sights.differences) {
    most.keys = std::max(most.keys, difference.keys);
    for (std::size_t at = 0; at < cells; ++at) {
      most.cells[at] = std::max(most.cells[at], difference.by_position[at]);
    }
  }
  return most;
}

std::vector<api::RecentConflict> recent_conflicts(const Sights& sights, const MemberNames& names) {
  std::vector<api::RecentConflict> rows;
  for (const auto& conflict : sights.conflicts) {
    rows.push_back({.key = reported_key(conflict.key, names),
                    .found_ms = conflict.found.ms(),
                    .lost_origin = name_in(names, conflict.record.head.stamp.origin),
                    .won_origin = name_in(names, conflict.winner.head.stamp.origin)});
    rows.back().key.element.reset();  // The page needs no password.
  }
  return rows;
}

}

std::string monitor_json(const Measurements& from, const Sights& sights, core::Now now,
                         KeyNames names) {
  const auto& node = from.node;
  api::Monitor report{.time_ms = now.wall.ms,
                      .node = {.id = core::to_text(node.id),
                               .name = node.name,
                               .version = from.daemon.version,
                               .uptime_ms = ms_of(node.uptime),
                               .ready = node.is_ready(),
                               .why_not_ready = node.why_not_ready(),
                               .frozen = node.is_frozen,
                               .current = node.is_current,
                               .refuses_writes = node.refuses_writes},
                      .findings = findings_of(from, sights, now),
                      .members = monitored_members(from, sights, now),
                      .horizon_held_by = holder_of(node),
                      .rejoining = node.is_joiner,
                      .refused_peers = refused_peers_of(node),
                      .conflicts = recent_conflicts(sights, names_of(node)),
                      .assurance = assurance_lines(from),
                      .satellite = satellite_of(from)};
  report.difference = largest_difference(report.members, sights);
  if (sights.rules != nullptr) report.rules = rules_summary(*sights.rules, now.instant);
  if (names == KeyNames::hidden) {
    report.conflicts.clear();
    if (report.satellite) report.satellite->hide_prefixes();
    for (auto& member : report.members.worst) {
      if (member.difference) member.difference->sample.clear();
    }
  }
  // The struct names only the metrics that the CLI reads, so the whole catalogue takes their place.
  auto json = api::encode(report);
  json["figures"] = gauges(from);
  json["counters"] = counters(from);
  return dump(json);
}

}
