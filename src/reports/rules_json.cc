#include "reports/rules_json.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "api/json.h"
#include "reports/json.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

api::PointState state_of_point(const node::HistoryStatus::Point& point) {
  using Error = history::QueryError::Kind;
  if (point.is_late) return api::PointState::late;
  if (!point.query_error) return api::PointState::exact;
  if (point.query_error->kind == Error::future) return api::PointState::pending;
  return point.query_error->kind == Error::gap ? api::PointState::gap : api::PointState::lost;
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

api::CheckResult code_of(Result result) {
  if (result == Result::pass) return api::CheckResult::pass;
  return result == Result::fail ? api::CheckResult::fail : api::CheckResult::unknown;
}

std::optional<double> share(const std::optional<std::uint64_t>& per_thousand) {
  if (!per_thousand) return std::nullopt;
  return static_cast<double>(*per_thousand) / 1000;
}

std::optional<api::RulesSummary> summary_under(const Enforcer& enforcer, const std::string& id,
                                               core::Instant now) {
  const auto found = enforcer.standings().find(id);
  if (found == enforcer.standings().end()) return std::nullopt;
  const auto& [specification, compliance, since, hour] = found->second;
  api::RulesSummary summary{.compliance = compliance_report(specification, compliance),
                            .hour = share(hour),
                            .hour_covers_ms = ms_of(enforcer.judged_for(id))};
  auto& checks = summary.compliance.checks;
  for (std::size_t at = 0; at < std::min(checks.size(), since.size()); ++at)
    checks[at].since_ms = ms_of(now - since[at]);
  for (const auto& act : enforcer.journal() | std::views::reverse) {
    if (act.specification == id) summary.corrections.push_back(correction_report(act));
  }
  return summary;
}

// The failed checks of another member, as far as this node can see them. A member that is cut off
// or frozen cannot tell by itself.
std::vector<std::string> seen_of(const node::MemberStatus& member, const Enforcer& enforcer,
                                 const std::string& id, const node::Status& status,
                                 core::WallTime now) {
  std::vector<std::string> failing;
  const auto standing = enforcer.standings().find(id);
  if (member.is_self || standing == enforcer.standings().end()) return failing;
  const policy::Facts facts{.node = status, .now = now};
  for (const auto& finding : judge(standing->second.specification, facts, member).findings) {
    if (finding.result == Result::fail) failing.emplace_back(policy::kind_of(finding.check).name);
  }
  return failing;
}

// Otherwise its last report may be old.
bool can_report(const node::MemberStatus& member) {
  namespace flag = membership::condition;
  return member.state == membership::MemberState::alive && !member.is_frozen &&
         (member.condition & (flag::disk_full | flag::clock_off)) == 0;
}

// What a member says about this specification. `report` is null if it has said nothing.
api::MemberCompliance reported_by(const node::MemberStatus& member, const MemberReport* report,
                                  const std::string& id) {
  api::MemberCompliance row{
      .name = member.name, .id = core::to_text(member.id), .result = api::CheckResult::unknown};
  if (report == nullptr) return row;
  for (const auto& one : report->followed) {
    if (one.id != id) continue;
    row.version = one.version;
    if (one.result == Result::fail || can_report(member)) row.result = code_of(one.result);
    row.failing = one.failing;
  }
  for (const auto& one : report->refused) {
    if (one.id != id) continue;
    row.refuses = one.version;
    row.failing = one.failing;
  }
  return row;
}

// What the members say about this specification, and what this node sees of them.
std::vector<api::MemberCompliance> members_under(const policy::Documents& documents,
                                                 const Enforcer& enforcer, const std::string& id,
                                                 const node::Status& status, core::WallTime now) {
  const auto own = policy::state_of(enforcer, "");  // Any member can write the record of this node.
  std::vector<api::MemberCompliance> rows;
  for (const auto& member : status.members) {
    if (!member.is_in_roster) continue;
    const auto told = documents.members.find(member.id);
    const auto* report = told != documents.members.end() ? &told->second : nullptr;
    rows.push_back(reported_by(member, member.is_self ? &own : report, id));
    rows.back().seen_failing = seen_of(member, enforcer, id, status, now);
  }
  return rows;
}

}

api::Compliance compliance_report(const policy::Specification& specification,
                                  const Compliance& compliance) {
  api::Compliance report{.id = specification.id,
                         .version = specification.version,
                         .threshold = share(specification.threshold),
                         .dry_run = specification.is_dry_run,
                         .score = share(compliance.proven),
                         .result = code_of(compliance.result(specification.threshold)),
                         .incomplete = compliance.is_incomplete()};
  for (const auto& finding : compliance.findings) {
    report.checks.push_back({.name = std::string{policy::kind_of(finding.check).name},
                             .result = code_of(finding.result),
                             .evidence = finding.evidence});
  }
  return report;
}

api::Correction correction_report(const policy::CorrectionEntry& act) {
  return {.at_ms = act.at.ms,
          .specification = act.specification,
          .check = std::string{policy::kind_of(act.check).name},
          .action = std::string{policy::name_of(act.correction)},
          .dry_run = act.is_dry_run,
          .before = act.before,
          .after = act.after};
}

std::optional<api::RulesSummary> rules_summary(const Enforcer& enforcer, core::Instant now) {
  const auto score = [](const auto& entry) { return entry.second.compliance.proven.value_or(0); };
  const auto worst = std::ranges::min_element(enforcer.standings(), {}, score);
  if (worst == enforcer.standings().end()) return std::nullopt;
  return summary_under(enforcer, worst->first, now);
}

api::Rules rules_report(const policy::Documents& documents, const Enforcer& enforcer,
                        const node::Status& status, core::Now now) {
  const auto names = names_of(status);
  api::Rules report;
  for (const auto& [id, versions] : documents.specifications) {
    api::Specification one{.id = id,
                           .newest = versions.rbegin()->first,
                           .here = summary_under(enforcer, id, now.instant),
                           .members = members_under(documents, enforcer, id, status, now.wall)};
    if (const auto refusal = enforcer.refusals().find(id); refusal != enforcer.refusals().end())
      one.refused = compliance_report(refusal->second.specification, refusal->second.compliance);
    for (const auto& [version, document] : versions) {
      one.versions.push_back({.version = version,
                              .written_ms = document.written.hlc.ms(),
                              .by = name_in(names, document.written.origin),
                              .text = document.text});
    }
    report.specifications.emplace_back(std::move(one));
  }
  return report;
}

std::string rules_json(const policy::Documents& documents, const Enforcer& enforcer,
                       const node::Status& status, core::Now now) {
  return api::to_line(rules_report(documents, enforcer, status, now));
}

std::string checks_json() {
  api::CheckCatalogue report;
  for (const auto& kind : policy::check_kinds()) {
    report.checks.push_back({.name = std::string{kind.name},
                             .bound = kind.has_least ? "min" : "max",
                             .standard = policy::text_of(kind.bound, kind.unit),
                             .meaning = std::string{kind.meaning}});
  }
  for (const auto name : policy::correction_names()) report.corrections.emplace_back(name);
  return api::to_line(report);
}

std::string trial_json(const policy::Document& document,
                       const std::map<core::NodeId, policy::TrialResult>& answers,
                       const node::Status& status) {
  api::Trial report{.id = document.specification.id, .version = document.specification.version};
  for (const auto& member : status.members) {
    if (!member.is_in_roster) continue;
    report.members.push_back({.name = member.name, .id = core::to_text(member.id)});
    const auto answer = answers.find(member.id);
    if (answer == answers.end()) continue;
    auto& row = report.members.back();
    row.answered = true;
    row.complies = answer->second.complies;
    if (answer->second.is_known) row.score = share(answer->second.score);
    row.failing = answer->second.failing;
  }
  return api::to_line(report);
}

std::string points_json(const policy::Documents& documents, const node::Status& status) {
  auto points = documents.points;
  std::ranges::stable_sort(points, {}, &policy::RestorePoint::cut);
  api::RestorePoints report{.now_ms = status.hlc.ms()};
  for (const auto& [name, cut, ends_ms] : points) {
    auto& row = report.points.emplace_back(api::RestorePoint{.name = name,
                                                             .at_ms = cut.second * 1000,
                                                             .ends_ms = ends_ms,
                                                             .here = api::PointState::off});
    const auto here =
        std::ranges::find(status.history.points, cut, &node::HistoryStatus::Point::cut);
    if (here == status.history.points.end()) continue;
    row.here = state_of_point(*here);
    if (const auto nearest = here->query_error.and_then(nearest_cut))
      row.nearest_ms = nearest->second * 1000;
  }
  return api::to_line(report);
}

}
