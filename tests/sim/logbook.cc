#include "sim/logbook.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <format>
#include <string>
#include <utility>

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

// Of a violation that was not excused.
std::string violation_text(const Violation& violation) {
  auto text = std::format("{}: {}", name_of(violation.invariant), violation.detail);
  if (violation.excuse)
    text += std::format(" (this plan does not allow {})", terms_of(*violation.excuse).name);
  return text;
}

}

Logbook::Logbook(const Plan& plan, Timeline& timeline, const Incidents& incidents, bool story)
    : plan_{plan},
      timeline_{timeline},
      incidents_{incidents},
      began_{timeline.time()},
      has_story_{story} {}

std::string Outcome::text() const {
  auto text = std::format(
      "  {} writes acknowledged, {} calls refused; {} records\n"
      "  equal {:.1f} s after healing; {} sessions repaired {} records, {} failed; {} by rumour\n"
      "  {} conflicts; {} commands on typed keys, {} elements\n"
      "  {} crashes, {} records declined as too early, {} rotten found; {} roots checked\n"
      "  {} moves of a horizon, {} records purged, {} corrections\n"
      "  {} datagrams, {} frames; trace {}\n",
      stats.acknowledged, stats.refused, stats.records, seconds_of(stats.equal_after),
      stats.sessions_repaired, stats.records_repaired, stats.sessions_failed,
      stats.records_by_rumour, stats.conflicts, stats.typed_commands, stats.elements, stats.crashes,
      stats.future_records, stats.corrupt_found, stats.root_checks, stats.horizon_moves,
      stats.purged, stats.corrections, stats.datagrams, stats.frames, core::to_hex(trace));
  if (plan.steady) {
    text += std::format("  {} versions skipped, {} proofs without equal roots\n",
                        stats.versions_skipped, stats.coverage_proofs);
  }
  if (stats.recovered_after > 0s)
    text += std::format("  the recovery took {:.0f} s before that\n",
                        seconds_of(stats.recovered_after));
  if (plan.knobs.pairs.is_on) {
    text += std::format("  {} calls confirmed by a second host\n", stats.confirmed_by_pair);
  }
  if (!stats.satellites.empty()) text += std::format("  {}\n", stats.satellites);
  if (stats.forged_rosters > 0) {
    text += std::format("  {} forged rosters, {} frames with records for the accomplice\n",
                        stats.forged_rosters, stats.sent_to_accomplice);
  }
  for (const auto& one : counted) text += std::format("  counted {}\n", violation_text(one));
  for (const auto& one : violations) text += std::format("  VIOLATED {}\n", violation_text(one));
  return text;
}

void Logbook::add(const Violations& violations) {
  for (auto violation : violations) {
    // Without a fault no entry of a journal may be false.
    const bool is_strict = plan_.is_calm && violation.invariant == Invariant::journals_are_true;
    if (is_strict) violation.excuse.reset();
    if (violation.excuse && allows(*violation.excuse)) {
      if (has_story_)
        tell(std::format("excused ({}) {}: {}", terms_of(*violation.excuse).name,
                         name_of(violation.invariant), violation.detail));
      outcome_.tally.add(*violation.excuse);
    } else {
      tell("VIOLATED " + violation_text(violation));
      outcome_.violations.push_back(std::move(violation));
    }
  }
}

void Logbook::separate_unpromised() {
  for (auto& violation : std::exchange(outcome_.violations, {})) {
    const bool fails = is_promised(violation.invariant, plan_.profile);
    (fails ? outcome_.violations : outcome_.counted).push_back(std::move(violation));
  }
}

void Logbook::tell(const std::string& text) const {
  if (!has_story_) return;
  std::fputs(std::format("{:9.3f} s  {}\n", seconds_of(timeline_.time() - began_), text).c_str(),
             stdout);
}

bool Logbook::allows(Exemption exemption) const {
  if (plan_.is_within_window() && !applies_within_window(exemption)) return false;
  if (terms_of(exemption).is_allowed_in(plan_.profile)) return true;
  // A host that was removed as absent joins with its data, so the limits of a join apply to it.
  constexpr Exemption limits_of_join[] = {
      Exemption::write_before_catching_up, Exemption::gap_after_join, Exemption::extended_ttl,
      Exemption::outside_under_rule, Exemption::deleted_meanwhile};
  return !incidents_.returned.empty() && std::ranges::contains(limits_of_join, exemption);
}

}
