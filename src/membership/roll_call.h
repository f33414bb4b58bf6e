#pragma once
// The quorum rule behind `forget_after`. In a roll call, a member asks which members durably hold
// exactly the same roster, including standings. If they form a quorum, the caller may promote
// candidates, mark overdue members as expired, and remove members that are already marked.
//
// Any two quorums overlap, so the later one knows the earlier one's entire roster and removes every
// member that it removed. As a result, the two sides of a partition never forget each other. This
// argument does not depend on clocks, which only determine who is overdue. See README.md for the
// reasoning and tests/model/forget_after_test.cc for the model.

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
  overdue,  // Away for too long (removal_policy.h), and able to return through the caller.
};

// A roll has one entry for each member of the roster, the caller included.
struct RollEntry {
  core::NodeId id;
  VoterStanding standing;
  Presence presence = Presence::away;
  // It is to be removed although it is present. It still votes in the roll call that marks it.
  bool blocks_purge = false;
};
using Roll = std::span<const RollEntry>;

// Whether all missing members have handed over, or the voters present outnumber the missing members
// that have not.
bool has_quorum(Roll roll);

struct RosterChanges {
  std::map<core::NodeId, VoterStanding> standings;
  std::vector<core::NodeId> removals;

  bool is_empty() const { return standings.empty() && removals.empty(); }
};
// What `caller` changes in its roster after this roll call. Empty without a quorum. The list of
// forgotten ids has the `capacity` for this many more.
RosterChanges changes_after(Roll roll, core::NodeId caller, std::size_t capacity);

// Whether `self` should give up its vote after handing over at shutdown. That is always safe, but
// regaining the vote takes a quorum, so it keeps a vote that is needed to outnumber missing
// members.
bool can_spare_vote(Roll roll, core::NodeId self);

}
