#include "stability/ttl_schedule.h"

#include <algorithm>
#include <set>

#include "core/prng.h"

namespace starling::stability {

void TtlSchedule::add(const TtlWrite& stored, core::Hlc stamp) {
  if (stored.mark == TtlMark::deleted) return;
  const auto& [seconds, number, kind, detail] = stored.document;
  auto& limit = limits_[{seconds, number}];
  if (kind == TtlDocument::Kind::limit) {
    limit.mark = stored.mark;
    limit.declared = stamp;
  } else if (kind == TtlDocument::Kind::confirmation) {
    limit.confirmed[{detail}] = stamp;
  } else if (!limit.end || detail < limit.end->value) {
    // A second end is written if the first decider was forgotten. Values may rely on the earlier.
    limit.end = core::Hlc{detail};
  }
}

std::optional<TtlLimit> TtlSchedule::limit_at(core::Hlc stamp) const {
  for (const auto& [name, limit] : limits_) {
    if (!limit.end || stamp <= *limit.end) return TtlLimit{name.seconds};
  }
  return std::nullopt;
}

std::optional<TtlLimit> TtlSchedule::certain_at(core::Hlc stamp) const {
  for (const auto& [name, limit] : limits_) {
    if (limit.end ? stamp <= *limit.end : limit.is_firm()) return TtlLimit{name.seconds};
  }
  return std::nullopt;
}

core::Hlc TtlSchedule::declared(TtlLimit ttl) const {
  core::Hlc newest;
  for (const auto& [name, limit] : limits_) {
    if (name.seconds != ttl.seconds) continue;
    newest = std::max(newest, limit.mark ? limit.declared : limit.end.value_or(core::Hlc{}));
  }
  return newest;
}

std::uint32_t TtlSchedule::history_hash() const {
  std::uint64_t hash = 0;
  for (const auto& [name, limit] : limits_) {
    if (hash == 0 && limit.is_firm()) break;
    hash = core::mix(core::mix(hash + name.seconds) + limit.end.value_or(core::Hlc{}).value);
    if (limit.is_firm()) return static_cast<std::uint32_t>(~hash);
  }
  return static_cast<std::uint32_t>(hash);
}

std::vector<TtlWrite> TtlSchedule::change_to(std::uint64_t seconds) const {
  std::vector<TtlWrite> writes;
  TtlDocument next{seconds};
  while (limits_.contains(next) && !limits_.at(next).is_firm()) ++next.number;
  if (seconds != 0 && !limits_.contains(next)) writes.push_back({next});
  for (const auto& [name, limit] : limits_) {
    const bool is_shorter = seconds == 0 || name.seconds < seconds;
    if (is_shorter && limit.is_firm()) writes.push_back({name, TtlMark::retiring});
  }
  return writes;
}

// The member that confirmed first. So a host that joins long after the end cannot set a later one.
std::optional<core::NodeId> TtlSchedule::Limit::decider(Members members) const {
  std::optional<core::Stamp> first;
  for (const auto member : members) {
    const auto found = confirmed.find(member);
    if (found == confirmed.end()) return std::nullopt;
    const core::Stamp stamp{found->second, member};
    if (!first || stamp < *first) first = stamp;
  }
  return first ? std::optional{first->origin} : std::nullopt;
}

std::vector<TtlWrite> TtlSchedule::duties_of(core::NodeId self, Members members,
                                             core::Hlc now) const {
  using Kind = TtlDocument::Kind;
  std::vector<TtlWrite> writes;
  for (const auto& [name, limit] : limits_) {
    if (limit.is_firm() || !limit.mark) continue;
    const TtlDocument confirmation{name.seconds, name.number, Kind::confirmation, self.value};
    if (limit.mark == TtlMark::plain) {
      // A host that did not know the limit may have declared it again.
      writes.push_back({name, TtlMark::retiring});
    } else if (limit.end) {
      if (limit.confirmed.contains(self)) writes.push_back({confirmation, TtlMark::deleted});
    } else if (!limit.confirmed.contains(self)) {
      writes.push_back({confirmation});
    } else if (limit.decider(members) == self) {
      writes.push_back({{name.seconds, name.number, Kind::end, now.value}});
    }
  }
  return writes;
}

std::vector<core::NodeId> TtlSchedule::awaited(Members members) const {
  std::set<core::NodeId> missing;
  for (const auto& [name, limit] : limits_) {
    if (limit.is_firm() || limit.end) continue;
    if (const auto decider = limit.decider(members)) missing.insert(*decider);
    for (const auto member : members) {
      if (!limit.confirmed.contains(member)) missing.insert(member);
    }
  }
  return {missing.begin(), missing.end()};
}

}
