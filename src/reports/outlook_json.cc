// Forecasts, and the lines and findings about specifications that live views and reports share.

#include <fmt/core.h>

#include <algorithm>

#include "api/forecast.h"
#include "policy/outlook.h"
#include "reports/findings.h"
#include "reports/json_parts.h"
#include "reports/rules_json.h"

namespace starling::reports {
namespace {

// Time enough to order a larger disk.
constexpr std::int64_t disk_warning_hours = 7 * 24;

std::string permille_text(std::optional<std::uint64_t> share) {
  return share ? std::to_string(*share / 10) + "." + std::to_string(*share % 10) + " %" : "?";
}

// The first check with this result. Empty: there is none.
std::string first_check(const policy::Compliance& compliance, policy::Result result) {
  const auto found = std::ranges::find(compliance.findings, result, &policy::CheckFinding::result);
  if (found == compliance.findings.end()) return "";
  return std::string{policy::kind_of(found->check).name} + ": " + found->evidence;
}

std::string scores_text(const policy::Outlook::Followed& standing) {
  const auto result = standing.compliance.result(standing.specification.threshold);
  const auto minutes = ms_of(standing.judged_for) / 60'000 + 1;
  return (result == policy::Result::fail      ? "violated: "
          : result == policy::Result::unknown ? "incomplete: "
                                              : "") +
         permille_text(standing.compliance.proven) + " now, " + permille_text(standing.hour) +
         " last " + (minutes >= 60 ? "hour" : std::to_string(minutes) + " min") + ", " +
         permille_text(standing.in_an_hour.proven) + " in an hour";
}

api::MetricForecast metric_forecast(const policy::Forecast& forecast) {
  api::MetricForecast report{.now = forecast.present,
                             .in_an_hour = forecast.in_an_hour,
                             .days_scored = forecast.days_scored};
  if (forecast.error) report.error = static_cast<double>(*forecast.error) / 1000;
  return report;
}

api::ExpectedCompliance expected_compliance(const policy::Outlook::Followed& standing,
                                            core::WallTime now) {
  auto compliance = compliance_report(standing.specification, standing.in_an_hour);
  for (std::size_t at = 0; at < standing.in_an_hour.findings.size(); ++at) {
    const auto& finding = standing.in_an_hour.findings[at];
    const bool grows =
        finding.check == policy::Check::scrub || finding.check == policy::Check::horizon;
    const auto left_ms = policy::hour_ms - (finding.value - standing.specification.rules[at].bound);
    if (grows && finding.result == policy::Result::fail && left_ms > 0)
      compliance.checks[at].fails_at_ms = static_cast<std::uint64_t>(now.ms + left_ms);
  }
  return {.compliance = std::move(compliance), .text = scores_text(standing)};
}

}

std::string forecast_json(const Measurements& from, core::WallTime now) {
  api::Forecast report;
  if (from.daemon.outlook == nullptr) return api::to_line(report);
  const auto& outlook = *from.daemon.outlook;
  for (const auto& standing : outlook.standings)
    report.specifications.push_back(expected_compliance(standing, now));
  report.disk = api::DiskForecast{.used = metric_forecast(outlook.disk_used),
                                  .total = from.node.disk_total_bytes,
                                  .slope_known = outlook.knows_disk_slope};
  if (const auto& left = outlook.disk_full_in) {
    report.disk->full_in_hours_min = left->least;
    report.disk->full_in_hours_max = left->most;
  }
  report.keys = metric_forecast(outlook.keys);
  report.deletes = api::DeletesForecast{.bytes = metric_forecast(outlook.deletes)};
  if (from.node.held_by && outlook.deletes_per_day > 0) {
    report.deletes->held_by = from.node.held_by->name;
    report.deletes->per_day = *outlook.deletes_per_day;
  }
  return api::to_line(report);
}

std::vector<api::AssuranceLine> assurance_lines(const Measurements& from) {
  std::vector<api::AssuranceLine> lines;
  const auto add = [&](const std::string& label, const std::string& text) {
    lines.push_back({.label = label, .text = text});
  };
  if (const auto* const outlook = from.daemon.outlook) {
    for (const auto& standing : outlook->standings)
      add(standing.specification.id, scores_text(standing));
    if (!outlook->standings.empty() || outlook->violations > 0) {
      add("Violations, 24 h", fmt::format("{}, of which {} resolved after a correction",
                                          outlook->violations, outlook->violations_corrected));
    }
  }
  if (const auto& voters = from.daemon.voters)
    add("Voters alive, by weight",
        fmt::format("{} / {}, {} needed", voters->alive, voters->total, voters->needed));
  if (const auto& pairs = from.daemon.pairs) {
    const auto share = [](std::optional<double> ratio) {
      return ratio ? permille_text(static_cast<std::uint64_t>(*ratio * 1000 + 1e-9)) : "?";
    };
    const auto silent = pairs->members - pairs->answered;
    add("With a partner", fmt::format("{} / {}", pairs->with_partner, pairs->members) +
                              (silent > 0 ? "; no response from " + std::to_string(silent) : ""));
    add("Coherence, min / median",
        share(pairs->coherence_least) + " / " + share(pairs->coherence_median));
    add("Times alone, 24 h", std::to_string(pairs->times_alone));
  }
  if (const auto& satellites = from.daemon.satellites) add("Satellites", states_text(*satellites));
  if (const auto& anchors = from.daemon.anchors) {
    add("Hours confirmed", fmt::format("{} / {}", anchors->confirmed, anchors->hours));
    add("Hours disputed by witnesses", std::to_string(anchors->disputed));
  }
  return lines;
}

void add_findings(const policy::Outlook& outlook, std::vector<Finding>& findings) {
  using enum policy::Result;
  for (const auto& standing : outlook.standings) {
    const auto& id = standing.specification.id;
    const auto result = standing.compliance.result(standing.specification.threshold);
    if (result == pass) {
      findings.push_back({"rules", Level::ok, "this node complies with " + id});
    } else {
      findings.push_back({"rules", result == fail ? Level::failure : Level::warning,
                          id + (result == fail ? " is violated; " : " is incomplete; ") +
                              first_check(standing.compliance, result),
                          "starling health --spec " + id});
    }
  }
  if (outlook.disk_full_in && outlook.disk_full_in->least < disk_warning_hours) {
    const auto left_ms = (outlook.disk_full_in->least + 1) * policy::hour_ms;
    findings.push_back({"forecast", Level::warning,
                        "at the current rate, the disk may be full within " +
                            policy::text_of(left_ms, policy::Unit::milliseconds),
                        "starling node forecast"});
  }
}

}
