#include "reports/pairs.h"

#include <fmt/core.h>

#include <algorithm>

namespace starling::reports {
namespace {

using PairState = node::PairStatus::State;

struct PairCause {
  const char* why;
  const char* fix;
};

PairCause cause_of(node::PairProblem problem) {
  if (problem == node::PairProblem::clock) {
    return {"this node's clock is too far ahead of the second node's", "see the clock check"};
  }
  return {"the second node is low on disk space",
          "free up space on that host, or delete keys (DEL takes effect even though it is not "
          "confirmed)"};
}

Finding finding_of_alone(const node::Status& status, const node::PairStatus::Level& level,
                         bool needs_site) {
  const auto state = level.state;
  const auto because = [&](const std::string& why, const char* fix) {
    return Finding{
        "pairs", Level::failure,
        fmt::format("writes that require a second {} are {}{}", needs_site ? "site" : "node",
                    status.pairs.answers_alone ? "acknowledged without one: " : "refused: ", why),
        fix};
  };
  const std::string member = needs_site ? "member at another site" : "other member";
  if (state == PairState::frozen) return because("this node is frozen", "starling node thaw");
  if (status.roster_members <= 1) {
    return because("this node is the only member",
                   "starling invite, and starling join on another host");
  }
  if (state == PairState::no_link) {
    return because(
        "no " + member + " has a link to this node",
        needs_site
            ? "start or reconnect a member with a different [peers] site; see starling members"
            : "start or reconnect another member; see starling members");
  }
  if (level.problem != node::PairProblem::none) {
    const auto [why, fix] = cause_of(level.problem);
    return because(why, fix);
  }
  return because("no " + member + " has confirmed an earlier write",
                 "starling doctor on the other members; on a slow link, raise [resp] ack_timeout");
}

}

policy::Measured coherence_check(const node::PairStatus& status) {
  const auto share = status.day.per_million();
  if (!share) return {std::nullopt, "no client writes were measured in the last 24 h"};
  // Refused writes are not among the late ones, so an outage would leave no trace.
  constexpr std::uint64_t day_ms = 86'400'000;
  const auto paired = (day_ms - std::min(day_ms, status.day.alone_ms)) * 100 / day_ms;
  if (status.is_in_use() && paired < *share / 10'000) {
    return {static_cast<std::int64_t>(paired),
            "of the day with a second node (alone for " +
                std::to_string(status.day.alone_ms / 1000) + " s)",
            status.partner};
  }
  return {static_cast<std::int64_t>(*share / 10'000),
          fmt::format("in time ({} of {} writes late)", status.day.late, status.day.writes),
          status.partner};
}

std::optional<Finding> pairs_finding(const node::Status& status) {
  const auto& pairs = status.pairs;
  for (const auto* const level : {&pairs.two_hosts, &pairs.two_sites}) {
    if (level->was_asked && level->state != PairState::ready) {
      return finding_of_alone(status, *level, level == &pairs.two_sites);
    }
  }
  for (const auto& level : {pairs.two_hosts, pairs.two_sites}) {
    if (level.was_asked && level.problem != node::PairProblem::none) {
      const auto [why, fix] = cause_of(level.problem);
      return Finding{"pairs", Level::warning, std::string{"writes may stay unconfirmed: "} + why,
                     fix};
    }
    if (level.was_late) {
      return Finding{"pairs", Level::warning,
                     "in the last minute, a write was confirmed only after its timeout",
                     "starling cluster pairs; on a slow link, raise [resp] ack_timeout"};
    }
  }
  if (!pairs.is_in_use()) return std::nullopt;
  const auto partner = std::ranges::find(status.members, pairs.partner, &node::MemberStatus::id);
  if (partner == status.members.end()) {
    return Finding{"pairs", Level::warning,
                   "this node has no partner because every connected member is unresponsive, "
                   "frozen or low on disk space",
                   "starling members"};
  }
  return Finding{"pairs", Level::ok, "this node's partner is " + partner->name};
}

FleetPairs fleet_pairs_of(const node::MetricsReport& report) {
  FleetPairs fleet{.members = report.members.size()};
  std::vector<double> shares;
  for (const auto& one : report.answers) {
    if (one.roster_index >= fleet.members) continue;
    ++fleet.answered;
    if (one.pairing != node::Pairing::none) ++fleet.with_partner;
    fleet.times_alone += one.times_alone;
    if (one.has_writes) shares.push_back(one.coherence_per_million / 1e6);
  }
  if (shares.empty()) return fleet;
  std::ranges::sort(shares);
  fleet.coherence_least = shares.front();
  fleet.coherence_median = shares[(shares.size() - 1) / 2];
  return fleet;
}

}
