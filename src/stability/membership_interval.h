#pragma once
// The range of stamps during which a node was a member. The horizon passes a record in this range
// only once every member holds it, so if a current member is missing the record, it must have been
// deleted. Records that the node wrote outside the range may not exist anywhere else.
//
//   ──────── since │ its records count │ until ────────▶
//            0: from the start               still: a member today, else forgotten

#include <algorithm>
#include <cstdint>
#include <limits>

#include "core/ids.h"
#include "core/stamp.h"

namespace starling::stability {

// Why a member was removed, which decides how its host may return. Ordered by strictness: if
// members have removed one id for different reasons, the strictest counts. For a removal by a host
// that was absent itself, see MembershipHistory::overrules.
enum class RemovalReason : std::uint8_t {
  absent,     // By the other members, as `forget_after` allows.
  left,       // By `leave`.
  forgotten,  // By `forget`.
  expelled,   // By `forget --expel`. The history contains all members that the expelling node knew.
};

struct MembershipInterval {
  static constexpr core::Hlc still{std::numeric_limits<std::uint64_t>::max()};

  core::NodeId id;
  core::Hlc since{};
  core::Hlc until = still;
  core::Hlc lost{};        // It has lost data stamped up to this timestamp; 0: none.
  RemovalReason reason{};  // Has no meaning for a member.
  core::NodeId former{};   // The previous id of its store in this cluster; zero: none.

  // The remaining fields are zero for a member. See "Hosts that return" in README.md.
  core::Hlc received{};  // The members have held all of its writes up to here, or their successors.
  core::Hlc newest{};    // No member has ever stored a later write of it.
  core::Hlc newest_at_removal{};  // Only later writes of it can have arrived below the horizon.
  // It was removed to let the members purge, and may return once the horizon has got here.
  core::Hlc returns_after{};

  constexpr bool is_member() const { return until == still; }
  constexpr bool is_expelled() const { return reason == RemovalReason::expelled; }
  // An operator has removed it, but has not declared it stolen.
  constexpr bool is_retired() const {
    return !is_member() && (reason == RemovalReason::left || reason == RemovalReason::forgotten);
  }
  // It was absent or has left, and the members have recorded what they had stored of it. Release
  // 0.4 did not record that, and would refuse the old writes that a host brings back.
  constexpr bool may_have_unseen_writes() const {
    return !is_member() && reason <= RemovalReason::left && newest != core::Hlc{};
  }
  constexpr bool may_return() const {
    return may_have_unseen_writes() && reason == RemovalReason::absent;
  }
  constexpr bool covers(core::Hlc stamped) const { return since < stamped && stamped <= until; }

  friend constexpr bool operator==(const MembershipInterval&, const MembershipInterval&) = default;
};

// The entry for an id that has been in use, but of which the members have never heard. It counts as
// absent, and all its writes are unseen.
constexpr MembershipInterval never_heard_of(MembershipInterval interval) {
  interval.until = {};
  interval.reason = RemovalReason::absent;
  interval.newest = {1};  // Zero would mean that nothing is known.
  return interval;
}

// The interval as release 0.4 knows it.
constexpr MembershipInterval without_return_times(MembershipInterval interval) {
  interval.received = interval.newest = interval.newest_at_removal = interval.returns_after = {};
  return interval;
}

// What remains of a removal that the members' own overrules. Its timestamps would say that they
// have stored writes which only the absent site holds.
constexpr MembershipInterval overruled(MembershipInterval interval) {
  interval.reason = RemovalReason::absent;
  return without_return_times(interval);
}

// Both intervals are true of one member, so only their intersection counts. Commutative,
// associative, idempotent.
constexpr MembershipInterval common_to(const MembershipInterval& a, const MembershipInterval& b) {
  return {.id = a.id,
          .since = std::max(a.since, b.since),
          .until = std::min(a.until, b.until),
          .lost = std::max(a.lost, b.lost),
          .reason = std::max(a.reason, b.reason),
          .former = std::max(a.former, b.former),
          .received = std::max(a.received, b.received),
          .newest = std::max(a.newest, b.newest),
          .newest_at_removal = std::max(a.newest_at_removal, b.newest_at_removal),
          .returns_after = std::max(a.returns_after, b.returns_after)};
}

}
