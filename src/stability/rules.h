#pragma once
// Pure functions that decide whether a node may accept, send or keep a record. A member is current
// if it holds everything at or below the horizon, and behind otherwise.
//
//   from    → to        at or below the horizon            above it
//   current → current   moves; a gain raises an alarm      moves
//   current → behind    moves                              moves
//   behind  → current   moves only if it is unseen;        moves
//                       else what the receiver lacks
//                       goes on the rescue list
//   behind  → behind    does not move                      moves
//
// A record is unseen if its writer was removed as absent, and no member has ever stored it: see
// MembershipHistory::is_unseen.
//
// The rules use the record's stamp rather than the amendment's, so an amended record is as old as
// its value. There are two exceptions. A node that holds that exact value always accepts its new
// TTL, and a node whose copy is unreadable accepts the same or a newer version from any member.

#include <algorithm>

#include "core/guards.h"
#include "core/ids.h"
#include "core/stamp.h"

namespace starling::stability {

// Whether a rumour may be accepted. Its sender may have been away while deletes were purged.
// `amends_ours`: it amends the version that the receiver holds.
inline bool accepts_rumour(core::Hlc horizon, core::Hlc stamped, bool amends_ours,
                           bool is_covered) {
  return core::meets(core::Guard::rumour_horizon, stamped > horizon || amends_ours) &&
         core::meets(core::Guard::rumour_interval, is_covered);
}

// Whether a record may move, in a session of one horizon and one roster.
inline bool may_move(core::Hlc horizon, core::Hlc stamped, bool is_giver_current) {
  return is_giver_current || core::meets(core::Guard::behind_gives_none, stamped > horizon);
}

// Whether a member that is behind moves its record to the rescue list, if a current member lacks it
// or holds an older version. Above the horizon the record is sent instead.
inline bool is_set_aside(core::Hlc horizon, core::Hlc stamped) {
  return !core::meets(core::Guard::behind_lets_go, stamped > horizon);
}

// Whether the members have probably never received a record that is set aside; otherwise they have
// probably deleted it. `former` is the store's previous id with its last acknowledgement. This is
// only a hint for the operator. No record is lost if it is wrong, so do not refine it.
inline bool is_unsent(const core::Stamp& made, bool is_covered, const core::Stamp& former) {
  return !is_covered || (made.origin == former.origin && made.hlc > former.hlc);
}

// Whether a new horizon proves that a copy of this store is in use. Above a member's `since`, the
// horizon advances only as far as that member has acknowledged, so a higher horizon means that
// another process acknowledged under our id. `acknowledged` is the highest acknowledgement that
// this store has ever sent.
inline bool shows_copy(core::Hlc horizon, core::Hlc acknowledged, core::Hlc since) {
  return core::holds(core::Guard::own_acknowledgement) && horizon > std::max(acknowledged, since);
}

// The timestamp up to which the store may purge tombstones. A node that is behind still needs its
// tombstones to reject old records.
inline core::Hlc purge_bound(core::Hlc horizon, core::Hlc completeness) {
  if (!core::holds(core::Guard::completeness_shield)) return horizon;
  return horizon < completeness ? horizon : completeness;
}

}
