#pragma once
// The members of a cluster, each with the range of stamps in which its records count. Any node can
// admit or forget members at any time, and divergent histories are merged when two nodes meet
// (history_merge.h). A forgotten id never becomes a member again.

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "core/ids.h"
#include "core/stamp.h"
#include "stability/membership_interval.h"

namespace starling::stability {

// Covers all fields.
std::uint64_t hash_of(const MembershipInterval& interval);

class MembershipHistory {
 public:
  // In order of ids, forgotten members included.
  std::span<const MembershipInterval> intervals() const { return intervals_; }
  std::vector<MembershipInterval> forgotten() const;
  // Null if the id is unknown. Valid until the membership history changes.
  const MembershipInterval* find(core::NodeId id) const;
  // Whether `id` is a member that is not forgotten.
  bool contains(core::NodeId id) const;
  bool is_forgotten(core::NodeId id) const;
  // None if `id` is a member or unknown.
  std::optional<RemovalReason> removal_reason(core::NodeId id) const;
  // Whether the record was written within the interval of its origin. If so, and if a horizon has
  // passed it, every current member knew it.
  bool covers(core::NodeId origin, core::Hlc stamped) const;
  // Whether the write was made by a member that was later removed as absent, or has left. No
  // operator has distrusted such a host, so its deletes count however old they are.
  bool is_of_absent_or_left(const core::Stamp& write) const;
  // Whether, in addition, no member has ever stored it. Nobody can have deleted such a write, so it
  // may be merged even below the horizon.
  bool is_unseen(const core::Stamp& write) const;
  // Whether a write of such a host is newer than `held`, the live record that the members have
  // under its key. If they had stored the write and deleted it, `held` would have gone, too.
  bool is_unseen_successor(const core::Stamp& write, const core::Stamp& held) const;
  // Whether a store that had an earlier id in this cluster made this write under its new one, but
  // before it was admitted, and is yet to catch up. Any delete of such a write by a member is later
  // than `since`, so it cannot have been purged. The write counts as unseen.
  bool precedes_return(const core::Stamp& write, core::Hlc horizon) const;
  // Whether a generation that `writer` has written to began well after its last contact with the
  // members. They cannot know that generation then.
  bool began_during_absence(core::Hlc generation, core::NodeId writer) const;
  // For a write at or below the horizon: whether the members have held it, or a successor.
  bool was_received(const core::Stamp& write) const;
  // Whether this history has removed an id as absent that a returning host has retired meanwhile.
  // That host may hold the id's offline writes, which only the entry of an absent id lets merge.
  bool overrules(const MembershipInterval& brought) const;
  std::vector<core::NodeId> members() const;

  // If the id is known already, the intersection of both intervals counts.
  void add(const MembershipInterval& interval);
  // Adds many intervals, sorted by id. Runs in time linear in the size of both lists.
  void add(std::span<const MembershipInterval> intervals);
  // Forgets a member permanently. Records that it wrote after `known_to_all` may exist nowhere
  // else.
  void forget(core::NodeId id, core::Hlc known_to_all,
              RemovalReason reason = RemovalReason::forgotten);

  // Covers all fields, and is 0 for an empty history. Cached because it is read frequently.
  std::uint64_t hash() const { return sum_; }

  friend bool operator==(const MembershipHistory&, const MembershipHistory&) = default;

 private:
  std::vector<MembershipInterval> intervals_;  // In order of ids.
  std::uint64_t sum_ = 0;                      // The sum of the hashes of all intervals.
};

// Whether `next` invalidates the completeness of `self`, which happens if its interval starts
// later.
bool starts_from_nothing(core::NodeId self, const MembershipHistory& former,
                         const MembershipHistory& next);

// Returns the timestamp above which newcomers' records counted before, or count now. A newcomer is
// an id that `next` adds, or whose interval starts later in `next`. Returns none if a member lost
// data or was expelled, because earlier reports from members can then no longer be trusted.
std::optional<core::Hlc> joined_since(const MembershipHistory& former,
                                      const MembershipHistory& next);

}
