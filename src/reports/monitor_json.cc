#include "reports/monitor_json.h"

#include <algorithm>
#include <string_view>
#include <tuple>
#include <utility>

#include "core/hybrid_clock.h"
#include "reports/findings.h"
#include "reports/json.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

using membership::MemberState;
using node::MemberStatus;

std::int64_t ms_since(core::Cut cut, core::WallTime now) {
  return std::max<std::int64_t>(now.ms - static_cast<std::int64_t>(cut.second) * 1000, 0);
}

std::string_view verdict_of(const MemberStatus& member) {
  if (member.is_equal()) return "equal";
  return member.state == MemberState::alive && member.differs ? "differs" : "unknown";
}

// Smaller: needs more attention.
auto urgency(const MemberStatus& member) {
  const auto verdict = verdict_of(member);
  const int rank = member.state == MemberState::dead           ? 0
                   : member.state == MemberState::suspect      ? 1
                   : verdict == "differs"                      ? 2
                   : verdict == "unknown"                      ? 3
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
      return type + " on " + a + ", " + std::string{crdt::name_of(entry.b.type)} + " on " + b;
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

Json difference_object(const Difference& difference, const std::string& a, const std::string& b,
                       core::Now now) {
  auto sample = Json::array();
  for (const auto& entry : difference.sample) {
    Json one = Json::object();
    put_key(one, entry.key);
    const auto& winner = entry.winner == diff::Winner::a ? a : b;
    one["what"] = kind_text(entry, a, b) + "; " +
                  (entry.winner == diff::Winner::merged ? "will be merged" : winner + " wins");
    sample.push_back(std::move(one));
  }
  const auto wall_ms = core::hlc_of(now.wall).ms();
  Json json{{"keys", difference.keys},
            {"invisible", difference.invisible},
            {"partial", difference.is_partial}};
  json["oldest_ms"] = difference.sample.empty()
                          ? Json()
                          : Json(wall_ms - std::min(wall_ms, difference.oldest.ms()));
  json["compared_ago_ms"] = ms_of(now.instant - difference.compared_at);
  json["cells"] = difference.by_place;
  json["sample"] = std::move(sample);
  return json;
}

Json member_row(const MemberStatus& member, const Measurements& from, const Sights& sights,
                const MemberNames& names, core::Now now) {
  // `now.wall` is in the time of stamps.
  auto json = member_json(member);
  put_link_cost(json, member.id, from.daemon);
  json["verdict"] = verdict_of(member);
  json["long_gone"] = is_long_gone(member, from.node);
  const bool is_apart = !member.is_equal() && member.equal_at.has_value();
  json["unequal_ms"] = is_apart ? Json(ms_since(*member.equal_at, now.wall)) : Json();
  json["invited_by"] = member.inviter ? Json(name_in(names, member.inviter)) : Json();
  const auto round_trip = from.daemon.round_trips.find(member.id);
  json["rtt_ms"] = round_trip == from.daemon.round_trips.end()
                       ? Json()
                       : Json(std::max<std::int64_t>(ms_of(round_trip->second), 1));
  const auto difference = sights.differences.find(member.id);
  json["difference"] =
      difference == sights.differences.end()
          ? Json()
          : difference_object(difference->second, from.node.name, member.name, now);
  return json;
}

Json members_object(const Measurements& from, const Sights& sights, core::Now now) {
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
  auto worst = Json::array();
  for (const auto* member : others) {
    worst.push_back(
        member_row(*member, from, sights, names, {now.instant, from.node.in_stamps(now.wall)}));
  }
  const auto count = [&](MemberState state) {
    return std::ranges::count(all, state, &MemberStatus::state);
  };
  return {{"total", all.size()},
          {"alive", count(MemberState::alive)},
          {"suspect", count(MemberState::suspect)},
          {"dead", count(MemberState::dead)},
          {"left", count(MemberState::left)},
          {"equal", std::ranges::count_if(all, &MemberStatus::is_equal)},
          {"differ", std::ranges::count(all, "differs", verdict_of)},
          {"worst", std::move(worst)}};
}

// Null until a member that differs was compared.
Json difference_of_all(const Measurements& from, const Sights& sights) {
  if (sights.differences.empty() &&
      std::ranges::count(from.node.members, "differs", verdict_of) > 0) {
    return {};
  }
  Cells most{};
  std::uint64_t keys = 0;
  for (const auto& [id, difference] : sights.differences) {
    keys = std::max(keys, difference.keys);
    for (std::size_t at = 0; at < cells; ++at) {
      most[at] = std::max(most[at], difference.by_place[at]);
    }
  }
  return {{"keys", keys}, {"cells", most}};
}

std::string_view name_of(Level level) {
  return level == Level::ok ? "ok" : level == Level::warning ? "warning" : "failure";
}

Json findings_array(const Measurements& from, const Sights& sights, core::Now now) {
  auto array = Json::array();
  for (const auto& [topic, level, text, fix] : findings_of(from, sights, now)) {
    array.push_back({{"topic", topic}, {"level", name_of(level)}, {"text", text}, {"fix", fix}});
  }
  return array;
}

Json conflicts_array(const Sights& sights, const MemberNames& names) {
  auto array = Json::array();
  for (const auto& conflict : sights.conflicts) {
    Json row = Json::object();
    put_key(row, conflict.key, names);
    hide_element(row);  // The page needs no password.
    row["found_ms"] = conflict.found.ms();
    row["lost_origin"] = name_in(names, conflict.record.head.stamp.origin);
    row["won_origin"] = name_in(names, conflict.winner.head.stamp.origin);
    array.push_back(std::move(row));
  }
  return array;
}

}

std::string monitor_json(const Measurements& from, const Sights& sights, core::Now now,
                         KeyNames names) {
  const auto& node = from.node;
  Json json{{"type", "monitor"}, {"time_ms", now.wall.ms}};
  json["node"] = {{"id", core::to_text(node.id)},
                  {"name", node.name},
                  {"version", from.daemon.version},
                  {"uptime_ms", ms_of(node.uptime)},
                  {"ready", node.is_ready()},
                  {"why_not_ready", node.why_not_ready()},
                  {"frozen", node.is_frozen},
                  {"current", node.is_current},
                  {"refuses_writes", node.refuses_writes}};
  json["findings"] = findings_array(from, sights, now);
  json["figures"] = gauges(from);
  json["counters"] = counters(from);
  json["members"] = members_object(from, sights, now);
  json["difference"] = difference_of_all(from, sights);
  json["horizon_held_by"] = holder_json(node);
  json["rejoining"] = node.is_joiner;
  json["refused_peers"] = refused_peers_json(node);
  json["conflicts"] = conflicts_array(sights, names_of(node));
  json["assurance"] = assurance_lines(from);
  json["rules"] = sights.rules == nullptr ? Json() : rules_summary(*sights.rules, now.instant);
  if (names == KeyNames::hidden) {
    json["conflicts"].clear();
    for (auto& member : json["members"]["worst"]) {
      if (auto& difference = member["difference"]; difference.is_object())
        difference["sample"].clear();
    }
  }
  return dump(json);
}

}
