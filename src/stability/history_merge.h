#pragma once
// Merges the membership histories of two nodes that have exchanged their positions. Each node
// applies the same rule independently and reaches the same result, no matter how often they meet or
// how long messages are delayed.
//
// The merged history uses the higher horizon. If one side did not know a member, that member's
// records count only above the horizon that side may have reached, because older ones may exist
// only on the other side. The member is then behind until it holds everything the others hold.
//
// The nodes stay separate if one is current, merging would raise its `since`, and the other's
// horizon is above its existing `since`. Otherwise it would set aside data that nobody deleted.

#include <cstdint>

#include "core/ids.h"
#include "core/stamp.h"
#include "stability/membership_history.h"

namespace starling::stability {

struct Position {
  core::NodeId self;
  MembershipHistory membership_history;
  core::Hlc horizon;
  // No horizon of this membership history is above this timestamp until this node acknowledges
  // more: the largest of its horizon, its acknowledgements, and the beginning of its own interval.
  core::Hlc reach;
  bool is_current = false;
};

enum class Relation : std::uint8_t {
  one,         // Use `membership_history` and `horizon` once they are durable.
  we_renew,    // We were forgotten and must join again under a new id.
  they_renew,  // The peer was forgotten and must join again under a new id.
  separate,    // An operator must decide which side joins the other.
};

struct MergedHistory {
  Relation relation;
  MembershipHistory membership_history{};
  core::Hlc horizon{};
};

MergedHistory merge_histories(const Position& ours, const Position& theirs);

}
