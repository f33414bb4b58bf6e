#include "reports/json.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <optional>
#include <string_view>

#include "core/hex.h"
#include "membership/member_table.h"
#include "reports/catalogue.h"
#include "reports/findings.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

Json value_of(const Metric& metric, const Measurements& from) {
  const auto value = metric.read(from);
  if (!value) return {};
  if (metric.unit == Unit::flag) return *value != 0;
  if (metric.unit == Unit::ratio) return *value;
  return std::llround(metric.unit == Unit::duration ? *value * 1000 : *value);
}

std::string_view name_of(Unit unit) {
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

// The horizon, and what it says about this node, but for the numbers.
void put_stability(Json& json, const node::Status& status) {
  json["horizon"] = text_of(status.horizon);
  json["horizon_held_by"] = holder_json(status);
  json["completeness"] = text_of(status.completeness);
  json["acknowledged"] = status.acknowledged.second;
  json["former_id"] = {};
  if (status.former_origin != core::NodeId{}) {
    json["former_id"] = core::to_text(status.former_origin);
  }
  json["max_ttl"] = Json::array();
  for (core::Space database = 0; database < core::databases; ++database) {
    const auto seconds = status.max_ttl_seconds[database];
    if (seconds == 0) continue;
    json["max_ttl"].push_back({{"database", database}, {"seconds", seconds}});
    const auto found = status.max_ttls.find(database);
    if (found == status.max_ttls.end() || found->second.awaited.empty()) continue;
    const auto& [schedule, awaited] = found->second;
    auto& limit = json["max_ttl"].back();
    limit["next_seconds"] = schedule.firm().value_or(stability::TtlLimit{}).seconds;
    std::map<core::NodeId, std::string> names;
    for (const auto& member : status.members) names[member.id] = member.name;
    for (const auto id : awaited) {
      limit["waits_for"].push_back(names[id].empty() ? core::to_text(id) : names[id]);
    }
  }
}

// The reason why the member's data is not known to equal ours; empty: it is equal.
std::string_view why_unequal(const node::MemberStatus& member) {
  if (member.state != membership::MemberState::alive) return membership::name_of(member.state);
  if (member.differs) return "differs";
  if (!member.equal_at) return "not compared yet";
  return member.is_outdated ? "not compared" : "";
}

Json problems_of(const node::MemberStatus& member) {
  auto problems = Json::array();
  for (const auto& [flag, words] : problem_names) {
    if ((member.condition & flag) != 0) problems.push_back(words);
  }
  return problems;
}

}

Json member_json(const node::MemberStatus& member) {
  Json json{{"id", core::to_text(member.id)},
            {"name", member.name},
            {"address", member.address},
            {"state", membership::name_of(member.state)},
            {"self", member.is_self},
            {"in_roster", member.is_in_roster},
            {"counts_for_majority", member.counts_for_majority},
            {"site", member.site},
            {"linked", member.is_linked},
            {"distant", member.is_distant},
            {"problems", problems_of(member)},
            {"udp_blocked", member.is_udp_blocked},
            {"tcp_blocked", member.is_tcp_blocked},
            {"key_exchange", member.protection.key_exchange},
            {"signature", member.protection.signature},
            {"key", core::to_hex(member.key)},
            {"frozen", member.is_frozen},
            {"differs", member.differs},
            {"outdated", member.is_outdated},
            {"sync_problem", node::text_of(member.sync_problem)},
            {"role", membership::name_of(member.role)}};
  json["invited_by"] = member.inviter ? Json(core::to_text(member.inviter)) : Json();
  json["heard_ago_ms"] = member.heard_ago ? Json(ms_of(*member.heard_ago)) : Json();
  json["equal_at"] = member.equal_at ? Json(member.equal_at->second) : Json();
  json["offset_ms"] = member.offset_ms ? Json(*member.offset_ms) : Json();
  json["clock_apart_ms"] = member.clock_gap ? Json(member.clock_gap->ms) : Json();
  if (!member.version.release.empty()) json["release"] = member.version.release;
  if (member.version.protocol != 0) json["protocol"] = member.version.protocol;
  return json;
}

void put_link_cost(Json& json, core::NodeId member, const Daemon& daemon) {
  const auto found = daemon.link_costs.find(member);
  if (found == daemon.link_costs.end()) return;
  const auto& cost = found->second;
  json["metered"] = cost.is_metered;
  json["traffic"] = {{"bytes_in", cost.traffic.in},
                     {"bytes_out", cost.traffic.out},
                     {"monthly_bytes", cost.monthly_bytes ? Json(*cost.monthly_bytes) : Json()},
                     {"observed_ms", ms_of(cost.observed)}};
}

Json refused_peers_json(const node::Status& status) {
  Json peers = Json::array();
  for (const auto& peer : status.refused_peers) {
    peers.push_back({{"name", peer.name},
                     {"address", peer.address},
                     {"reason", peer.reason},
                     {"heard_ago_ms", ms_of(peer.heard_ago)}});
  }
  return peers;
}

Json holder_json(const node::Status& status) {
  const auto& held = status.held_by;
  if (!held) return {};
  return {{"id", core::to_text(held->id)},
          {"name", held->name},
          {"acknowledged", held->acknowledged.second},
          {"held_ms", ms_of(held->held_for)},
          {"advice", advice_about_holder(status)}};
}

Json gauges(const Measurements& from) {
  Json json = Json::object();
  for (const auto& metric : catalogue()) {
    if (!metric.is_counter) json[metric.path()] = value_of(metric, from);
  }
  return json;
}

Json counters(const Measurements& from) {
  Json json = Json::object();
  for (const auto& metric : catalogue()) {
    if (metric.is_counter) json[metric.name] = value_of(metric, from);
  }
  return json;
}

std::string status_json(const Measurements& from) {
  const auto& status = from.node;
  Json json{{"type", "status"},
            {"id", core::to_text(status.id)},
            {"name", status.name},
            {"why_not_ready", status.why_not_ready()},
            {"refuses_writes", status.refuses_writes},
            {"hlc", text_of(status.hlc)},
            {"root", Json()},
            {"roster_hash", core::to_hex(status.roster_hash)},
            {"version", from.daemon.version}};
  if (status.root) {
    const auto& digest = status.root->digest;
    json["root"] = {{"count", status.root->count},
                    {"digest", core::to_hex(digest.high) + core::to_hex(digest.low)}};
  }
  if (const auto& sync = status.first_sync) {
    json["first_sync"] = {{"records", sync->records},
                          {"expected", sync->expected ? Json(*sync->expected) : Json()},
                          {"progress", status.first_sync_text()}};
  }
  put_stability(json, status);
  if (status.stall) json["stalled"] = status.stall_text();
  if (const auto text = clock_problem_text(status); !text.empty()) json["clock_problem"] = text;
  if (status.is_removed()) json["removed"] = true;
  for (const auto& host : status.returnable)
    json["absent"].push_back({{"id", core::to_text(host.id)}, {"name", host.name}});
  if (from.daemon.is_restored) json["restored"] = {{"advice", restored_advice}};
  json["refused_peers"] = refused_peers_json(status);
  json.update(gauges(from));
  json["counters"] = counters(from);
  return dump(json);
}

std::string metrics_json(const Measurements& from) {
  Json metrics = Json::array();
  std::string_view help;
  for (const auto& metric : catalogue()) {
    if (!metric.help.empty()) help = metric.help;
    metrics.push_back({{"name", metric.path()},
                       {"value", value_of(metric, from)},
                       {"unit", name_of(metric.unit)},
                       {"metric", metric.family_name()},
                       {"label", metric.label},
                       {"help", help}});
  }
  return dump({{"type", "figures"}, {"figures", std::move(metrics)}});
}

std::string members_json(const Measurements& from) {
  const auto& status = from.node;
  Json members = Json::array();
  for (const auto& member : status.members) {
    members.push_back(member_json(member));
    put_link_cost(members.back(), member.id, from.daemon);
  }
  return dump({{"type", "members"},
               {"cut", status.cut.second},
               {"clock_lead_ms", status.clock_lead_ms},
               {"in_first_sync", status.first_sync.has_value()},
               {"members", std::move(members)},
               {"refused_peers", refused_peers_json(status)}});
}

std::string check_json(const node::Status& status) {
  Json unequal = Json::array();
  std::size_t others = 0;
  std::optional<core::Cut> oldest;
  for (const auto& member : status.members) {
    if (member.is_self) continue;
    ++others;
    const auto why = why_unequal(member);
    if (!why.empty()) {
      unequal.push_back({{"name", member.name}, {"id", core::to_text(member.id)}, {"why", why}});
    } else {
      oldest = std::min(oldest.value_or(*member.equal_at), *member.equal_at);
    }
  }
  Json json{{"type", "check"},
            {"equal", unequal.empty() && status.root.has_value() && !status.first_sync &&
                          !status.is_removed()},
            {"cut", status.cut.second},
            {"others", others},
            {"frozen", status.is_frozen}};
  json["equal_at"] = oldest ? Json(oldest->second) : Json();
  json["unequal"] = std::move(unequal);
  return dump(json);
}

std::string health_json(const node::Status& status, bool is_alive, bool is_draining) {
  const auto check = [](std::string_view name, bool is_ok, std::string_view reason) {
    return Json{{"check", name}, {"ok", is_ok}, {"reason", is_ok ? "" : reason}};
  };
  const auto caught_up = std::ranges::count_if(status.members, &node::MemberStatus::is_equal);
  const Json checks = {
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
  return dump({{"type", "verify"},
               {"leaves", verified.leaves},
               {"leaves_wrong", verified.leaves_wrong},
               {"records", verified.records},
               {"bytes", verified.bytes},
               {"corrupt", verified.corrupt},
               {"cursor", std::to_string(cursor)},
               {"counts", verified.counts},
               {"counts_wrong", verified.counts_wrong}});
}

std::string survey_json(const node::MetricsReport& report, const MemberNames& names) {
  auto members = Json::array();
  for (const auto id : report.members) {
    members.push_back(
        {{"name", name_in(names, id)}, {"id", core::to_text(id)}, {"answered", false}});
  }
  for (const auto& one : report.answers) {
    if (one.place >= members.size()) continue;
    members[one.place].update(
        {{"answered", true},
         {"keys", one.keys},
         {"tombstones", one.tombstones},
         {"conflicts_last_hour", one.conflicts_last_hour},
         {"disk_used_percent", one.disk_used_percent},
         {"record_lag_p99_ms", one.lag_p99_ms == 0 ? Json() : Json(one.lag_p99_ms)},
         {"uptime_ms", std::uint64_t{one.uptime_seconds} * 1000}});
    const bool has_partner =
        one.pairing != node::Pairing::none && one.partner_place < members.size();
    members[one.place]["pairs"] = {
        {"partner", has_partner ? Json(name_in(names, report.members[one.partner_place])) : Json()},
        {"other_site", one.pairing == node::Pairing::other_site},
        {"coherence", one.has_writes ? Json(one.coherence_per_million / 1e6) : Json()},
        {"times_alone", one.times_alone},
        {"alone_ms", std::uint64_t{one.alone_seconds} * 1000},
        {"answered_alone", one.answered_alone}};
  }
  return dump({{"type", "survey"}, {"members", std::move(members)}});
}

std::string adopted_json(const node::Adopted& adopted) {
  return dump({{"type", "adopt"}, {"adopted", adopted.was_behind}});
}

std::string conflict_summary_json(const ConflictSummary& summary) {
  return dump(Json{{"type", "summary"},
                   {"shown", summary.shown},
                   {"more", summary.has_more},
                   {"restored", summary.is_restored},
                   {"failure", summary.failure},
                   {"rules", summary.rules},
                   {"tested", summary.tested},
                   {"unknown", summary.unknown}});
}

}
