#include "reports/report_json.h"

#include <cstdint>
#include <ranges>
#include <utility>

#include "api/report.h"
#include "reports/json_parts.h"
#include "reports/rules_json.h"
#include "text/encoding.h"

namespace starling::reports {
namespace {

std::vector<api::ReportedMember> reported_members(const Evidence& evidence) {
  std::vector<api::ReportedMember> members;
  for (const auto& member : evidence.measured.node.members) {
    api::ReportedMember row{.member = member_of(member)};
    const auto told = evidence.documents.members.find(member.id);
    if (member.is_self) {
      row.version = evidence.measured.daemon.version;
    } else if (told != evidence.documents.members.end()) {
      row.version = told->second.program;
    } else if (!member.version.release.empty()) {
      row.version = member.version.release;
    }
    members.push_back(std::move(row));
  }
  return members;
}

// Of each list, so that a report fits into one reply.
constexpr std::size_t report_rows_max = 2000;

// The newest entries. The report counts the others.
void put_rows(Json& report, const char* name, const auto& entries, const auto& row_of) {
  const auto omitted = entries.size() - std::min(entries.size(), report_rows_max);
  auto listed = Json::array();
  for (const auto& [key, one] : entries | std::views::drop(omitted))
    listed.push_back(row_of(std::get<0>(key), one));
  report[name] = std::move(listed);
  if (omitted > 0) report["omitted"][name] = omitted;
}

}

std::string begin_report(const Evidence& evidence, std::size_t minutes, core::Now now) {
  const auto& [measured, history, documents, enforcer] = evidence;
  const auto& node = measured.node;
  auto json = api::encode(api::AuditReport{
      .begin_ms = now.wall.ms - static_cast<std::int64_t>(minutes) * 60'000,
      .end_ms = now.wall.ms,
      .node = {.id = core::to_text(node.id),
               .name = node.name,
               .version = std::string{measured.daemon.version},
               .started_ms = now.wall.ms - ms_of(node.uptime)},
      .members = reported_members(evidence),
      .specifications = rules_report(documents, enforcer, node, now).specifications,
      .assurance = assurance_lines(measured)});
  json["figures"] = gauges(measured);
  json["counters"] = counters(measured);
  json["history"] = Json::parse(history.json(std::min(minutes, History::minutes)));
  return dump(json);
}

std::string finish_report(const std::string& begun, const policy::Observations& observed,
                          const std::map<std::string, std::string>& annexes) {
  auto json = Json::parse(begun);
  const auto started_ms = json["node"]["started_ms"].get<std::int64_t>();
  put_rows(json, "violations", observed.violations, [&](std::int64_t ms, const auto& one) {
    return api::encode(
        api::ReportedViolation{.specification = one.specification,
                               .check = std::string{policy::kind_of(one.check).name},
                               .from_ms = ms,
                               .until_ms = one.until ? std::optional{one.until->ms} : std::nullopt,
                               .interrupted = !one.until && ms < started_ms,
                               .evidence = one.evidence});
  });
  put_rows(json, "corrections", observed.corrections,
           [](std::int64_t, const auto& act) { return api::encode(correction_report(act)); });
  put_rows(json, "events", observed.events, [](std::int64_t ms, const std::string& what) {
    return api::encode(api::ReportedEvent{.at_ms = ms, .text = what});
  });
  put_rows(json, "hours", observed.hours, [](std::int64_t ms, const policy::HourMetrics& one) {
    auto row = api::encode(api::ReportedHour{.from_ms = ms, .until_ms = one.until.ms});
    for (const auto& [name, value] : one.values) row[name] = value;
    return row;
  });
  for (const auto& [name, annex] : annexes) json[name] = Json::parse(annex);
  auto text = dump(json);
  // In JSON, this character stands in strings only.
  for (std::size_t at = 0; (at = text.find('<', at)) != std::string::npos;) {
    text.replace(at, 1, "\\u003c");
  }
  return text;
}

std::string verification_json(const node::Verified& totals, core::WallTime ended) {
  return api::to_line(api::ReportedVerification{
      .sound = totals.corrupt + totals.leaves_wrong + totals.counts_wrong == 0,
      .ended_ms = ended.ms,
      .records = totals.records,
      .corrupt = totals.corrupt,
      .leaves_wrong = totals.leaves_wrong,
      .counts_wrong = totals.counts_wrong});
}

std::string signature_json(core::BytesView public_key, core::BytesView signature) {
  return api::to_line(api::ReportSignature{.public_key = text::to_base64(public_key),
                                           .signature = text::to_base64(signature)});
}

}
