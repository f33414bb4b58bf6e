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
  return std::max(interval.since, where.reach);
}

void add_all(MembershipHistory& membership_history, const Position& from, const Position& to) {
  const auto theirs = from.membership_history.intervals();
  std::vector<MembershipInterval> intervals{theirs.begin(), theirs.end()};
  for (auto& interval : intervals) interval.since = since(interval, to);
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
