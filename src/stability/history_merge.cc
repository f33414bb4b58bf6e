#include "stability/history_merge.h"

#include <algorithm>
#include <vector>

#include "core/assert.h"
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
  met.membership_history.set_history_id(
      std::min(ours.membership_history.history_id(), theirs.membership_history.history_id()));
  return met;
}

// Neither side has purged anything that the other could hold. If one of them had moved a horizon
// alone, that horizon is taken back.
MergedHistory as_first_members(const Position& ours, const Position& theirs) {
  STARLING_ASSERT(!ours.membership_history.has_past());
  STARLING_ASSERT(!theirs.membership_history.has_past());
  MergedHistory met{Relation::one, ours.membership_history, {}};
  met.membership_history.add(theirs.membership_history.intervals());
  met.membership_history.set_history_id({});
  return met;
}

// The host's membership history stays in force. The joiner adds members that the host does not
// know, and tells which members were forgotten or have lost data.
MergedHistory as_joiner_of(const Position& host, const Position& joiner) {
  STARLING_ASSERT(host.membership_history.has_past());
  MergedHistory met{Relation::one, host.membership_history, host.horizon};
  const auto theirs = joiner.membership_history.intervals();
  std::vector<MembershipInterval> intervals{theirs.begin(), theirs.end()};
  for (auto& interval : intervals) {
    const bool is_known = host.membership_history.find(interval.id) != nullptr;
    interval.since = is_known ? core::Hlc{} : since(interval, host);
  }
  met.membership_history.add(intervals);
  return met;
}

bool is_within(const MembershipHistory& inner, const MembershipHistory& outer) {
  return std::ranges::all_of(inner.intervals(), [&](const MembershipInterval& interval) {
    return !interval.is_member() || outer.find(interval.id) != nullptr;
  });
}

// Whether the horizon of `one` has moved with a member of which `other` has never heard.
bool has_moved_without(const Position& one, const Position& other) {
  return std::ranges::any_of(one.membership_history.intervals(), [&](const auto& interval) {
    return interval.is_member() && interval.since < one.horizon &&
           other.membership_history.find(interval.id) == nullptr;
  });
}

// Whether both are first members of one history that chose different ids because they did not know
// each other yet.
bool are_both_first_members(const Position& a, const Position& b) {
  return a.membership_history.contains(b.self) && b.membership_history.contains(a.self) &&
         *a.membership_history.find(a.self) == *b.membership_history.find(a.self) &&
         *a.membership_history.find(b.self) == *b.membership_history.find(b.self);
}

}

MergedHistory merge_histories(const Position& ours, const Position& theirs) {
  if (theirs.membership_history.is_forgotten(ours.self)) return {Relation::we_renew};
  if (ours.membership_history.is_forgotten(theirs.self)) return {Relation::they_renew};
  const bool have_we_past = ours.membership_history.has_past();
  const bool have_they_past = theirs.membership_history.has_past();
  if (!have_we_past && !have_they_past) return as_first_members(ours, theirs);
  if (!have_they_past) return as_joiner_of(ours, theirs);
  if (!have_we_past) {
    if (!theirs.membership_history.contains(ours.self)) return {Relation::awaits_host};
    return as_joiner_of(theirs, ours);
  }
  // Each side would make the members of the other one joiners, and none would stay current.
  if (has_moved_without(ours, theirs) && has_moved_without(theirs, ours)) {
    return {Relation::separate};
  }
  const bool are_kin =
      ours.membership_history.history_id() == theirs.membership_history.history_id();
  if (are_kin || are_both_first_members(ours, theirs)) return as_kin(ours, theirs);
  // If one side knows all members of the other, it has admitted them, and they have not heard of it
  // yet.
  if (is_within(ours.membership_history, theirs.membership_history))
    return as_joiner_of(theirs, ours);
  if (is_within(theirs.membership_history, ours.membership_history))
    return as_joiner_of(ours, theirs);
  return {Relation::separate};
}

}
