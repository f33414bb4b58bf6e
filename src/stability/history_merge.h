#pragma once
// Decides how two nodes that exchange their positions combine their membership histories. Each node
// decides by itself. Both apply the same rule and arrive at the same history, however often they
// meet and however late messages are.
//
//   neither has a past (has_past())          one history; both are first members
//   each has purged with members of its own  separate, as copies of one disk may be
//   both have the same history id            one history, under the larger horizon
//   only one has a past                      that node is the host, the other its joiner
//   one knows all members of the other       the other was admitted already: it is a joiner
//   neither of these                         separate: an operator decides which side joins
//
// If one side did not know a member, the records of that member count only above the horizon that
// this side may have reached; older ones may exist on the other side only. A joiner discards its
// own horizon. It is behind until it holds everything that its host holds.

#include <cstdint>

#include "core/ids.h"
#include "core/stamp.h"
#include "stability/membership_history.h"

namespace starling::stability {

struct Position {
  core::NodeId self;
  MembershipHistory membership_history;
  core::Hlc horizon;
  // No horizon of this membership history is above this reading until this node acknowledges more:
  // the largest of its horizon, its acknowledgements, and the beginning of its own interval.
  core::Hlc reach;
};

enum class Relation : std::uint8_t {
  one,          // Use `membership_history` and `horizon` once they are durable.
  awaits_host,  // The peer must admit us first; it does when it gets our position.
  we_renew,     // We were forgotten and must join again under a new id.
  they_renew,   // The peer was forgotten and must join again under a new id.
  separate,     // An operator must decide which side joins the other.
};

struct MergedHistory {
  Relation relation;
  MembershipHistory membership_history{};
  core::Hlc horizon{};
};

MergedHistory merge_histories(const Position& ours, const Position& theirs);

}
