#pragma once
// Decides how two nodes that exchange their positions combine their membership histories. Each node
// decides by itself. Both apply the same rule and arrive at the same history, however often they
// meet and however late messages are.
//
// The histories unite under the larger horizon. If one side did not know a member, the records of
// that member count only above the horizon that this side may have reached; older ones may exist on
// the other side only. Such a member is behind until it holds everything that the others hold.
//
// Two nodes stay separate if one is current, the union would raise its `since`, and the other's
// horizon is above its present `since`. It would have to set aside data that nobody has deleted.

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
