#pragma once
// The members of a cluster and the range of stamps for which the records of each count. Any node
// can admit or forget members at any time. Histories that have diverged are combined when two nodes
// meet (history_merge.h). A forgotten id never becomes a member again.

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
  std::vector<core::NodeId> members() const;

  // If the id is known already, the intersection of both intervals counts.
  void add(const MembershipInterval& interval);
  // The same for many intervals at once, in order of ids. Takes time in proportion to both lists.
  void add(std::span<const MembershipInterval> intervals);
  // Forgets a member permanently. Records that it wrote after `known_to_all` may exist nowhere
  // else.
  void forget(core::NodeId id, core::Hlc known_to_all,
              RemovalReason reason = RemovalReason::forgotten);

  // Covers all fields; 0 for the empty history. Kept up to date, because it is asked for all the
  // time.
  std::uint64_t hash() const { return sum_; }

  friend bool operator==(const MembershipHistory&, const MembershipHistory&) = default;

 private:
  std::vector<MembershipInterval> intervals_;  // In order of ids.
  std::uint64_t sum_ = 0;                      // The sum of the hashes of all intervals.
};

// Whether the completeness of `self` becomes void under the next membership history. This is so if
// its interval begins later there.
bool starts_from_nothing(core::NodeId self, const MembershipHistory& former,
                         const MembershipHistory& next);

// Returns the reading above which the records of newcomers have counted so far, or count now. A
// newcomer is an id that `next` adds, or whose interval begins later in `next`. Returns none if
// nothing that members have told can be trusted any more: one has lost data, or was expelled.
std::optional<core::Hlc> joined_since(const MembershipHistory& former,
                                      const MembershipHistory& next);

}
