#include "stability/membership_history.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/id_map.h"
#include "core/prng.h"
#include "core/record.h"
#include "stability/limits.h"

namespace starling::stability {

std::uint64_t hash_of(const MembershipInterval& interval) {
  std::uint64_t hash = 0;
  for (const auto number :
       {interval.id.value, interval.since.value, interval.until.value, interval.lost.value}) {
    hash = core::mix(hash ^ number);
  }
  if (interval.former) hash = core::mix(hash ^ interval.former.value);
  // Release 0.4 does not have these fields, so they must leave the hash alone while they are zero.
  std::uint64_t field = 0;
  for (const auto time :
       {interval.received, interval.newest, interval.returns_after, interval.newest_at_removal}) {
    ++field;
    if (time != core::Hlc{}) hash = core::mix(core::mix(hash + field) ^ time.value);
  }
  return interval.is_member() ? hash : core::mix(hash ^ std::to_underlying(interval.reason));
}

const MembershipInterval* MembershipHistory::find(core::NodeId id) const {
  const auto found = core::lower_bound_of(intervals_, id, &MembershipInterval::id);
  return found == intervals_.end() || found->id != id ? nullptr : &*found;
}

bool MembershipHistory::contains(core::NodeId id) const {
  const auto* interval = find(id);
  return interval != nullptr && interval->is_member();
}

bool MembershipHistory::is_forgotten(core::NodeId id) const {
  const auto* interval = find(id);
  return interval != nullptr && !interval->is_member();
}

std::optional<RemovalReason> MembershipHistory::removal_reason(core::NodeId id) const {
  if (!is_forgotten(id)) return std::nullopt;
  return find(id)->reason;
}

bool MembershipHistory::covers(core::NodeId origin, core::Hlc stamped) const {
  const auto* interval = find(origin);
  return interval != nullptr && interval->covers(stamped);
}

bool MembershipHistory::is_of_absent_or_left(const core::Stamp& write) const {
  const auto* const interval = find(write.origin);
  if (interval == nullptr || !interval->may_have_unseen_writes()) return false;
  // Before it joined, the writer was in another cluster, or its records have been judged already.
  return write.hlc > interval->since && core::holds(core::Guard::unseen_merges);
}

bool MembershipHistory::is_unseen(const core::Stamp& write) const {
  return is_of_absent_or_left(write) && write.hlc > find(write.origin)->newest;
}

bool MembershipHistory::is_unseen_successor(const core::Stamp& write,
                                            const core::Stamp& held) const {
  if (held >= write || !is_of_absent_or_left(write) || !core::holds(core::Guard::unseen_successor))
    return false;
  // A write that a host has brought back may have outlived the delete of its successor.
  const auto* const writer = find(held.origin);
  const bool has_come_in_time = writer != nullptr && writer->since < held.hlc &&
                                held.hlc <= std::max(writer->until, writer->newest_at_removal);
  return has_come_in_time || !core::holds(core::Guard::predecessor_in_time);
}

bool MembershipHistory::precedes_return(const core::Stamp& write, core::Hlc horizon) const {
  if (!contains(write.origin)) return false;
  const auto& interval = *find(write.origin);
  if (find(interval.former) == nullptr) return false;
  return std::max(write.hlc, horizon) <= interval.since && core::holds(core::Guard::unseen_merges);
}

bool MembershipHistory::began_during_absence(core::Hlc generation, core::NodeId writer) const {
  const auto margin_ms = std::min(generation.ms(), limits::last_contact_margin_ms);
  return is_unseen({core::Hlc::from_ms(generation.ms() - margin_ms), writer});
}

bool MembershipHistory::was_received(const core::Stamp& write) const {
  const auto* interval = find(write.origin);
  if (interval == nullptr) return false;
  return interval->since < write.hlc && write.hlc <= std::max(interval->until, interval->received);
}

bool MembershipHistory::overrules(const MembershipInterval& brought) const {
  if (!brought.is_retired()) return false;
  const auto* const known = find(brought.id);
  return known != nullptr && known->may_return();
}

std::vector<core::NodeId> MembershipHistory::members() const {
  std::vector<core::NodeId> members;
  for (const auto& interval : intervals_) {
    if (interval.is_member()) members.push_back(interval.id);
  }
  return members;
}

std::vector<MembershipInterval> MembershipHistory::forgotten() const {
  std::vector<MembershipInterval> forgotten;
  std::ranges::copy_if(intervals_, std::back_inserter(forgotten),
                       [](const MembershipInterval& interval) { return !interval.is_member(); });
  return forgotten;
}

void MembershipHistory::add(const MembershipInterval& interval) {
  const auto at = std::ranges::lower_bound(intervals_, interval.id, {}, &MembershipInterval::id);
  if (at == intervals_.end() || at->id != interval.id) {
    sum_ += hash_of(interval);
    intervals_.insert(at, interval);
  } else {
    sum_ -= hash_of(*at);
    *at = common_to(*at, interval);
    sum_ += hash_of(*at);
  }
}

void MembershipHistory::add(std::span<const MembershipInterval> intervals) {
  const auto known = std::exchange(intervals_, {});
  intervals_.reserve(known.size() + intervals.size());
  sum_ = 0;
  const auto take = [&](const MembershipInterval& interval) {
    STARLING_ASSERT(intervals_.empty() || intervals_.back().id < interval.id);
    intervals_.push_back(interval);
    sum_ += hash_of(interval);
  };
  auto ours = known.begin();
  for (const auto& theirs : intervals) {
    while (ours != known.end() && ours->id < theirs.id) take(*ours++);
    const bool is_known = ours != known.end() && ours->id == theirs.id;
    take(is_known ? common_to(*ours++, theirs) : theirs);
  }
  while (ours != known.end()) take(*ours++);
}

void MembershipHistory::forget(core::NodeId id, core::Hlc known_to_all, RemovalReason reason) {
  add({.id = id, .until = known_to_all, .reason = reason});
}

bool starts_from_nothing(core::NodeId self, const MembershipHistory& former,
                         const MembershipHistory& next) {
  const auto* before = former.find(self);
  const auto* after = next.find(self);
  if (before == nullptr || after == nullptr) return false;
  return before->since < after->since && core::holds(core::Guard::joiner_is_behind);
}

std::optional<core::Hlc> joined_since(const MembershipHistory& former,
                                      const MembershipHistory& next) {
  auto since = MembershipInterval::still;
  std::size_t known = 0;
  for (const auto& after : next.intervals()) {
    const auto* before = former.find(after.id);
    if (before != nullptr) ++known;
    const auto old = before != nullptr ? *before : MembershipInterval{after.id, after.since};
    if (after.lost != old.lost || after.is_expelled() != old.is_expelled()) return std::nullopt;
    if (before == nullptr || after.since != old.since)
      since = std::min({since, after.since, old.since});
  }
  return known == former.intervals().size() ? std::optional{since} : std::nullopt;
}

}
