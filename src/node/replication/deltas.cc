#include "node/replication/deltas.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "gossip/limits.h"
#include "stability/replacement.h"

namespace starling::node {

// ---- chains -------------------------------------------------------------------------------------

// A repair is partial because of records that were stored after its cut. The first delta has them.
void Deltas::on_repaired(core::NodeId peer, core::Cut cut) {
  if (!storage_.are_all_upgraded) return;  // Release 0.4 knows no deltas.
  const auto found = chains_.find(peer);
  if (found != chains_.end() && found->second.used_at && is_valid(found->second)) {
    // The peer may have ended its half of the chain, and then begins a new one at this cut.
    auto& chain = found->second;
    chain.repaired_at = clock_.instant();
    chain.ours.until = std::max(chain.ours.until, core::end_of(cut));
    chain.theirs.until = std::max(chain.theirs.until, core::end_of(cut));
    return;
  }
  // A partial repair proves no cut yet.
  const Held held{.until = core::end_of(cut), .cut = {}};
  chains_.insert_or_assign(peer, Chain{.number = ++chains_begun_,
                                       .epoch = epoch_of(storage_.stability),
                                       .horizon = storage_.stability.horizon(),
                                       .began = held.until,
                                       .repaired_at = clock_.instant(),
                                       .ours = held,
                                       .theirs = held});
}

bool Deltas::is_valid(const Chain& chain) const {
  const auto now = clock_.instant();
  if (chain.epoch != epoch_of(storage_.stability)) return false;
  if (shared_.is_frozen()) return false;
  // No peer sends again what this node has lost. Once a loss is recorded, the epoch changes.
  if (storage_.has_lost() || storage_.last_placeholder_at >= chain.began) return false;
  if (chain.in_flight && now >= chain.in_flight->since + gossip::limits::delta_timeout)
    return false;
  return now < chain.repaired_at + 2 * gossip::limits::repair_beside_deltas_every;
}

Deltas::Chain* Deltas::find(core::NodeId peer, std::uint64_t number) {
  const auto found = chains_.find(peer);
  if (found == chains_.end() || found->second.number != number) return nullptr;
  return is_valid(found->second) ? &found->second : nullptr;
}

bool Deltas::replaces_repairs(core::NodeId peer) const {
  const auto found = chains_.find(peer);
  if (found == chains_.end()) return false;
  const auto& chain = found->second;
  const auto now = clock_.instant();
  if (now >= chain.repaired_at + gossip::limits::repair_beside_deltas_every) return false;
  // The writes have paused. Roots can still differ, for example by the tombstone of an element that
  // one side has overwritten and then removed with its collection.
  if (chain.has_sent_nothing && chain.has_received_nothing) return false;
  if (chain.in_flight || rumours_.load_of(peer) == gossip::Load::left_to_repair) return true;
  return chain.used_at && now < *chain.used_at + gossip::limits::next_delta_expected_within;
}

// The log must have been running at the cut of the repair that starts a chain.
void Deltas::review_log() {
  const auto is_saturated = [this](core::NodeId peer) {
    return rumours_.load_of(peer) >= gossip::Load::saturated;
  };
  if (storage_.are_all_upgraded && std::ranges::any_of(shared_.links.up(), is_saturated))
    keep_log();
  if (clock_.instant() >= logs_until_) log_.stop();
}

void Deltas::keep_log() {
  log_.start(std::max(clock_.hlc(), storage_.index.largest_hlc()));
  logs_until_ = clock_.instant() + gossip::limits::delta_log_kept_for;
}

// ---- sending ------------------------------------------------------------------------------------

void Deltas::on_cut(core::FunctionRef<bool(core::NodeId)> is_allowed) {
  review_log();
  std::erase_if(chains_, [&](const auto& one) {
    return !log_.is_running() || !is_valid(one.second) || !is_allowed(one.first);
  });

  // The number of deltas in flight is limited, so the link that has waited longest comes first.
  std::set<std::pair<core::Hlc, core::NodeId>> due;
  std::size_t in_flight = 0;
  for (const auto& [peer, chain] : chains_) {
    if (!shared_.links.is_up(peer)) continue;
    if (chain.used_at) rumours_.on_deltas_possible(peer);
    if (chain.in_flight) {
      ++in_flight;
    } else if (chain.owes_answer || rumours_.load_of(peer) == gossip::Load::left_to_repair) {
      due.emplace(chain.ours.until, peer);
    }
  }
  for (const auto peer : std::views::values(due)) {
    if (in_flight++ >= gossip::limits::deltas_in_flight_max) return;
    begin_delta(peer, chains_.at(peer));
  }
}

// The snapshot waits for the open batch. That may hold local writes of the cut, or replace a value
// that peers must never see without its TTL.
void Deltas::begin_delta(core::NodeId peer, Chain& chain) {
  const auto cut = storage_.index.newest_cut();
  chain.in_flight = {.held = {.until = {}, .cut = cut}, .since = clock_.instant()};
  chain.owes_answer = false;
  auto& writer = shared_.replica.writer;
  writer.request_lease(core::end_of(cut));
  writer.unsent().begin_read();
  shared_.out.after_written([this, peer, number = chain.number] {
    if (auto* const same = find(peer, number)) send_delta(peer, *same);
    shared_.replica.writer.unsent().end_read();
  });
}

void Deltas::send_delta(core::NodeId peer, Chain& chain) {
  const auto own_held = progress_.held_by_a_receiver([peer](auto id) { return id == peer; });
  auto records = log_.delta_for(peer, chain.ours.until, own_held);
  if (!records) return end_chain(peer);
  for (const auto& [key, record] : *records) shared_.replica.writer.on_sent_to_peer(record);
  rumours_.on_repair_sent(peer, *records);
  shared_.counters.exchanged_out += records->size();
  chain.has_sent_nothing = records->empty();

  auto& held = chain.in_flight->held;
  held.until = clock_.hlc();
  chain.used_at = clock_.instant();
  const auto& stability = storage_.stability;
  gossip::Delta delta{.from = chain.ours.until,
                      .until = held.until,
                      .cut = held.cut,
                      .frontier = frontier_gossip_.levels_of_snapshot(held.cut, stability),
                      .roster_hash = stability.roster_hash(),
                      .horizon = stability.horizon(),
                      .wants_answer = rumours_.load_of(peer) == gossip::Load::left_to_repair,
                      .records = *std::move(records)};
  // Local writes and the lease must be durable before they leave.
  shared_.out.after_synced([this, peer, number = chain.number, delta = std::move(delta)]() mutable {
    if (find(peer, number) == nullptr) return;
    rumours_.receiver().acknowledge(peer);  // The answer then omits what rumours have brought.
    shared_.send_frame(peer, std::move(delta));
  });
}

void Deltas::on_ack(core::NodeId peer, const gossip::DeltaAck& ack) {
  const auto found = chains_.find(peer);
  if (found == chains_.end()) return;
  auto& chain = found->second;
  if (ack.until == core::Hlc{}) return;  // It would match a delta that awaits its snapshot.
  if (!chain.in_flight || chain.in_flight->held.until != ack.until) return;
  if (!ack.is_held || !is_valid(chain)) return end_chain(peer);
  const auto [held, since] = *std::exchange(chain.in_flight, std::nullopt);
  chain.ours = {.until = std::max(chain.ours.until, held.until), .cut = held.cut};
  chain.used_at = clock_.instant();
  rumours_.on_delta_delivered(peer, clock_.instant() - since);
  progress_.record(peer, DeliveredDelta{.cut = held.cut, .in_sync_at = chain.in_sync_at()});
}

// ---- receiving ----------------------------------------------------------------------------------

Deltas::Chain* Deltas::continued_by(core::NodeId peer, const gossip::Delta& delta) {
  const auto found = chains_.find(peer);
  if (found == chains_.end() || !is_valid(found->second)) return nullptr;
  if (delta.from > found->second.theirs.until) return nullptr;
  const auto& stability = storage_.stability;
  if (delta.roster_hash != stability.roster_hash()) return nullptr;
  // The delta lacks the deletes that its sender has purged since the repair.
  if (delta.horizon > std::max(found->second.horizon, stability.completeness())) return nullptr;
  // No frontier may pass a cut that has not ended here.
  if (delta.cut >= core::cut_of(clock_.hlc())) return nullptr;
  return &found->second;
}

void Deltas::on_delta(core::NodeId peer, gossip::Delta delta, bool is_allowed) {
  if (!is_allowed || rumours_.receiver().refuses()) return reject(peer, delta);
  // A peer that does not wait for acknowledgements must not fill the memory.
  if (!merging_.insert(peer).second) return reject(peer, delta);
  keep_log();
  auto records = std::exchange(delta.records, {});
  auto* const chain = continued_by(peer, delta);
  if (chain != nullptr) {
    chain->used_at = clock_.instant();
    chain->has_received_nothing = records.empty();
  } else {
    // The records are still of use, but the elements of a replacement may be in a missing delta.
    std::erase_if(records, [](const ports::KeyedRecord& one) {
      return stability::is_replacement(one.key, one.record.head);
    });
  }

  // Versions before these records may be missing from the history.
  shared_.gaps.on_repaired(records);
  auto finish = [this, peer, number = chain != nullptr ? chain->number : 0, count = records.size(),
                 heads = log_.heads_of(records),
                 delta = std::move(delta)](replica::Merger::Merged merged) mutable {
    merging_.erase(peer);
    shared_.counters.exchanged_in += merged.taken;
    shared_.counters.exchanged_known += count - std::min(count, merged.taken + merged.refused);
    log_.on_held_by(peer, heads);
    // Only a repair can bring the peer a winner that the horizon has passed.
    if (merged.refused > 0 || merged.has_passed_winners()) return reject(peer, delta);
    shared_.out.after_synced(
        [this, peer, number, delta = std::move(delta)] { confirm(peer, number, delta); });
  };
  shared_.replica.merger.merge_rumours(std::move(records), std::move(finish));
}

void Deltas::confirm(core::NodeId peer, std::uint64_t number, const gossip::Delta& delta) {
  auto* const chain = find(peer, number);
  if (chain == nullptr) return reject(peer, delta);
  chain->theirs = {.until = std::max(chain->theirs.until, delta.until), .cut = delta.cut};
  chain->owes_answer |= delta.wants_answer;
  shared_.send_frame(peer, gossip::DeltaAck{.until = delta.until, .is_held = true});
  ++shared_.counters.coverage_proofs;
  const stability::FinishedRepair repair{
      .cut = delta.cut,
      .ended = core::cut_of(std::max(clock_.hlc(), storage_.index.largest_hlc())),
      .frontier = gossip::cuts_of(delta.frontier, storage_.stability.member_count())};
  progress_.record(peer, MergedDelta{.repair = repair, .in_sync_at = chain->in_sync_at()});
}

void Deltas::reject(core::NodeId peer, const gossip::Delta& delta) {
  end_chain(peer);
  shared_.send_frame(peer, gossip::DeltaAck{.until = delta.until, .is_held = false});
}

}
