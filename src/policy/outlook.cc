#include "policy/outlook.h"

#include <algorithm>
#include <ranges>

namespace starling::policy {

Compliance judge_in_an_hour(const Enforcer::FollowedDocument& standing, Facts facts,
                            const Forecast& disk_used, const Observations& recent) {
  const auto& node = facts.node;
  for (const auto& finding : standing.compliance.findings) {
    auto& ahead = facts.given[finding.check] = {finding.value};
    if (finding.result == Result::unknown) {
      ahead = {std::nullopt, finding.evidence};
    } else if (finding.check == Check::disk) {
      const auto total =
          std::max<std::int64_t>(static_cast<std::int64_t>(node.disk_total_bytes), 1);
      ahead.value = std::max<std::int64_t>(total - disk_used.in_an_hour, 0) * 100 / total;
    } else if (finding.check == Check::scrub) {
      *ahead.value += hour_ms;
    } else if (finding.check == Check::horizon) {
      if (node.held_by) ahead = {finding.value + hour_ms, "by " + node.held_by->name};
    } else if (finding.result == Result::pass) {
      ahead.is_enough = true;
      for (const auto& one : recent.violations | std::views::values) {
        if (one.check == finding.check && one.specification == standing.specification.id &&
            one.end_ms() > facts.now.ms - hour_ms)
          ahead = {one.value, "in the last hour"};
      }
    }
  }
  return judge(standing.specification, facts);
}

Measured measure_history(const node::Status& node, core::WallTime first_start) {
  constexpr std::int64_t start_ms_max = 10'000;
  if (!node.history.is_on) return {0, "(history is off)"};
  const auto first_ms = static_cast<std::int64_t>(node.history.reach.back().second) * 1000;
  const auto unreadable_ms = static_cast<std::int64_t>(node.history.unreadable_seconds) * 1000;
  const auto readable_ms =
      std::max<std::int64_t>(node.hlc.signed_ms() - first_ms - unreadable_ms, 0);
  // A young node cannot make up for a gap, so it passes while most of its past is readable.
  const bool is_whole = first_ms <= node.in_stamps(first_start).ms + start_ms_max &&
                        unreadable_ms <= readable_ms + start_ms_max;
  std::string about = is_whole            ? "since the first start"
                      : unreadable_ms > 0 ? "excluding gaps"
                                          : "";
  if (node.history.has_erased_prefix)
    about += (about.empty() ? "" : ", ") + std::string{"except for erased prefixes"};
  return {
      .value = readable_ms, .about = about.empty() ? "" : "(" + about + ")", .is_enough = is_whole};
}

}
