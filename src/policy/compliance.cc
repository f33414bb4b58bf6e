#include "policy/compliance.h"

#include <algorithm>
#include <limits>

#include "core/limits.h"
#include "gossip/limits.h"
#include "node/api/options.h"

namespace starling::policy {
namespace {

using membership::MemberState;
using node::MemberStatus;

// Roots are compared only now and then, and not at all while a new roster spreads. So a difference
// counts from when it was first seen until it was last seen. The time by which a comparison is
// overdue counts, too.
std::int64_t unequal_ms(const MemberStatus& member, core::WallTime now) {
  if (!member.differs) return 0;
  const auto equal = member.equal_at->second;
  const auto since = std::clamp(member.differs_since.second, equal,
                                equal + gossip::limits::metered_heartbeat_cuts);
  const auto seen_ms = static_cast<std::int64_t>(member.differs_until.second) * 1000;
  const auto due_ms = now.ms - std::int64_t{gossip::limits::metered_heartbeat_cuts} * 1000;
  const auto until_ms = seen_ms == 0 ? now.ms : std::max(seen_ms, due_ms);
  return std::max<std::int64_t>(until_ms - static_cast<std::int64_t>(since) * 1000, 0);
}

Measured staleness_to(const MemberStatus& member, core::WallTime now) {
  if (member.state != MemberState::alive) return {};
  // The last survey of a distant member may be weeks older than the difference that it reports.
  if (member.is_distant && member.differs && member.unproven_for > core::Duration{})
    return {core::ms_of(member.unproven_for), "to " + member.name, member.id};
  if (member.is_outdated && !(member.differs && member.equal_at)) {
    if (member.unproven_for <= node::limits::equality_counts_for) return {};
    return {core::ms_of(member.unproven_for), "to " + member.name, member.id};
  }
  if (!member.equal_at) return {};
  return {unequal_ms(member, now), "to " + member.name, member.id};
}

Measured offset_to(const MemberStatus& member) {
  // Two nodes can be apart although their wall clocks agree.
  const auto offset_ms = member.clock_gap ? member.clock_gap->ms : member.offset_ms;
  if (!offset_ms) return {};
  return {std::max(*offset_ms, -*offset_ms), "to " + member.name, member.id};
}

// The worst of all other members.
template <typename Measure>
Measured worst(const node::Status& node, Measure measure) {
  Measured worst;
  for (const auto& member : node.members) {
    if (member.is_self) continue;
    auto found = measure(member);
    if (found.value && (!worst.value || *found.value > *worst.value)) worst = std::move(found);
  }
  return worst;
}

Measured measure(Check check, const Facts& facts) {
  if (const auto given = facts.given.find(check); given != facts.given.end()) return given->second;
  const auto& node = facts.node;
  switch (check) {
    case Check::staleness:
      if (node.roster_members == 1) return {0};
      return worst(node, [&](const auto& member) {
        return staleness_to(member, facts.node.in_stamps(facts.now));
      });
    case Check::clock:
      if (node.roster_members == 1) return {0};
      return worst(node, offset_to);
    case Check::disk:
      if (node.disk_total_bytes == 0) return {};
      return {static_cast<std::int64_t>(node.disk_free_bytes * 100 / node.disk_total_bytes)};
    case Check::corruption:
      if (!facts.damage_last_hour) return {};
      return {static_cast<std::int64_t>(*facts.damage_last_hour)};
    case Check::scrub:
      if (!node.scrubbed_ago) return {std::nullopt, "no scrub has finished since startup"};
      return {core::ms_of(*node.scrubbed_ago)};
    case Check::horizon:
      if (!node.held_by) return {0};
      return {core::ms_of(node.held_by->held_for), "by " + node.held_by->name, node.held_by->id};
    case Check::encryption:
      return {std::ranges::count_if(node.members, [](const MemberStatus& member) {
        return member.is_linked && member.protection.key_exchange.empty();
      })};
    case Check::versions:
      if (node.roster_members > 1 && facts.members_of_known_version == 0) return {};
      return {static_cast<std::int64_t>(facts.members_of_other_version)};
    case Check::memory:
      if (facts.memory_bytes == 0) return {};
      return {static_cast<std::int64_t>(facts.resident_bytes * 100 / facts.memory_bytes)};
    case Check::conflicts:
      return {static_cast<std::int64_t>(node.conflicts_last_hour)};
    case Check::history:
    case Check::pairs:
    case Check::voters:
    case Check::anchors:
      return {};
  }
  return {};
}

Measured measure_member(Check check, const Facts& facts, const MemberStatus& member) {
  switch (check) {
    case Check::staleness:
      return staleness_to(member, facts.node.in_stamps(facts.now));
    case Check::clock:
      return offset_to(member);
    case Check::encryption:
      if (!member.is_linked) return {};
      return {member.protection.key_exchange.empty() ? 1 : 0};
    default:
      return {};
  }
}

CheckFinding finding_of(const Rule& rule, const Measured& measured) {
  const auto& kind = kind_of(rule.check);
  if (!measured.value) {
    return {rule.check, Result::unknown, measured.about.empty() ? "not known" : measured.about, {}};
  }
  const auto value = *measured.value;
  const bool is_good =
      measured.is_enough || (kind.has_least ? value >= rule.bound : value <= rule.bound);
  return {rule.check, is_good ? Result::pass : Result::fail,
          text_of(value, kind.unit) + (measured.about.empty() ? "" : " " + measured.about) +
              (kind.has_least ? "; at least " : "; at most ") + text_of(rule.bound, kind.unit),
          measured.member, value};
}

// Mostly the default of documents. The log warns of these two earlier, or as the operator has set.
Rule own_rule(Check check, const node::Status& node) {
  if (check == Check::horizon)
    return {check, core::ms_of(core::limits::horizon_held_logged_after) - 1};
  if (check != Check::conflicts) return {check, kind_of(check).bound};
  if (node.conflict_alarm == 0) return {check, std::numeric_limits<std::int64_t>::max()};
  return {check, static_cast<std::int64_t>(node.conflict_alarm) - 1};
}

template <typename Measure>
Compliance judge_by(const Specification& specification, Measure measure_check) {
  Compliance compliance;
  std::uint64_t all = 0;
  std::uint64_t known = 0;
  std::uint64_t passed = 0;
  for (const auto& rule : specification.rules) {
    auto finding = finding_of(rule, measure_check(rule.check));
    all += rule.weight;
    if (finding.result != Result::unknown) known += rule.weight;
    if (finding.result == Result::pass) passed += rule.weight;
    compliance.findings.push_back(std::move(finding));
  }
  if (known == 0 || known * 2 < all) return compliance;
  compliance.score = passed * 1000 / known;
  compliance.proven = passed * 1000 / all;
  return compliance;
}

}

bool Compliance::is_incomplete() const {
  return !score || std::ranges::contains(findings, Result::unknown, &CheckFinding::result);
}

Result Compliance::result(std::uint64_t threshold) const {
  if (score && *score < threshold) return Result::fail;
  return is_incomplete() ? Result::unknown : Result::pass;
}

CheckFinding judge(Check check, const Facts& facts) {
  return finding_of(own_rule(check, facts.node), measure(check, facts));
}

CheckFinding judge(Check check, const Facts& facts, const node::MemberStatus& member) {
  return finding_of(own_rule(check, facts.node), measure_member(check, facts, member));
}

Compliance judge(const Specification& specification, const Facts& facts) {
  return judge_by(specification, [&](Check check) { return measure(check, facts); });
}

Compliance judge(const Specification& specification, const Facts& facts,
                 const node::MemberStatus& member) {
  return judge_by(specification, [&](Check check) { return measure_member(check, facts, member); });
}

}
