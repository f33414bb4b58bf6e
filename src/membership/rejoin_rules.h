#pragma once
// Decides whether a node that its cluster has removed may rejoin with a token, without an operator.
// The errors are clauses for operators.

#include <cstdint>

#include "core/result.h"
#include "membership/roster.h"

namespace starling::membership {

enum class Holdings : std::uint8_t {
  nothing_new,  // The store is empty, or has handed over all that it holds.
  own_changes,  // It may hold writes or deletes that no member has.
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

}
