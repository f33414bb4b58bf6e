#include "reports/rules_json.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "reports/json.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

std::string_view state_of_point(const node::HistoryStatus::Point& point) {
  using enum history::QueryError::Kind;
  if (point.is_late) return "late";
  if (!point.query_error) return "exact";
  return point.query_error->kind == future ? "pending"
         : point.query_error->kind == gap  ? "gap"
                                           : "lost";
}

// The kept cut that is nearest to the one that the error concerns.
std::optional<core::Cut> nearest_cut(const history::QueryError& query_error) {
  const auto& [kind, cut, writer, earlier, later] = query_error;
  if (kind == history::QueryError::Kind::future) return std::nullopt;
  return earlier && (!later || cut.second - earlier->second <= later->second - cut.second) ? earlier
                                                                                           : later;
}

using policy::Compliance;
using policy::Enforcer;
using policy::MemberReport;
using policy::Result;

std::string_view name_of(Result result) {
  return result == Result::pass ? "pass" : result == Result::fail ? "fail" : "unknown";
}

Json share(const std::optional<std::uint64_t>& per_thousand) {
  return per_thousand ? Json(static_cast<double>(*per_thousand) / 1000) : Json();
}

Json checks_of(const Compliance& compliance, const std::vector<core::Instant>& since,
               core::Instant now) {
  auto array = Json::array();
  for (std::size_t at = 0; at < compliance.findings.size(); ++at) {
    const auto& finding = compliance.findings[at];
    Json check{{"name", policy::kind_of(finding.check).name},
               {"result", name_of(finding.result)},
               {"evidence", finding.evidence}};
    check["since_ms"] = at < since.size() ? Json(ms_of(now - since[at])) : Json();
    array.push_back(std::move(check));
  }
  return array;
}

Json journal_of(const Enforcer& enforcer, std::string_view id) {
  auto array = Json::array();
  const auto& journal = enforcer.journal();
  for (auto act = journal.rbegin(); act != journal.rend(); ++act) {
    if (act->specification != id) continue;
    array.push_back(correction_json(*act));
  }
  return array;
}

Json standing_object(const Enforcer& enforcer, const std::string& id, core::Instant now) {
  const auto found = enforcer.standings().find(id);
  if (found == enforcer.standings().end()) return {};
  const auto& [specification, compliance, since, hour] = found->second;
  auto json = compliance_json(specification, compliance);
  json["hour"] = share(hour);
  json["hour_covers_ms"] = ms_of(enforcer.judged_for(id));
  json["checks"] = checks_of(compliance, since, now);
  json["corrections"] = journal_of(enforcer, id);
  return json;
}

// The failed checks of another member, as far as this node can see them. A member that is cut off
// or frozen cannot tell by itself.
Json seen_of(const node::MemberStatus& member, const Enforcer& enforcer, const std::string& id,
             const node::Status& status, core::WallTime now) {
  auto failing = Json::array();
  const auto standing = enforcer.standings().find(id);
  if (member.is_self || standing == enforcer.standings().end()) return failing;
  const policy::Facts facts{.node = status, .now = now};
  for (const auto& finding : judge(standing->second.specification, facts, member).findings) {
    if (finding.result == Result::fail) failing.push_back(policy::kind_of(finding.check).name);
  }
  return failing;
}

// Otherwise its last report may be old.
bool can_report(const node::MemberStatus& member) {
  namespace flag = membership::condition;
  return member.state == membership::MemberState::alive && !member.is_frozen &&
         (member.condition & (flag::disk_full | flag::clock_off)) == 0;
}

// What the members say about this specification, and what this node sees of them.
Json members_under(const policy::Documents& documents, const Enforcer& enforcer,
                   const std::string& id, const node::Status& status, core::WallTime now) {
  const auto own = policy::state_of(enforcer, "");  // Any member can write the record of this node.
  auto array = Json::array();
  for (const auto& member : status.members) {
    if (!member.is_in_roster) continue;
    Json row{{"name", member.name}, {"id", core::to_text(member.id)}};
    row["version"] = row["refuses"] = {};
    row["result"] = "unknown";
    row["failing"] = Json::array();
    row["seen_failing"] = seen_of(member, enforcer, id, status, now);
    const auto told = documents.members.find(member.id);
    const auto* state = member.is_self                    ? &own
                        : told != documents.members.end() ? &told->second
                                                          : nullptr;
    if (state != nullptr) {
      for (const auto& one : state->followed) {
        if (one.id != id) continue;
        row["version"] = one.version;
        if (one.result == Result::fail || can_report(member)) row["result"] = name_of(one.result);
        row["failing"] = one.failing;
      }
      for (const auto& one : state->refused) {
        if (one.id != id) continue;
        row["refuses"] = one.version;
        row["failing"] = one.failing;
      }
    }
    array.push_back(std::move(row));
  }
  return array;
}

}

Json compliance_json(const policy::Specification& specification, const Compliance& compliance) {
  return {{"id", specification.id},
          {"version", specification.version},
          {"threshold", share(specification.threshold)},
          {"dry_run", specification.is_dry_run},
          {"score", share(compliance.proven)},
          {"result", name_of(compliance.result(specification.threshold))},
          {"incomplete", compliance.is_incomplete()},
          {"checks", checks_of(compliance, {}, {})}};
}

Json correction_json(const policy::CorrectionEntry& act) {
  return {{"at_ms", act.at.ms},
          {"specification", act.specification},
          {"check", policy::kind_of(act.check).name},
          {"action", policy::name_of(act.correction)},
          {"dry_run", act.is_dry_run},
          {"before", act.before},
          {"after", act.after}};
}

Json rules_summary(const Enforcer& enforcer, core::Instant now) {
  const auto score = [](const auto& entry) { return entry.second.compliance.proven.value_or(0); };
  const auto worst = std::ranges::min_element(enforcer.standings(), {}, score);
  return worst == enforcer.standings().end() ? Json()
                                             : standing_object(enforcer, worst->first, now);
}

Json specifications_json(const policy::Documents& documents, const Enforcer& enforcer,
                         const node::Status& status, core::Now now) {
  const auto names = names_of(status);
  auto specifications = Json::array();
  for (const auto& [id, versions] : documents.specifications) {
    auto history = Json::array();
    for (const auto& [version, document] : versions) {
      history.push_back({{"version", version},
                         {"written_ms", document.written.hlc.ms()},
                         {"by", name_in(names, document.written.origin)},
                         {"text", document.text}});
    }
    Json one{{"id", id}, {"newest", versions.rbegin()->first}};
    one["here"] = standing_object(enforcer, id, now.instant);
    one["refused"] = {};
    if (const auto refusal = enforcer.refusals().find(id); refusal != enforcer.refusals().end()) {
      one["refused"] = compliance_json(refusal->second.specification, refusal->second.compliance);
    }
    one["members"] = members_under(documents, enforcer, id, status, now.wall);
    one["versions"] = std::move(history);
    specifications.push_back(std::move(one));
  }
  return specifications;
}

std::string rules_json(const policy::Documents& documents, const Enforcer& enforcer,
                       const node::Status& status, core::Now now) {
  return dump({{"type", "rules"},
               {"specifications", specifications_json(documents, enforcer, status, now)}});
}

std::string checks_json() {
  auto checks = Json::array();
  for (const auto& kind : policy::check_kinds()) {
    checks.push_back({{"name", kind.name},
                      {"bound", kind.has_least ? "min" : "max"},
                      {"standard", policy::text_of(kind.bound, kind.unit)},
                      {"meaning", kind.meaning}});
  }
  auto corrections = Json::array();
  for (const auto& kind : policy::correction_kinds()) corrections.push_back(kind.name);
  return dump(
      {{"type", "checks"}, {"checks", std::move(checks)}, {"corrections", std::move(corrections)}});
}

std::string trial_json(const policy::Document& document,
                       const std::map<core::NodeId, policy::TrialResult>& answers,
                       const node::Status& status) {
  auto members = Json::array();
  for (const auto& member : status.members) {
    if (!member.is_in_roster) continue;
    Json row{{"name", member.name}, {"id", core::to_text(member.id)}};
    const auto answer = answers.find(member.id);
    row["answered"] = answer != answers.end();
    row["complies"] = answer != answers.end() && answer->second.complies;
    row["score"] =
        answer != answers.end() && answer->second.is_known ? share(answer->second.score) : Json();
    row["failing"] = answer != answers.end() ? Json(answer->second.failing) : Json::array();
    members.push_back(std::move(row));
  }
  return dump({{"type", "trial"},
               {"id", document.specification.id},
               {"version", document.specification.version},
               {"members", std::move(members)}});
}

std::string points_json(const policy::Documents& documents, const node::Status& status) {
  auto points = documents.points;
  std::ranges::stable_sort(points, {}, &policy::RestorePoint::cut);
  auto rows = Json::array();
  for (const auto& [name, cut, ends_ms] : points) {
    rows.push_back(
        {{"name", name}, {"at_ms", cut.second * 1000}, {"ends_ms", ends_ms}, {"here", "off"}});
    const auto here =
        std::ranges::find(status.history.points, cut, &node::HistoryStatus::Point::cut);
    if (here == status.history.points.end()) continue;
    rows.back()["here"] = state_of_point(*here);
    if (const auto nearest = here->query_error.and_then(nearest_cut))
      rows.back()["nearest_ms"] = nearest->second * 1000;
  }
  return dump({{"type", "points"}, {"now_ms", status.hlc.ms()}, {"points", std::move(rows)}});
}

}
