#include "membership/roll_call.h"

#include <algorithm>

#include "core/assert.h"

namespace starling::membership {
namespace {

struct RollCount {
  std::size_t voters = 0;  // These two are present.
  std::size_t established = 0;
  std::size_t missing = 0;
  // Missing members that have not handed over. Candidates count, because they may be voters by now.
  std::size_t rivals = 0;
};

RollCount count_roll(Roll roll) {
  RollCount count;
  for (const auto& [id, standing, presence, blocks_purge] : roll) {
    if (presence == Presence::present) {
      if (standing.is_voter()) ++count.voters;
      if (standing.is_established()) ++count.established;
    } else {
      ++count.missing;
      if (!standing.is_handed_over()) ++count.rivals;
    }
  }
  return count;
}

VoterStanding standing_in(Roll roll, core::NodeId id) {
  const auto entry = std::ranges::find(roll, id, &RollEntry::id);
  STARLING_ASSERT(entry != roll.end());
  STARLING_ASSERT(entry->presence == Presence::present);
  return entry->standing;
}

}

bool has_quorum(Roll roll) {
  const auto count = count_roll(roll);
  // Every chain of handovers ends here. This is also how a cluster gets its first voters.
  if (count.rivals == 0) return true;
  if (count.voters != count.rivals) return count.voters > count.rivals;
  // The other side has at most a tie, too. Only one side can have most of all members.
  return count.established > count.missing;
}

RosterChanges changes_after(Roll roll, core::NodeId caller, std::size_t capacity) {
  RosterChanges changes;
  const auto own = standing_in(roll, caller);
  if (own.is_expired() || own.is_handed_over() || !has_quorum(roll)) return changes;
  for (const auto& [id, standing, presence, blocks_purge] : roll) {
    // Even if it is back: an earlier quorum may have removed it.
    if (standing.is_expired()) changes.removals.push_back(id);
  }
  if (changes.removals.size() > capacity) return {};
  capacity -= changes.removals.size();
  // A marked member loses its vote. So present members go one at a time, and a quorum remains.
  const auto blocker = std::ranges::find_if(roll, [&](const RollEntry& entry) {
    if (entry.id == caller || entry.standing.is_expired()) return false;
    return entry.presence == Presence::present && entry.blocks_purge;
  });
  for (const auto& [id, standing, presence, blocks_purge] : roll) {
    const bool must_go =
        presence == Presence::overdue || (blocker != roll.end() && blocker->id == id);
    if (must_go && !standing.is_expired() && capacity > 0) {
      --capacity;
      changes.standings[id] = {standing.steps, VoterStanding::Tenure::expired};
    } else if (presence == Presence::present && standing.is_candidate()) {
      changes.standings[id] = {standing.in(VoterStanding::Phase::voter).steps,
                               VoterStanding::Tenure::established};
    }
  }
  return changes;
}

bool can_spare_vote(Roll roll, core::NodeId self) {
  if (!standing_in(roll, self).is_voter()) return true;
  const auto count = count_roll(roll);
  return count.rivals == 0 || count.voters > count.rivals;
}

}
