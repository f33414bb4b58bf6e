#pragma once
// Decides whether a node that was removed from its cluster may rejoin automatically with a token.
// Error details are clauses that the caller embeds in a message to the operator.

#include "core/result.h"
#include "membership/roster.h"

namespace starling::membership {

struct Holdings {
  bool is_empty = false;
  core::NodeId handed_over_to{};  // This host has taken over all data of the store; zero: none.
};

core::Result<void> may_rejoin(stability::RemovalReason reason, Holdings holdings);

struct Rejoin {
  core::NodeId self;
  Holdings holdings;
  const Roster& ours;
  const Roster& theirs;         // Of the member that would admit this node.
  core::BytesView inviter_key;  // The hash of that member's key.
  bool is_confirmed = true;     // This node: see "Who vouches for a key" in identity/README.md.
};
// Both functions assume that the caller has authenticated the inviter, so that `theirs` is honest.
core::Result<void> may_rejoin(const Rejoin& rejoin);
// Whether a node that the inviter still lists as a member may accept the inviter without a voucher.
// It may not if the inviter is a copy of, or was invited by, a host that an operator removed.
core::Result<void> may_link_to_inviter(const Rejoin& rejoin);

}
