#include "reports/json.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <string_view>

#include "api/members.h"
#include "api/status.h"
#include "core/hex.h"
#include "membership/member_table.h"
#include "reports/catalogue.h"
#include "reports/findings.h"
#include "reports/json_parts.h"
#include "reports/satellites/own_state.h"

namespace starling::reports {
namespace {

api::MetricValue value_of(const Metric& metric, const Measurements& from) {
  const auto value = metric.read(from);
  if (!value) return {};
  if (metric.unit == Unit::flag) return *value != 0;
  if (metric.unit == Unit::ratio) return *value;
  return std::int64_t{std::llround(metric.unit == Unit::duration ? *value * 1000 : *value)};
}

const char* name_of(Unit unit) {
  switch (unit) {
    case Unit::count:
      return "count";
    case Unit::bytes:
      return "bytes";
    case Unit::ratio:
      return "ratio";
    case Unit::duration:
      return "ms";
    case Unit::time:
      return "unix time";
    case Unit::flag:
      return "flag";
  }
  return "";
}

std::vector<api::MaxTtl> max_ttls_of(const node::Status& status) {
  std::vector<api::MaxTtl> limits;
  for (core::Space database = 0; database < core::databases; ++database) {
    const auto seconds = status.max_ttl_seconds[database];
    if (seconds == 0) continue;
    limits.push_back({.database = database, .seconds = seconds});
    const auto found = status.max_ttls.find(database);
    if (found == status.max_ttls.end() || found->second.awaited.empty()) continue;
    const auto& [schedule, awaited] = found->second;
    limits.back().next_seconds = schedule.firm().value_or(stability::TtlLimit{}).seconds;
    auto& waits_for = limits.back().waits_for.emplace();
    const auto names = names_of(status);
    for (const auto id : awaited) waits_for.push_back(name_in(names, id));
  }
  return limits;
}

// The reason why the member's data is not known to equal ours; empty: it is equal.
std::string why_unequal(const node::MemberStatus& member) {
  if (member.state != membership::MemberState::alive) return membership::name_of(member.state);
  if (member.differs) return "differs";
  if (!member.equal_at) return "not compared yet";
  return member.is_outdated ? "not compared" : "";
}

bool is_mirror_in_sync(const node::Status& status) {
  return status.satellite && status.satellite->state == satellite::MirrorStatus::State::in_sync;
}

api::SurveyAnswer survey_answer_of(const node::MemberMetrics& metrics) {
  api::SurveyAnswer answer{
      .keys = metrics.keys,
      .tombstones = metrics.tombstones,
      .conflicts_last_hour = metrics.conflicts_last_hour,
      .disk_used_percent = metrics.disk_used_percent,
      .uptime_ms = std::uint64_t{metrics.uptime_seconds} * 1000,
      .pairs = api::SurveyedPair{.other_site = metrics.pairing == node::Pairing::other_site,
                                 .times_alone = metrics.times_alone,
                                 .alone_ms = std::uint64_t{metrics.alone_seconds} * 1000,
                                 .answered_alone = metrics.answered_alone}};
  if (metrics.lag_p99_ms != 0) answer.record_lag_p99_ms = metrics.lag_p99_ms;
  if (metrics.has_writes) answer.pairs->coherence = metrics.coherence_per_million / 1e6;
  return answer;
}

}

api::Member member_of(const node::MemberStatus& member) {
  api::Member row{.id = core::to_text(member.id),
                  .name = member.name,
                  .address = member.address,
                  .state = api::Code<api::MemberState>{membership::name_of(member.state)},
                  .self = member.is_self,
                  .in_roster = member.is_in_roster,
                  .counts_for_majority = member.counts_for_majority,
                  .site = member.site,
                  .linked = member.is_linked,
                  .distant = member.is_distant,
                  .udp_blocked = member.is_udp_blocked,
                  .tcp_blocked = member.is_tcp_blocked,
                  .key_exchange = member.protection.key_exchange,
                  .signature = member.protection.signature,
                  .key = core::to_hex(member.key),
                  .frozen = member.is_frozen,
                  .differs = member.differs,
                  .outdated = member.is_outdated,
                  .sync_problem = std::string{node::text_of(member.sync_problem)},
                  .role = api::Code<api::MemberRole>{membership::name_of(member.role)},
                  .heard_ago_ms = member.heard_ago.transform(ms_of),
                  .offset_ms = member.offset_ms};
  for (const auto& [flag, problem] : problem_codes) {
    if ((member.condition & flag) != 0) row.problems.emplace_back(problem);
  }
  if (member.inviter) row.invited_by = core::to_text(member.inviter);
  if (member.equal_at) row.equal_at = member.equal_at->second;
  if (member.clock_gap) row.clock_apart_ms = member.clock_gap->ms;
  if (!member.version.release.empty()) row.release = member.version.release;
  if (member.version.protocol != 0) row.protocol = member.version.protocol;
  return row;
}

api::Member member_of(const node::MemberStatus& member, const Daemon& daemon) {
  auto row = member_of(member);
  const auto found = daemon.link_costs.find(member.id);
  if (found == daemon.link_costs.end()) return row;
  const auto& cost = found->second;
  row.metered = cost.is_metered;
  row.traffic = api::LinkTraffic{.bytes_in = cost.traffic.in,
                                 .bytes_out = cost.traffic.out,
                                 .monthly_bytes = cost.monthly_bytes,
                                 .observed_ms = ms_of(cost.observed)};
  return row;
}

std::vector<api::RefusedPeer> refused_peers_of(const node::Status& status) {
  std::vector<api::RefusedPeer> peers;
  for (const auto& peer : status.refused_peers) {
    const bool has_forgotten_us = peer.is_by_peer && peer.code == node::LinkRefusal::forgotten;
    peers.push_back(
        {.name = peer.name,
         .address = peer.address,
         .reason = peer.reason + node::retry_text(peer.retry_in),
         .heard_ago_ms = ms_of(peer.heard_ago),
         .reason_code = has_forgotten_us ? api::Reason::node_forgotten : api::Reason::other});
  }
  return peers;
}

std::optional<api::HorizonHolder> holder_of(const node::Status& status) {
  const auto& held = status.held_by;
  if (!held) return std::nullopt;
  return api::HorizonHolder{.id = core::to_text(held->id),
                            .name = held->name,
                            .acknowledged = held->acknowledged.second,
                            .held_ms = ms_of(held->held_for),
                            .advice = advice_about_holder(status)};
}

std::optional<api::SatelliteStatus> satellite_of(const Measurements& from) {
  if (!from.is_satellite()) return std::nullopt;
  return satellite_status(from.node, *from.daemon.upstream);
}

Json gauges(const Measurements& from) {
  Json json = Json::object();
  for (const auto& metric : catalogue()) {
    if (!metric.is_counter && metric.applies_to(from))
      json[metric.path()] = api::encode(value_of(metric, from));
  }
  return json;
}

Json counters(const Measurements& from) {
  Json json = Json::object();
  for (const auto& metric : catalogue()) {
    if (metric.is_counter && metric.applies_to(from))
      json[metric.name] = api::encode(value_of(metric, from));
  }
  return json;
}

std::string status_json(const Measurements& from, bool is_public) {
  const auto& status = from.node;
  api::NodeState state{.id = core::to_text(status.id),
                       .name = status.name,
                       .why_not_ready = status.why_not_ready(),
                       .refuses_writes = status.refuses_writes,
                       .hlc = text_of(status.hlc),
                       .roster_hash = core::to_hex(status.roster_hash),
                       .version = std::string{from.daemon.version},
                       .horizon = text_of(status.horizon),
                       .horizon_held_by = holder_of(status),
                       .completeness = text_of(status.completeness),
                       .acknowledged = status.acknowledged.second,
                       .max_ttl = max_ttls_of(status),
                       .refused_peers = refused_peers_of(status),
                       .satellite = satellite_of(from)};
  if (state.satellite && is_public) state.satellite->hide_prefixes();
  if (status.root) {
    const auto& digest = status.root->digest;
    state.root = {.count = status.root->count,
                  .digest = core::to_hex(digest.high) + core::to_hex(digest.low)};
  }
  if (const auto& sync = status.first_sync) {
    const auto* const blocker = status.first_sync_blocker();
    const bool rejects = blocker != nullptr && !blocker->is_frozen &&
                         blocker->sync_problem == node::SyncProblem::refused;
    state.first_sync = api::FirstSync{
        .records = sync->records,
        .expected = sync->expected,
        .progress = status.first_sync_text(),
        .progress_code = rejects ? api::Reason::records_rejected : api::Reason::other};
  }
  if (status.former_origin) state.former_id = core::to_text(status.former_origin);
  if (status.stall) state.stalled = status.stall_text();
  if (const auto text = clock_problem_text(status); !text.empty()) state.clock_problem = text;
  if (status.is_removed()) state.removed = true;
  if (!status.returnable.empty()) state.absent.emplace();
  for (const auto& host : status.returnable)
    state.absent->push_back({.id = core::to_text(host.id), .name = host.name});
  if (from.daemon.is_restored) state.restored = api::RestoredNode{.advice = restored_advice};

  auto json = api::encode(state);
  json.update(gauges(from));
  json["counters"] = counters(from);
  return dump(json);
}

std::string metrics_json(const Measurements& from) {
  api::MetricList list;
  std::string help;
  for (const auto& metric : catalogue()) {
    if (!metric.help.empty()) help = metric.help;
    list.figures.push_back({.name = metric.path(),
                            .value = value_of(metric, from),
                            .unit = name_of(metric.unit),
                            .metric = metric.family_name(),
                            .label = std::string{metric.label},
                            .help = help});
  }
  return api::to_line(list);
}

std::string members_json(const Measurements& from) {
  const auto& status = from.node;
  api::Members report{.cut = status.cut.second,
                      .clock_lead_ms = status.clock_lead_ms,
                      .in_first_sync = status.first_sync.has_value(),
                      .refused_peers = refused_peers_of(status)};
  for (const auto& member : status.members)
    report.members.push_back(member_of(member, from.daemon));
  return api::to_line(report);
}

std::string check_json(const node::Status& status) {
  api::SyncCheck check{.cut = status.cut.second, .frozen = status.is_frozen};
  if (status.satellite) {
    check.others = 1;
    if (!is_mirror_in_sync(status))
      check.unequal.push_back({.name = "upstream", .why = "not in sync"});
  }
  for (const auto& member : status.members) {
    if (member.is_self) continue;
    ++check.others;
    if (const auto why = why_unequal(member); !why.empty()) {
      check.unequal.push_back({.name = member.name, .id = core::to_text(member.id), .why = why});
    } else if (!check.equal_at || member.equal_at->second < *check.equal_at) {
      check.equal_at = member.equal_at->second;
    }
  }
  check.equal = check.unequal.empty() && status.root && !status.first_sync && !status.is_removed();
  return api::to_line(check);
}

std::string health_json(const node::Status& status, bool is_alive, bool is_draining) {
  const auto check = [](std::string_view name, bool is_ok, std::string_view reason) {
    return Json{{"check", name}, {"ok", is_ok}, {"reason", is_ok ? "" : reason}};
  };
  const auto caught_up = std::ranges::count_if(status.members, &node::MemberStatus::is_equal);
  Json checks = {
      check("store", is_alive, "the store is not responding"),
      check("index", status.is_ready(), status.why_not_ready()),
      check("writes", status.refuses_writes.empty(), status.refuses_writes),
      check("repair", !status.is_frozen && !status.is_disk_low,
            status.is_frozen ? "frozen" : "the disk is nearly full"),
      check("current", status.is_current,
            "behind: this node will not send old records to peers until it has caught up"),
      check("rescue", status.rescued_records == 0,
            "records need your decision: see starling conflicts rescue list"),
      check("running", !is_draining, "draining")};
  if (status.satellite) {
    checks.push_back(
        check("upstream", is_mirror_in_sync(status), "not in sync: see starling doctor"));
  }
  return dump({{"type", "health"},
               {"ready", status.is_ready() && !is_draining},
               {"checks", checks},
               {"frozen", status.is_frozen},
               {"current", status.is_current},
               {"rescued_records", status.rescued_records},
               {"caught_up_with", caught_up},
               {"others", std::ranges::count(status.members, false, &node::MemberStatus::is_self)},
               {"cut", status.cut.second}});
}

MemberNames names_of(const node::Status& status) {
  MemberNames names;
  for (const auto& member : status.members) {
    if (!member.name.empty()) names.emplace(member.id, member.name);
  }
  return names;
}

std::string verified_json(const node::Verified& verified, std::uint64_t cursor) {
  return api::to_line(api::Verified{.leaves = verified.leaves,
                                    .leaves_wrong = verified.leaves_wrong,
                                    .records = verified.records,
                                    .bytes = verified.bytes,
                                    .corrupt = verified.corrupt,
                                    .cursor = std::to_string(cursor),
                                    .counts = verified.counts,
                                    .counts_wrong = verified.counts_wrong});
}

std::string survey_json(const node::MetricsReport& report, const MemberNames& names) {
  api::Survey survey;
  auto& members = survey.members;
  for (const auto id : report.members)
    members.push_back({.name = name_in(names, id), .id = core::to_text(id)});
  for (const auto& metrics : report.answers) {
    if (metrics.roster_index >= members.size()) continue;
    auto& member = members[metrics.roster_index];
    member.answered = true;
    member.answer = survey_answer_of(metrics);
    if (metrics.pairing != node::Pairing::none && metrics.partner_index < members.size())
      member.answer.pairs->partner = members[metrics.partner_index].name;
  }
  return api::to_line(survey);
}

std::string adopted_json(const node::Adopted& adopted) {
  return api::to_line(api::Adopted{.adopted = adopted.was_behind});
}

}
