#include "membership/removal_policy.h"

#include <algorithm>
#include <limits>
#include <ranges>

#include "membership/limits.h"

namespace starling::membership {
namespace {

bool has_flags(Condition reported, Condition flags) { return (reported & flags) == flags; }

bool does_any_report(const RemovalFacts& facts, Condition flags) {
  return std::ranges::any_of(facts.conditions, [&](auto one) { return has_flags(one, flags); });
}

bool is_worth_a_purge(const RemovalFacts& facts, std::uint64_t heads) {
  return heads > facts.budget / limits::budget_per_useful_purge;
}

// A purge helps a stuck member if it frees space there. It also shrinks the download, but that
// helps only if the disk is not full.
bool would_purge_help(const RemovalFacts& facts, Condition reported) {
  if (!has_flags(reported, condition::cannot_catch_up)) return false;
  if (has_flags(reported, condition::needs_purge)) return true;
  return !has_flags(reported, condition::disk_full) && is_worth_a_purge(facts, facts.heads);
}

// After removals that did not help, a member may take very long to report that it is stuck again.
bool may_be_stuck(Condition reported) {
  return has_flags(reported, condition::cannot_catch_up) || is_behind_and_low(reported);
}

}

OverdueReason why_overdue(const RemovalFacts& facts, const Absence& absence) {
  using enum OverdueReason;
  const bool has_duration = facts.forget_after > core::Duration{};
  if (has_duration && absence.running_time >= facts.forget_after) return forget_after;
  if (!facts.is_automatic) return none;
  // Node time also passes while this node is off. The member needs a chance to reconnect.
  if (absence.observed < limits::absence_observed_min) return none;

  if (absence.node_time < limits::absence_if_disk_low) return none;
  if (does_any_report(facts, condition::disk_full | condition::needs_purge) &&
      is_worth_a_purge(facts, absence.heads))
    return full_disk;
  if (does_any_report(facts, condition::disk_low) && absence.heads > facts.budget) return low_disk;

  // In these two cases the horizon has to reach the present, so any absent member is in the way.
  if (absence.node_time < limits::absence_if_member_waits) return none;
  if (facts.return_wait) return waiting_host;
  if (std::ranges::any_of(facts.conditions, [&](auto one) { return would_purge_help(facts, one); }))
    return stuck_member;

  if (absence.node_time < limits::absence_if_over_budget) return none;
  return absence.heads / 2 > facts.budget ? dead_data : none;
}

bool accepts_removal(RemovalFacts facts, Absence absence) {
  facts.heads = absence.heads = std::numeric_limits<std::uint64_t>::max();
  // In a large cluster some member has always just started.
  absence.observed = limits::absence_observed_min;
  return why_overdue(facts, absence) != OverdueReason::none;
}

std::uint64_t bytes_since(const core::AgeHistogram& dead, core::Hlc time) {
  std::uint64_t bytes = 0;
  for (const auto& bucket : dead.buckets() | std::views::reverse) {
    if (core::end_of(bucket.last) <= time) break;
    bytes += bucket.bytes;
  }
  return bytes;
}

bool blocks_purge(const RemovalFacts& facts, const CallerAndMember& pair) {
  if (!facts.is_automatic) return false;
  // It returns by connecting to a member.
  if (!pair.can_member_dial_caller) return false;
  // A purge without it would wait for the same members, and it would start over when it returns.
  if (pair.is_early_purge_waiting && has_flags(pair.member, condition::behind)) return false;
  // It is cut off until the purge, which would wait for the absent member. A large cluster is
  // never complete, so there it goes as soon as the others suffer.
  const bool do_others_suffer = facts.heads / 2 > facts.budget;
  if (facts.is_any_away && !(facts.is_large && do_others_suffer)) return false;

  const bool is_caller_stuck = has_flags(pair.caller, condition::cannot_catch_up);
  const bool is_purge_due = do_others_suffer || facts.return_wait >= limits::stuck_timeout_min;
  // Every full host is behind when it rejoins, and most catch up by purging early.
  const bool seems_stuck = may_be_stuck(pair.member) && !pair.has_member_just_arrived;
  if (would_purge_help(facts, pair.member) || (is_purge_due && seems_stuck)) {
    if (!is_caller_stuck || has_flags(pair.member, condition::behind)) return true;
    // One of two stuck members stays: the one to which the other can return, or the lower id.
    return !pair.can_caller_dial_member || pair.has_caller_lower_id;
  }
  // Nobody can remove the only hub. It removes the others instead, if that frees its own disk.
  if (pair.can_caller_dial_anyone) return false;
  return is_caller_stuck && has_flags(pair.caller, condition::needs_purge) &&
         pair.would_purge_free_caller && pair.is_member_too_far_ahead;
}

bool accepts_removal(Condition caller, Condition member) {
  return may_be_stuck(member) ||
         has_flags(caller, condition::cannot_catch_up | condition::needs_purge);
}

core::Duration stuck_timeout(const stability::MembershipHistory& history, core::NodeId self,
                             bool is_current) {
  core::Duration timeout = limits::stuck_timeout_min;
  if (is_current) return timeout;
  const auto* id = history.find(self);
  while (id != nullptr && timeout < limits::stuck_timeout_max) {
    id = history.find(id->former);
    if (id == nullptr || id->returns_after == core::Hlc{}) break;
    timeout *= 2;
    // The horizon has passed the join of that id, so it had caught up.
    if (id->until > id->since) break;
  }
  return timeout;
}

}
