#include "node/replication/coverage_proofs.h"

#include <algorithm>

#include "core/guards.h"
#include "core/limits.h"
#include "gossip/limits.h"

namespace starling::node {

CoverageProofs::Watched* CoverageProofs::find(core::NodeId peer, Role role,
                                              reconcile::SessionId session) {
  const auto found = watched_.find({peer, role});
  if (found == watched_.end()) return nullptr;
  auto& watched = found->second;
  return watched.session == session && watched.epoch == epoch() && !watched.is_spoiled ? &watched
                                                                                       : nullptr;
}

void CoverageProofs::on_probe(core::NodeId peer, Role role, const reconcile::Probe& probe) {
  const auto cut = probe.basis.cut;
  auto& watched = watched_[{peer, role}];
  // A repair goes back to an earlier cut only before it has compared anything.
  if (watched.session == probe.session && watched.cut <= cut) return;
  watched = {.session = probe.session,
             .cut = cut,
             .frontier = frontier_gossip_.levels_at(cut, storage_.stability),
             .epoch = epoch(),
             .siblings_made = shared_.replica.merger.siblings_made()};
  // The tree lacks the writes that the store has not taken yet.
  watched.is_spoiled = cut < storage_.first_sendable() ||
                       !shared_.replica.writer.has_stored_up_to(core::end_of(cut));
}

void CoverageProofs::on_merged(core::NodeId peer, reconcile::SessionId session,
                               const replica::Merger::Merged& merged) {
  if (core::meets(core::Guard::cover_without_refusal,
                  merged.refused == 0 && !merged.has_passed_winners()))
    return;
  for (const auto role : {Role::initiator, Role::responder}) {
    if (auto* const watched = find(peer, role, session)) watched->is_spoiled = true;
  }
}

bool CoverageProofs::on_ended(const reconcile::Ended& ended) {
  const auto* const watched = find(ended.peer, Role::initiator, ended.session);
  if (watched == nullptr || !ended.has_moved_all) return false;
  const auto written = core::cut_of(storage_.index.largest_hlc()).second;
  if (ended.outcome == reconcile::Outcome::incomplete) {
    // Without recent writes nothing explains that the roots still differ.
    if (written + gossip::limits::proof_counts_cuts < watched->cut.second) return false;
    // A repair that began before the peer's answer would discard this proof.
    heartbeats_.on_repaired(ended.peer, {core::cut_of(shared_.clock.hlc()).second + 1});
  } else {
    // The next heartbeats will prove it, unless rumours always come after them.
    const auto frontier = storage_.stability.frontier_of(ended.peer).value_or(core::Cut{});
    const bool are_writes_paused = written < watched->cut.second;
    if (are_writes_paused || frontier.second + gossip::limits::awaited_cuts > watched->cut.second)
      return true;
  }
  give_word(ended.peer, Role::initiator, {.session = ended.session.value, .cut = watched->cut});
  return true;
}

// On a saturated link the word comes late, and the next repair is already due. If that one began
// first, its cut would be too early to confirm a partial proof.
void CoverageProofs::on_ended_by_peer(core::NodeId peer, reconcile::SessionId session) {
  const auto* const watched = find(peer, Role::responder, session);
  if (watched == nullptr || watched->has_given_word ||
      rumours_.load_of(peer) < gossip::Load::saturated)
    return;
  heartbeats_.on_repaired(peer, {core::cut_of(shared_.clock.hlc()).second + 1});
}

void CoverageProofs::on_covered(core::NodeId peer, const gossip::Covered& theirs) {
  const auto role = theirs.is_answer ? Role::initiator : Role::responder;
  const auto* const watched = find(peer, role, {theirs.session});
  const auto latest = core::cut_of(shared_.clock.hlc()).second + core::limits::cuts_kept;
  if (watched == nullptr || watched->cut != theirs.cut ||
      watched->cut > storage_.index.newest_cut() || watched->has_given_word != theirs.is_answer ||
      theirs.ended.second > latest) {
    return;
  }
  if (!theirs.is_answer) return give_word(peer, role, theirs);
  watched_.erase({peer, role});
  prove(peer, theirs);
}

void CoverageProofs::give_word(core::NodeId peer, Role role, gossip::Covered word) {
  watched_.at({peer, role}).has_given_word = true;
  shared_.replica.writer.request_lease(core::end_of(word.cut));
  shared_.out.after_synced([this, peer, role, word = std::move(word)]() mutable {
    auto* const watched = find(peer, role, {word.session});
    if (watched == nullptr) return;
    word.ended = std::max(word.ended, core::cut_of(shared_.clock.hlc()));
    word.is_partial |= storage_.index.has_removed_since(word.cut) ||
                       watched->siblings_made != shared_.replica.merger.siblings_made();
    word.is_answer = role == Role::responder;
    if (word.is_answer) prove(peer, word);
    word.frontier = std::move(watched->frontier);
    shared_.send_frame(peer, std::move(word));
  });
}

void CoverageProofs::prove(core::NodeId peer, const gossip::Covered& theirs) {
  auto& proven = proven_[peer];
  if (proven.epoch != epoch()) proven = {epoch()};
  const auto repair = proven.coverage.on_finished(
      {theirs.cut, theirs.ended,
       gossip::cuts_of(theirs.frontier, storage_.stability.member_count()), theirs.is_partial});
  heartbeats_.on_repaired(peer, theirs.ended);
  rumours_.on_covered(peer, theirs);
  deltas_.on_repaired(peer, theirs.cut);
  if (!repair) return;
  ++shared_.counters.coverage_proofs;
  progress_.record(peer, CoveringRepair{*repair});
}

// A repair may go on. If it were forgotten, its next probe would count as its first.
void CoverageProofs::on_terms_changed() {
  for (auto& [repair, watched] : watched_) watched.is_spoiled = true;
}

void CoverageProofs::on_link_ended(core::NodeId peer) {
  watched_.erase({peer, Role::initiator});
  watched_.erase({peer, Role::responder});
  proven_.erase(peer);
}

}
