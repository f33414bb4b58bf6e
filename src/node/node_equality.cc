// The part of Node that gives "equal" an age. A proof counts for a minute. A distant member reports
// on its own proofs, and its report counts while this node has a proof with a neighbour.

#include <algorithm>
#include <chrono>

#include "gossip/limits.h"
#include "node/limits.h"
#include "node/node.h"

namespace starling::node {
namespace {

bool reports_no_proof(const membership::Member& member) {
  return (member.condition &
          (membership::condition::differs | membership::condition::uncompared)) != 0;
}

}

core::Duration Node::age_of_proof(core::NodeId id) const {
  const auto* const heard = heartbeats_.peer(id);
  const auto surveyed = surveys_.result_for(id);
  const auto direct =
      std::max(heard == nullptr ? std::nullopt : heard->equal_at, surveyed.equal_at);
  const auto cut = std::max(
      {direct.value_or(core::Cut{}), surveyed.covered_at, storage_.stability.covered_with(id)});
  const auto cuts = cut_.second - std::min(cut_, cut).second;
  if (cut == core::Cut{} || cuts > UINT32_MAX) return core::Duration::max();
  return std::chrono::seconds{cuts} + (clock_.instant() - cut_at_);
}

core::Duration Node::unproven_for(const membership::Member& member) const {
  auto since = member.present_since;
  // A neighbour in a large cluster may have been distant until now.
  if (neighbours_.is_large()) since = std::max(since, neighbours_.linked_since(member.id));
  return std::min(age_of_proof(member.id), clock_.instant() - since);
}

bool Node::has_equal_neighbour() const {
  return std::ranges::any_of(neighbours_.linked(), [this](core::NodeId id) {
    const auto* const member = members_.members().find(id);
    return member != nullptr && neighbours_.leads_out(id) && !reports_no_proof(*member) &&
           age_of_proof(id) <= limits::equality_counts_for;
  });
}

bool Node::is_uncompared() const {
  std::int64_t balance = 0;
  for (const auto id : neighbours_.linked()) {
    const auto* const member = members_.members().find(id);
    if (member == nullptr || !neighbours_.leads_out(id)) continue;
    const auto* const heard = heartbeats_.peer(id);
    const bool is_overdue = (heard == nullptr || !heard->differs) &&
                            unproven_for(*member) > limits::equality_counts_for;
    const bool is_dead_end = neighbours_.acts_as_spoke() &&
                             member->role == membership::Role::spoke && reports_no_proof(*member);
    balance += is_overdue || is_dead_end ? 1 : -1;
  }
  return balance > 0;
}

// A new roster lowers the frontiers for the sake of deletes. The old ones still show that records
// were arriving.
void Node::remember_frontiers() {
  if (neighbours_.is_large()) return;
  highest_frontiers_.erase_if([this](const auto& one) { return !roster().contains(one.first); });
  for (const auto id : roster().ids()) highest_frontiers_[id] = highest_frontier_of(id);
}

core::Cut Node::highest_frontier_of(core::NodeId id) const {
  const auto present = storage_.stability.compared_of(id);
  const auto former = highest_frontiers_.find(id);
  return former == highest_frontiers_.end() ? present : std::max(present, former->second);
}

void Node::add_age(MemberStatus& row, const membership::Member& member, bool trusts_reports) const {
  row.is_outdated = age_of_proof(row.id) > limits::equality_counts_for;
  if (row.is_distant) {
    // The member may be alive and equal within a group that exchanges no records with this one. In
    // a small cluster its frontier shows that. Each further hop may delay it by one heartbeat.
    if (row.is_outdated && !neighbours_.is_large()) {
      const auto& stability = storage_.stability;
      const auto hops = stability.member_count() - neighbours_.linked().size() - 1;
      const std::chrono::seconds transit{
          row.is_tcp_blocked ? 0 : hops * gossip::limits::metered_heartbeat_cuts};
      const auto frontier = std::min(highest_frontier_of(row.id), cut_);
      const std::chrono::seconds age{
          std::min<std::uint64_t>(cut_.second - frontier.second, UINT32_MAX)};
      if (age > transit + limits::equality_counts_for && !reports_no_proof(member)) {
        trusts_reports = false;
        row.unproven_for = std::max<core::Duration>(
            std::min<core::Duration>(age, unproven_for(member)) - transit, {});
      }
    }
    row.is_outdated &= !trusts_reports || reports_no_proof(member);
    if (!reports_no_proof(member)) return;
    // A member reports that late.
    const auto delay = row.differs ? limits::equality_counts_for / 2 : limits::equality_counts_for;
    row.unproven_for =
        clock_.instant() - std::max(member.unequal_since, member.present_since) + delay;
  } else if (!row.is_equal()) {
    row.unproven_for = unproven_for(member);
    row.sync_problem = sync_problem_of(row);
  }
}

SyncProblem Node::sync_problem_of(const MemberStatus& row) const {
  if (row.state != membership::MemberState::alive) return SyncProblem::none;
  if (row.clock_gap) return SyncProblem::other_clock;
  const auto of_repairs = sessions_.sync_problem_of(row.id);
  // Rosters and horizons differ for a moment at each change.
  if (row.unproven_for <= limits::equality_counts_for)
    return row.differs ? of_repairs : SyncProblem::none;
  if (const auto* const peer = heartbeats_.peer(row.id); peer != nullptr && peer->heard) {
    if (peer->heard->roster_hash != storage_.stability.roster_hash())
      return SyncProblem::other_roster;
    if (peer->heard->horizon != storage_.stability.horizon()) return SyncProblem::other_horizon;
  }
  return row.differs ? of_repairs : SyncProblem::no_roots;
}

}
