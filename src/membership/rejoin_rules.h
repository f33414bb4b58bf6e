#pragma once
// Decides whether a node that its cluster has removed may rejoin with a token, without an operator.
// The errors are clauses for operators.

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
};
core::Result<void> may_rejoin(const Rejoin& rejoin);
// For a node that the inviter still counts: whether it may accept the inviter without a voucher.
// It must not if the inviter is a copy or an invitee of a host that an operator has removed.
bool may_link_to_inviter(const Rejoin& rejoin);

}
