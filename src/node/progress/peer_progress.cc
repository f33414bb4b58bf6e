#include "node/progress/peer_progress.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <variant>

#include "core/guards.h"
#include "node/limits.h"

namespace starling::node {
namespace {

// A node reports that it differs from its neighbours after this many cuts. Repairs take fewer.
constexpr std::uint64_t differs_for_long = 30;

SyncProblem problem_in(const gossip::Heartbeat& theirs, const stability::Stability& ours) {
  if (theirs.roster_hash != ours.roster_hash()) return SyncProblem::other_roster;
  if (theirs.horizon != ours.horizon()) return SyncProblem::other_horizon;
  return SyncProblem::none;
}

}

// ---- evidence -----------------------------------------------------------------------------------

void PeerProgress::record(core::NodeId peer, Evidence evidence) {
  std::visit([&](auto& one) { apply(peer, std::move(one)); }, evidence);
}

void PeerProgress::apply(core::NodeId peer, EqualHeartbeat&& equal) {
  const auto cut = equal.cut;
  // A frontier says what this node holds durably, so it waits for our own sync, too.
  shared_.out.after_synced(
      [this, peer, equal = std::move(equal), revision = stability_.revision()] {
        // Frontiers may have fallen meanwhile, as they do under a new roster.
        if (!core::meets(core::Guard::roster_restart, stability_.revision() == revision)) return;
        stability_.on_equal(peer, equal.cut, equal.relayed.frontier, equal.is_leased);
        stability_.on_compared(equal.cut, equal.relayed.compared);
        shared_.replica.writer.heard().on_frontiers();
      });
  callbacks_.on_equal_heartbeat(peer);
  raise_held(peer, cut);
}

void PeerProgress::apply(core::NodeId peer, const EqualAfterRepair& equal) {
  heartbeats_.on_equal(peer, equal.cut, equal.root);
}

void PeerProgress::apply(core::NodeId peer, const CoveringRepair& covering) {
  heartbeats_.on_covered(peer, covering.repair.cut);
  stability_.on_covered(peer, covering.repair);
  shared_.replica.writer.heard().on_frontiers();
  raise_held(peer, covering.repair.cut);
}

void PeerProgress::apply(core::NodeId peer, const MergedDelta& delta) {
  if (delta.in_sync_at != core::Cut{}) heartbeats_.on_covered(peer, delta.in_sync_at);
  stability_.on_covered(peer, delta.repair);
  shared_.replica.writer.heard().on_frontiers();
}

void PeerProgress::apply(core::NodeId peer, const DeliveredDelta& delta) {
  if (delta.in_sync_at != core::Cut{}) heartbeats_.on_covered(peer, delta.in_sync_at);
  raise_held(peer, delta.cut);
}

void PeerProgress::apply(core::NodeId peer, const SurveyedEqual& answer) {
  rows_[peer].surveyed = {.equal_at = answer.cut};
}

void PeerProgress::apply(core::NodeId peer, const SurveyedDifferent& answer) {
  auto& surveyed = rows_[peer].surveyed;
  if (shared_.clock.instant() >= surveyed.differs_until) surveyed.differs_since = answer.cut;
  surveyed.differs_until = answer.counts_until;
}

void PeerProgress::apply(core::NodeId peer, const SurveyedFrontier& answer) {
  rows_[peer].surveyed.frontier = answer.cut;
  if (answer.has_all_writes) raise_held(peer, answer.cut);
}

void PeerProgress::raise_held(core::NodeId peer, core::Cut cut) {
  const auto bound = core::end_of(cut);
  // Our tree lacks the records that the store has not taken yet. No comparison shows that the peer
  // holds them.
  if (!shared_.replica.writer.has_stored_up_to(bound)) return;
  shared_.rumours.on_equal(peer, bound);
  if (!neighbours_.is_large() && stability_.membership_history().contains(peer)) {
    auto& held = rows_[peer].held;
    held = std::max(held, bound);
  }
  callbacks_.on_held(peer, bound);
}

void PeerProgress::on_cut(core::Cut newest) {
  if (std::exchange(cut_, newest) == newest) return;
  cut_at_ = shared_.clock.instant();
  const auto& roster = stability_.membership_history();
  rows_.erase_if([&](const auto& row) { return !roster.contains(row.first); });
  if (neighbours_.is_large()) return;
  for (const auto id : roster.members()) {
    auto& highest = rows_[id].highest_frontier;
    highest = std::max(highest, stability_.compared_of(id));
  }
}

PeerProgress::Row PeerProgress::row_of(core::NodeId peer) const {
  const auto found = rows_.find(peer);
  return found == rows_.end() ? Row{} : found->second;
}

// ---- is it in sync? -----------------------------------------------------------------------------

std::optional<core::Cut> PeerProgress::in_sync_at(core::NodeId peer) const {
  const auto surveyed = row_of(peer).surveyed;
  auto cut = surveyed.equal_at;
  if (const auto* const heard = heartbeats_.peer(peer)) cut = std::max(cut, heard->equal_at);

  // Under steady writes no roots may match, but each node may have a frontier for the other. The
  // peer's frontier is known from a survey, or from its acknowledgement.
  const auto by_survey = std::min(surveyed.frontier, stability_.compared_of(peer));
  const auto covered = std::max(by_survey, stability_.covered_with(peer));
  if (covered != core::Cut{}) cut = std::max(cut, std::optional{covered});
  return cut;
}

core::Duration PeerProgress::age_of(core::Cut cut) const {
  const auto cuts = cut_.second - std::min(cut_, cut).second;
  return std::chrono::seconds{std::min<std::uint64_t>(cuts, UINT32_MAX)};  // It must not overflow.
}

EqualityFacts PeerProgress::facts_of(const membership::Member& member) const {
  const auto now = shared_.clock.instant();
  const auto row = row_of(member.id);
  EqualityFacts facts{.newest = shared_.replica.storage.index.newest_cut(),
                      .is_frozen = shared_.is_frozen(),
                      .in_sync_at = in_sync_at(member.id),
                      .within_reach_for = now - member.present_since,
                      .reported_for = now - std::max(member.unequal_since, member.present_since)};
  if (facts.in_sync_at > core::Cut{}) facts.proof_age = age_of(*facts.in_sync_at) + (now - cut_at_);
  if (now < row.surveyed.differs_until) facts.surveys_differ_since = row.surveyed.differs_since;
  if (const auto* const peer = heartbeats_.peer(member.id)) {
    facts.compared_directly_at = peer->equal_at;
    if (peer->differs) facts.heartbeats_differ_since = peer->differs_since;
    if (peer->heard) facts.heartbeat_problem = problem_in(*peer->heard, stability_);
  }
  if (neighbours_.is_large()) {
    // A neighbour may have been distant until now.
    const auto linked_for = now - neighbours_.linked_since(member.id);
    facts.within_reach_for = std::min(facts.within_reach_for, linked_for);
  } else {
    facts.frontier_age = age_of(std::max(row.highest_frontier, stability_.compared_of(member.id)));
    const auto members = stability_.member_count();
    facts.relays_max = members - std::min(members, neighbours_.linked().size() + 1);
  }
  return facts;
}

// The hosts of a site may be equal among themselves, and to nobody else.
std::vector<core::NodeId> PeerProgress::outward_neighbours() const {
  auto ids = neighbours_.linked();
  std::erase_if(ids, [this](core::NodeId id) { return !neighbours_.leads_out(id); });
  return ids;
}

bool PeerProgress::has_equal_neighbour() const {
  return std::ranges::any_of(outward_neighbours(), [this](core::NodeId id) {
    const auto* const member = members_.members().find(id);
    if (member == nullptr || reports_no_proof(member->condition)) return false;
    return facts_of(*member).proof_age <= limits::equality_counts_for;
  });
}

bool PeerProgress::is_uncompared_with(const membership::Member& member) const {
  // A proof with another spoke is worth no more than that spoke's own proofs.
  const bool are_spokes = neighbours_.acts_as_spoke() && member.role == membership::Role::spoke;
  if (are_spokes && reports_no_proof(member.condition)) return true;
  const auto facts = facts_of(member);
  return !facts.heartbeats_differ_since && facts.unproven_for() > limits::equality_counts_for;
}

membership::Condition PeerProgress::condition() const {
  const auto newest = shared_.replica.storage.index.newest_cut();
  const auto outward = outward_neighbours();
  std::size_t different = 0;
  std::size_t known = 0;
  std::size_t uncompared = 0;
  for (const auto id : outward) {
    const auto* const peer = heartbeats_.peer(id);
    const bool differs = peer != nullptr && peer->differs;
    if (differs && peer->differs_since.second + differs_for_long <= newest.second) ++different;
    const auto* const member = members_.members().find(id);
    if (member == nullptr) continue;
    ++known;
    if (is_uncompared_with(*member)) ++uncompared;
  }
  membership::Condition found = 0;
  if (2 * different > outward.size()) found |= membership::condition::differs;
  if (2 * uncompared > known) found |= membership::condition::uncompared;
  return found;
}

// ---- does it hold our writes? -------------------------------------------------------------------

core::Hlc PeerProgress::holds_our_writes_to(core::NodeId peer) const {
  const auto by_log = held_by_a_receiver([peer](core::NodeId id) { return id == peer; });
  return std::max(by_log, row_of(peer).held);
}

std::size_t PeerProgress::holders_of(core::Hlc written) const {
  if (neighbours_.is_large()) return shared_.rumours.held_by(written);
  std::size_t holders = 0;
  for (const auto& interval : stability_.membership_history().intervals()) {
    if (!interval.is_member() || interval.id == shared_.options.id) continue;
    if (holds_our_writes_to(interval.id) >= written) ++holders;
  }
  return holders;
}

}
