#include "stability/history_merge.h"

#include <algorithm>
#include <vector>

#include "core/guards.h"

namespace starling::stability {
namespace {

// The beginning of this interval at `where`. There, records of an unknown member count only above
// the reach.
core::Hlc since(const MembershipInterval& interval, const Position& where) {
  const bool is_news = where.membership_history.find(interval.id) == nullptr;
  if (core::meets(core::Guard::late_interval, !is_news)) return interval.since;
  // It covers no record anyway, and a later beginning would keep its writes from being merged.
  if (interval.may_have_unseen_writes() && interval.until <= interval.since) return interval.since;
  return std::max(interval.since, where.reach);
}

// The entry at `to` of the latest earlier id of this store that `to` knows; null if there is none.
const MembershipInterval* known_former(core::NodeId id, const Position& from, const Position& to) {
  const auto* step = from.membership_history.find(id);
  // The limit ends a forged cycle.
  for (auto left = from.membership_history.intervals().size(); step != nullptr && left > 0;
       --left) {
    if (const auto* const known = to.membership_history.find(step->former)) return known;
    step = from.membership_history.find(step->former);
  }
  return nullptr;
}

// Whether the horizon of `other` has passed the admission of `node`, because a majority has removed
// members that `node` still counts on. One of those may have admitted it.
bool was_admitted_by_absent(const Position& node, const Position& other) {
  if (!node.is_current) return false;
  if (other.horizon <= node.membership_history.find(node.self)->since) return false;
  bool is_any_absent = false;
  for (const auto& removed : other.membership_history.intervals()) {
    const auto* const known = node.membership_history.find(removed.id);
    if (removed.is_member() || known == nullptr) continue;
    // By forgetting members, an operator can give a majority to both sides of a partition.
    constexpr auto forgotten = RemovalReason::forgotten;
    if (removed.reason >= forgotten && (known->is_member() || known->reason < forgotten))
      return false;
    is_any_absent |= known->is_member() && removed.may_return();
  }
  return is_any_absent;
}

// Whether `node` has taken a new id, and learns from `other` that its former id was absent, or that
// the member through which it has returned was.
bool is_returning(const Position& node, const Position& other) {
  const auto* const former = known_former(node.self, node, other);
  if (former == nullptr || !former->may_return()) return false;
  return node.membership_history.removal_reason(former->id) != RemovalReason::absent ||
         was_admitted_by_absent(node, other);
}

// Whether `node` is returning, and has yet to hear that `other` admits it. Once it has heard that,
// its removals count like those of any member.
bool awaits_readmission(const Position& node, const Position& other) {
  if (!is_returning(node, other)) return false;
  // It may have returned long ago, and an operator has forgotten its former id since. Then `other`
  // is the one that was away, and would call writes unseen that the members have deleted.
  const auto former = known_former(node.self, node, other)->id;
  if (node.membership_history.is_forgotten(former) && node.reach > other.reach) return false;
  const auto* const admitted = other.membership_history.find(node.self);
  return admitted == nullptr || node.membership_history.find(node.self)->since < admitted->since;
}

// Whether `node` was removed for a purge that has yet to reach it. If it has rejoined, then only
// with hosts that have missed that purge, too.
bool has_missed_purge(const Position& node, const Position& other) {
  const auto* const former = known_former(node.self, node, other);
  return former != nullptr && former->may_return() && node.horizon < former->returns_after;
}

// Whether this member of the returning node's roster joined there, unknown to the other members.
bool joined_during_absence(const MembershipInterval& interval, const Position& returning,
                           const Position& member) {
  if (!interval.is_member() || member.membership_history.find(interval.id) != nullptr) return false;
  // A host that the members know under an earlier id is returning itself.
  if (known_former(interval.id, returning, member) != nullptr) return false;
  return interval.since < member.reach;
}

void add_all(MembershipHistory& membership_history, const Position& from, const Position& to) {
  const auto theirs = from.membership_history.intervals();
  std::vector<MembershipInterval> intervals{theirs.begin(), theirs.end()};
  // A member that lists the node has already heard of the hosts that joined it.
  const bool returns = to.membership_history.find(from.self) == nullptr && is_returning(from, to);
  const bool was_absent = awaits_readmission(from, to);
  for (auto& interval : intervals) {
    if (was_absent && to.membership_history.overrules(interval)) interval = overruled(interval);
    if (returns && joined_during_absence(interval, from, to)) interval = never_heard_of(interval);
    interval.since = since(interval, to);
  }
  membership_history.add(intervals);
}

MergedHistory as_kin(const Position& ours, const Position& theirs) {
  MergedHistory met{Relation::one, {}, std::max(ours.horizon, theirs.horizon)};
  add_all(met.membership_history, ours, theirs);
  add_all(met.membership_history, theirs, ours);
  return met;
}

// Whether the union would put a current node behind a horizon that has moved without it.
bool is_passed(const Position& node, const Position& other, const MembershipHistory& united) {
  // It may have become current through another absent host, but the members are authoritative.
  if (is_returning(node, other) || has_missed_purge(node, other)) return false;
  const auto* const own = node.membership_history.find(node.self);
  return node.is_current && own != nullptr && united.find(node.self)->since > own->since &&
         other.horizon > own->since && core::holds(core::Guard::current_refuses);
}

}

MergedHistory merge_histories(const Position& ours, const Position& theirs) {
  if (theirs.membership_history.is_forgotten(ours.self)) return {Relation::we_renew};
  if (ours.membership_history.is_forgotten(theirs.self)) return {Relation::they_renew};
  auto met = as_kin(ours, theirs);
  const auto& united = met.membership_history;
  if (is_passed(ours, theirs, united) || is_passed(theirs, ours, united))
    return {Relation::separate};
  return met;
}

}
