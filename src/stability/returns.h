#pragma once
// Rules that keep hosts which return at the same time from undoing each other's deletes. See "Hosts
// that return" and "Full disks" in README.md.

#include <algorithm>
#include <set>

#include "core/ids.h"
#include "core/stamp.h"
#include "stability/membership_history.h"
#include "stability/stability.h"

namespace starling::stability {

// Whether a node that lacks this value may have purged its delete, although its horizon does not
// show that. `removed` is the id that it gave up, with its horizon, when a member refused it as
// absent. Until its roster shows that removal, it has only met hosts that were away, too.
inline bool may_have_purged(const Stability& own, core::NodeId removed, core::Hlc stamped) {
  const auto& history = own.membership_history();
  if (!history.contains(removed)) return false;
  // No horizon gets further than this: see shows_copy() in rules.h.
  return stamped <= std::max(own.acknowledged(), history.find(removed)->since);
}

// Whether another host could give some member a value whose delete only `self` holds, or may have
// done so already. That host is still absent, or the horizon has yet to pass its return.
inline bool may_others_return(const MembershipHistory& history, core::NodeId self,
                              core::Hlc horizon) {
  std::set<core::NodeId> have_returned;
  for (const auto& interval : history.intervals()) {
    if (!interval.former) continue;
    if (interval.id != self && interval.since >= horizon) return true;
    have_returned.insert(interval.former);
  }
  return std::ranges::any_of(history.intervals(), [&](const MembershipInterval& interval) {
    return interval.may_return() && !have_returned.contains(interval.id);
  });
}

// A node announces an early purge as a loss of data, which resets the frontiers of each member that
// hears of it. Under that roster, a frontier above zero thus proves that its member had heard.
constexpr MembershipInterval with_purge_announced(MembershipInterval own, core::Hlc horizon) {
  own.lost = std::max(horizon, core::Hlc{own.lost.value + 1});
  return own;
}

constexpr bool has_announced_purge(const MembershipInterval& member, core::Hlc horizon) {
  return member.lost != core::Hlc{} && member.lost >= horizon;
}

// Whether an early purge must wait even for this member that is behind. What it wrote before its
// admission merges whatever `newest` says. It has sent all that when it announces its own purge.
// `stored`: the newest of its writes that the purging node has stored.
constexpr bool may_bring_deleted_value(const MembershipInterval& behind, core::Hlc stored,
                                       core::Hlc horizon) {
  return stored != core::Hlc{} && !has_announced_purge(behind, horizon);
}

}
