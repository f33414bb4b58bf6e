#pragma once
// The rule of `forget_after`. In a roll call, a member asks who durably holds exactly its roster,
// standings included. If those members are a quorum, it may promote candidates, mark overdue
// members as expired, and remove those that are marked already.
//
// Any two quorums share a member, so the later one knows the whole roster of the earlier one. It
// therefore removes all members that the earlier one has removed, and two sides of a partition
// never forget each other. No clock takes part in this argument: time only says who is overdue.
// README.md has the reasons, and tests/model/forget_after_test.cc the model.

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "core/ids.h"
#include "membership/standing.h"

namespace starling::membership {

enum class Presence : std::uint8_t {
  present,
  away,
  overdue,  // Away for longer than `forget_after`, and able to return through the caller.
};

// A roll has one entry for each member of the roster, the caller included.
struct RollEntry {
  core::NodeId id;
  VoterStanding standing;
  Presence presence = Presence::away;
};
using Roll = std::span<const RollEntry>;

// Whether all missing members have handed over, or the voters that are present outnumber those
// that have not.
bool has_quorum(Roll roll);

struct RosterChanges {
  std::map<core::NodeId, VoterStanding> standings;
  std::vector<core::NodeId> removals;

  bool is_empty() const { return standings.empty() && removals.empty(); }
};
// What `caller` changes in its roster after this roll call. Empty without a quorum. The list of
// forgotten ids has `room` for this many more.
RosterChanges changes_after(Roll roll, core::NodeId caller, std::size_t room);

// Whether `self`, which has handed over at shutdown, should give up its vote. That is safe, but it
// needs a quorum to get the vote back. So it keeps a vote that is needed against missing members.
bool can_spare_vote(Roll roll, core::NodeId self);

}
