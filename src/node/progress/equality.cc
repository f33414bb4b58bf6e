#include "node/progress/equality.h"

#include <algorithm>
#include <chrono>

#include "gossip/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

// A member only lags if a recent proof has come, by any path, since its root began to differ.
bool only_lags(const MemberStatus& row, const EqualityFacts& facts, core::Cut differs_since) {
  if (row.is_frozen || facts.is_frozen) return false;
  if (facts.in_sync_at < differs_since) return false;
  return facts.in_sync_at->second + gossip::limits::proof_counts_cuts >= facts.newest.second;
}

bool differs_by_heartbeats(const MemberStatus& row, const EqualityFacts& facts) {
  // Only its neighbours get its heartbeats.
  if (row.is_distant) return (row.condition & membership::condition::differs) != 0;
  const auto& since = facts.heartbeats_differ_since;
  return since && !only_lags(row, facts, *since);
}

bool differs_by_survey(const MemberStatus& row, const EqualityFacts& facts) {
  if (row.is_linked) return false;  // Its heartbeats are fresher than a survey.
  const auto& since = facts.surveys_differ_since;
  if (!since) return false;
  // The link has gone down only after a later proof.
  if (!row.is_distant && facts.compared_directly_at >= since) return false;
  return !only_lags(row, facts, *since);
}

void judge_distant(MemberStatus& row, const EqualityFacts& facts) {
  if (reports_no_proof(row.condition)) {
    // A member reports that late.
    const auto delay = row.differs ? limits::equality_counts_for / 2 : limits::equality_counts_for;
    row.unproven_for = facts.reported_for + delay;
    return;
  }
  if (!row.is_outdated) return;

  // The member may be alive and equal within a group that exchanges no records with this one. Its
  // frontier shows that. Each relay may delay the frontier by one heartbeat.
  const auto relays = row.is_tcp_blocked ? 0 : facts.relays_max;
  const std::chrono::seconds transit{relays * gossip::limits::metered_heartbeat_cuts};
  if (facts.frontier_age && *facts.frontier_age > transit + limits::equality_counts_for) {
    const auto silent_for = std::min(*facts.frontier_age, facts.unproven_for());
    row.unproven_for = std::max<core::Duration>(silent_for - transit, {});
    return;
  }
  row.is_outdated = !facts.has_equal_neighbour;
}

SyncProblem sync_problem_in(const MemberStatus& row, const EqualityFacts& facts) {
  if (row.state != membership::MemberState::alive) return SyncProblem::none;
  if (row.clock_gap) return SyncProblem::other_clock;
  // Rosters and horizons differ for a moment at each change.
  const bool is_overdue = row.unproven_for > limits::equality_counts_for;
  if (is_overdue && facts.heartbeat_problem != SyncProblem::none) return facts.heartbeat_problem;
  if (row.differs) return facts.repair_problem;
  return is_overdue ? SyncProblem::no_roots : SyncProblem::none;
}

}

bool reports_no_proof(membership::Condition condition) {
  return (condition & (membership::condition::differs | membership::condition::uncompared)) != 0;
}

void judge_equality(MemberStatus& row, const EqualityFacts& facts) {
  row.equal_at = facts.in_sync_at;
  row.differs = differs_by_heartbeats(row, facts) || differs_by_survey(row, facts);
  row.is_outdated = facts.proof_age > limits::equality_counts_for;
  if (row.is_distant) return judge_distant(row, facts);
  if (row.is_equal()) return;
  row.unproven_for = facts.unproven_for();
  row.sync_problem = sync_problem_in(row, facts);
}

}
