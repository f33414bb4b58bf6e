#pragma once
// Decides whether a member counts as in sync, and if not, why and since when.
//
// A proof counts for limits::equality_counts_for. A distant member reports on its own proofs, and
// its report counts while this node has a proof with a neighbour.

#include <algorithm>
#include <cstddef>
#include <optional>

#include "node/api/status.h"

namespace starling::node {

struct EqualityFacts {
  // ---- this node
  core::Cut newest{};
  bool is_frozen = false;
  // A neighbour that leads to the other members has a recent proof.
  bool has_equal_neighbour = false;

  // ---- proofs
  std::optional<core::Cut> in_sync_at{};             // By any evidence.
  std::optional<core::Cut> compared_directly_at{};   // By heartbeats or repairs.
  core::Duration proof_age = core::Duration::max();  // Of `in_sync_at`.
  core::Duration within_reach_for{};

  // ---- differences. None: the last comparison of this kind found none.
  std::optional<core::Cut> heartbeats_differ_since{};
  std::optional<core::Cut> surveys_differ_since{};
  SyncProblem repair_problem = SyncProblem::none;
  // The roster or the horizon in the member's last heartbeat, if it is not ours.
  SyncProblem heartbeat_problem = SyncProblem::none;

  // ---- for a distant member
  core::Duration reported_for{};  // Since it began to report that it has no proof.
  // The time since records of the member were last known to arrive. None in a large cluster, where
  // frontiers move only while something waits to be purged.
  std::optional<core::Duration> frontier_age{};
  std::size_t relays_max = 0;  // So many members may lie between the two.

  // For how long the member has been within reach without a proof.
  core::Duration unproven_for() const { return std::min(proof_age, within_reach_for); }
};

// Whether a member with this condition says that it is not in sync with its own neighbours.
bool reports_no_proof(membership::Condition condition);

// Sets `equal_at`, `differs`, `is_outdated`, `unproven_for` and `sync_problem` from the facts and
// the other fields of the row.
void judge_equality(MemberStatus& row, const EqualityFacts& facts);

}
