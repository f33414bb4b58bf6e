#include "reconcile/reconcile.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

// Cells are useless until all have arrived, whereas a walk repairs a part in each short contact.
constexpr std::size_t sessions_in_vain_max = 2;
constexpr core::Duration walks_for = std::chrono::seconds{30};

bool is_answer(const Message& message) {
  return std::holds_alternative<ProbeReply>(message) ||
         std::holds_alternative<DescendReply>(message) ||
         std::holds_alternative<PullReply>(message) || std::holds_alternative<PushReply>(message) ||
         std::holds_alternative<OfferReply>(message) ||
         std::holds_alternative<CellsReply>(message) || std::holds_alternative<SeekReply>(message);
}

bool is_fast(const Bulk& bulk, core::Instant now) {
  const auto seconds = static_cast<std::uint64_t>((now - bulk.since) / std::chrono::seconds{1});
  return bulk.bytes >= seconds * limits::fast_bulk_bytes_per_second;
}

bool ends_repairs(LocalState before, const LocalState& after) {
  before.is_ready = after.is_ready;
  if (!core::holds(core::Guard::session_horizon)) {
    before.horizon = after.horizon;
    before.roster_hash = after.roster_hash;
    before.is_current = after.is_current;
    before.is_large = after.is_large;
  }
  return before != after;
}

}

Reconcile::Reconcile(ReconcileOptions options, const merkle::Index& index, core::Prng prng)
    : options_{options},
      index_{index},
      prng_{prng.fork("sessions")},
      scheduler_{prng.fork("opening")},
      responder_{index, local_state_, bulk_throttle_} {
  if (options.repair_bytes_per_second == 0) return;
  const auto burst = limits::session_credit * core::limits::batch_bytes_max;
  pace_.emplace(pacing::BucketOptions{options.repair_bytes_per_second, burst}, core::Instant{});
}

void Reconcile::set_local_state(const LocalState& local_state, core::Instant now,
                                Effects& effects) {
  const bool ends = ends_repairs(local_state_, local_state);
  const bool has_space_again = local_state.has_free_space && !local_state_.has_free_space;
  local_state_ = local_state;
  if (ends) {
    for (auto& [id, session] : sessions_) {
      session->give_up(
          "this node's roster, horizon, disk state or freeze state changed, or it caught up or "
          "fell behind",
          now, effects);
    }
    responder_.close_repairs(effects);
    reap(now);
  }
  if (has_space_again) scheduler_.forget_failures();
}

// ---- opening ----------------------------------------------------------------------------------

void Reconcile::on_root_heard(core::NodeId peer, core::Cut cut, const merkle::Summary& root,
                              core::Instant now) {
  if (!has_repair_with(peer)) scheduler_.on_root_heard({peer, cut, root}, now);
}

void Reconcile::on_passed_winners(core::NodeId peer, const std::set<core::Bytes>& keys) {
  auto& winners = hints_[peer].passed_winners;
  for (const auto& key : keys) {
    if (winners.size() < limits::passed_winners_max) winners.insert(key);
  }
}

void Reconcile::push_passed_winners(SessionId session, const std::set<core::Bytes>& keys) {
  const auto found = sessions_.find(session);
  if (found != sessions_.end()) found->second->push_passed_winners(keys);
}

Session* Reconcile::session_with(core::NodeId peer) const {
  for (const auto& [id, session] : sessions_) {
    if (session->options().peer == peer) return session.get();
  }
  return nullptr;
}

bool Reconcile::has_repair_with(core::NodeId peer) const {
  return responder_.has_repair_from(peer) || session_with(peer) != nullptr;
}

std::size_t Reconcile::batch_bytes() const {
  std::size_t most = 0;
  for (const auto& [id, session] : sessions_) most = std::max(most, session->batch_bytes());
  return most;
}

bool Reconcile::may_open(const SessionOptions& options, core::Instant now) const {
  if (!local_state_.is_ready || local_state_.is_frozen) return false;
  if (has_repair_with(options.peer)) return false;
  const auto alike = std::ranges::count_if(sessions_, [&](const auto& one) {
    const auto& session = *one.second;
    return !session.is_paused() && session.options().replaces_rumours == options.replaces_rumours;
  });
  const auto most =
      options.replaces_rumours ? limits::replacing_sessions_max : limits::sessions_out_max;
  if (std::cmp_greater_equal(alike, most)) return false;
  return reason_to_decline_bulk(options.peer, now) == Responder::DeclineReason::none;
}

void Reconcile::repair_now(core::NodeId peer, core::Instant now, Effects& effects) {
  open({.peer = peer, .cut = index_.newest_cut()}, now, effects);
  reap(now);
}

void Reconcile::replace_rumours(core::NodeId peer, core::Instant now, Effects& effects) {
  open({.peer = peer, .cut = index_.newest_cut(), .replaces_rumours = true}, now, effects);
  reap(now);
}

// A candidate that is out of date or cannot be opened now is dropped. While the roots differ, the
// next heartbeat brings it again.
void Reconcile::open_due(core::Instant now, Effects& effects) {
  for (const auto& [peer, cut, root] : scheduler_.take_due(now)) {
    const bool is_stale = !index_.is_kept(cut) || index_.root(cut) == root;
    if (!is_stale) open({.peer = peer, .cut = cut}, now, effects);
  }
}

void Reconcile::open(SessionOptions options, core::Instant now, Effects& effects) {
  if (!may_open(options, now)) return;
  options.id = {prng_.next()};
  auto& hints = hints_[options.peer];
  const bool walks = now < std::exchange(hints.walks_until, std::nullopt).value_or(now);
  options.offers_sketch = !walks && hints.sessions_in_vain < sessions_in_vain_max;
  options.shares_link = hints.shared_round_trip.has_value() || options.replaces_rumours;
  options.is_metered = options_.is_metered(options.peer);
  options.round_trip = std::exchange(hints.shared_round_trip, {}).value_or(core::Duration{});
  options.passed_winners = std::exchange(hints.passed_winners, {});
  options.outline_records = options_.outline_records;
  const SessionContext context{index_, local_state_, present_cut_, pace_ ? &*pace_ : nullptr};
  auto& session = sessions_[options.id];
  session = std::make_unique<Session>(std::move(options), context, prng_.fork("session"));
  session->start(now, effects);
}

// ---- messages ---------------------------------------------------------------------------------

core::Result<void> Reconcile::on_message(core::NodeId from, Message message, core::Instant now,
                                         Effects& effects) {
  if (const auto* probe = std::get_if<Probe>(&message)) {
    on_probe(from, *probe, now, effects);
    return {};
  }
  const auto id = session_of(message);
  const bool is_ours = sessions_.contains(id) && sessions_.at(id)->options().peer == from;
  if (is_ours) return on_reply(from, std::move(message), now, effects);
  if (is_answer(message)) return {};  // The session ended here while the answer was on its way.
  return responder_.on_message(from, std::move(message), now, effects);
}

core::Result<void> Reconcile::on_reply(core::NodeId from, Message message, core::Instant now,
                                       Effects& effects) {
  const auto id = session_of(message);
  auto& session = *sessions_.at(id);
  const bool was_bulk = session.is_bulk();
  const bool gave_bulk = session.gives_bulk();
  auto good = session.on_message(std::move(message), now, effects);
  // Only the first answer shows how much a session has to move, so two bulk repairs may have been
  // opened together. One of them must end.
  if (!was_bulk && session.is_bulk() &&
      reason_to_decline_bulk(from, now) != Responder::DeclineReason::none)
    session.leave_to_others(now, effects);
  if (!gave_bulk && session.gives_bulk() && !bulk_throttle_.begin_copy(now)) {
    session.leave_to_others(now, effects);
  }
  if (good) scheduler_.on_heard(from);
  reap(now);
  if (!was_bulk) spare_costly(from, now, effects);
  return good;
}

std::vector<Bulk> Reconcile::bulks_beside(core::NodeId peer) const {
  auto bulks = responder_.bulks();
  for (const auto& [id, session] : sessions_) {
    if (session->is_bulk() && !session->is_paused())
      bulks.push_back({session->options().peer, session->started_at(), session->bytes_exchanged()});
  }
  std::erase_if(bulks, [peer](const Bulk& one) { return one.peer == peer; });
  return bulks;
}

void Reconcile::on_duplicates(core::NodeId peer, core::Instant now) {
  // Small repairs often bring records that rumours have just delivered.
  if (std::ranges::contains(bulks_beside({}), peer, &Bulk::peer))
    duplicates_until_ = now + limits::session_turn;
}

// Different roots do not show that spokes have different records: after a hub has lost its disk,
// each has nearly all. Only the records that arrive do.
std::size_t Reconcile::bulk_slots(core::NodeId peer, core::Instant now) const {
  const bool has_own_records = options_.is_costly(peer) && now >= duplicates_until_;
  return has_own_records ? limits::sessions_in_total_max : limits::bulks_max;
}

std::optional<core::NodeId> Reconcile::peer_past_its_turn(core::NodeId next,
                                                          core::Instant now) const {
  const auto bulks = bulks_beside(next);
  if (bulks.size() < bulk_slots(next, now)) return std::nullopt;
  const auto oldest = std::ranges::min(bulks, {}, &Bulk::since);
  return now >= oldest.since + limits::session_turn ? std::optional{oldest.peer} : std::nullopt;
}

// Such a spoke would otherwise ask again only after minutes, or when its download is complete.
void Reconcile::call_next_upload(core::Instant now, Effects& effects) {
  if (now < next_call_at_) return;
  for (const auto peer : responder_.downloaders()) {
    if (!options_.is_costly(peer)) continue;
    if (reason_to_decline_bulk(peer, now) != Responder::DeclineReason::none) continue;
    // One at a time: its upload will keep the others waiting for this long.
    next_call_at_ = now + limits::session_slow_after;
    return responder_.close_repairs(effects, peer);
  }
}

// In a mesh the next peer would bring the same records. In a star each spoke has its own.
Responder::DeclineReason Reconcile::reason_to_decline_bulk(core::NodeId peer,
                                                           core::Instant now) const {
  auto bulks = bulks_beside(peer);
  if (!options_.is_costly(peer))
    std::erase_if(bulks, [this](const Bulk& one) { return options_.is_costly(one.peer); });
  bool has_capacity = bulks.size() < bulk_slots(peer, now);
  for (const auto& bulk : bulks) {
    const auto are_alike = options_.are_alike(peer, bulk.peer);
    const bool is_slow = now >= bulk.since + limits::session_slow_after;
    if (are_alike.value_or(!is_slow)) return Responder::DeclineReason::busy;
    has_capacity &= are_alike.has_value() && is_slow;
    // After a partition, the roots of peers differ merely because their own repairs are under way.
    has_capacity &= options_.is_costly(peer) || !is_fast(bulk, now);
  }
  return has_capacity ? Responder::DeclineReason::none : Responder::DeclineReason::if_bulk;
}

void Reconcile::spare_costly(core::NodeId giver, core::Instant now, Effects& effects) {
  if (options_.is_costly(giver) || !std::ranges::contains(bulks_beside({}), giver, &Bulk::peer))
    return;
  for (const auto& bulk : bulks_beside(giver)) {
    if (options_.is_costly(bulk.peer)) leave_to_others(bulk.peer, now, effects);
  }
}

Responder::DeclineReason Reconcile::reason_to_decline(core::NodeId from, const Probe& probe,
                                                      core::Instant now) const {
  const bool has_own = session_with(from) != nullptr;
  // When only one side is behind, the session of that side continues.
  const bool is_its_turn = local_state_.is_current && !probe.is_current;
  if (has_own && options_.self < from && !is_its_turn) return Responder::DeclineReason::crossed;
  const auto decline_reason = reason_to_decline_bulk(from, now);
  const auto many = limits::outlines_to_take_over * options_.outline_records;
  const bool would_stream = many > 0 && probe.root.count > index_.newest().count + many &&
                            probe.is_current && local_state_.has_free_space;
  // Broken streams leave scattered records, whose ranges must be listed. In a very short contact
  // the lists may take all the time, but pushes get through. So every other session of the peer
  // stays.
  const bool may_refuse = index_.newest().count == 0 || probe.session.value % 2 == 0;
  const auto hints = hints_.find(from);
  const bool must_push =
      probe.is_current && hints != hints_.end() && !hints->second.passed_winners.empty();
  // If the probes have crossed, the peer refuses ours. So its session must continue, too.
  const bool takes_over =
      ((would_stream && may_refuse) || must_push) && may_open({.peer = from}, now);
  return takes_over ? Responder::DeclineReason::own_turn : decline_reason;
}

void Reconcile::on_probe(core::NodeId from, const Probe& probe, core::Instant now,
                         Effects& effects) {
  auto decline_reason = reason_to_decline(from, probe, now);
  const auto replaced = decline_reason == Responder::DeclineReason::if_bulk
                            ? peer_past_its_turn(from, now)
                            : std::nullopt;
  if (replaced) decline_reason = Responder::DeclineReason::none;
  const auto verdict = responder_.on_probe(from, probe, decline_reason, now, effects);
  if (verdict == Verdict::behind && decline_reason == Responder::DeclineReason::own_turn)
    return repair_now(from, now, effects);
  if (replaced && std::ranges::contains(responder_.bulks(), from, &Bulk::peer))
    leave_to_others(*replaced, now, effects);
  if (verdict == Verdict::differ) spare_costly(from, now, effects);
  if (verdict == Verdict::behind) on_root_heard(from, probe.basis.cut, probe.root, now);
}

void Reconcile::on_link_down(core::NodeId peer, core::Instant now, Effects& effects) {
  responder_.on_link_down(peer);
  if (auto* const session = session_with(peer)) session->on_link_down(now, effects);
  reap(now);
}

void Reconcile::on_messages_lost(core::NodeId peer, core::Instant now, Effects& effects) {
  responder_.close_repairs(effects, peer);
  if (auto* const session = session_with(peer))
    session->give_up("the link dropped messages", now, effects);
  reap(now);
}

void Reconcile::leave_to_others(core::NodeId peer, core::Instant now, Effects& effects) {
  responder_.close_repairs(effects, peer);
  if (auto* const session = session_with(peer)) session->leave_to_others(now, effects);
  reap(now);
}

void Reconcile::on_link_paused(core::NodeId peer) {
  responder_.on_link_paused(peer);
  if (auto* const session = session_with(peer)) session->pause();
}

void Reconcile::on_link_up(core::NodeId peer, core::Instant now) {
  scheduler_.on_heard(peer);
  responder_.on_link_up(peer, now);
  if (auto* const session = session_with(peer)) session->go_on(now);
}

void Reconcile::on_link_moved(core::NodeId peer, core::Instant now) {
  responder_.on_link_moved(peer, now);
  if (auto* const session = session_with(peer)) session->on_link_moved(now);
}

void Reconcile::on_part_moved(core::NodeId peer, core::Instant now) {
  responder_.on_part_moved(peer, now);
  if (auto* const session = session_with(peer)) session->on_part_moved(now);
}

// ---- time -------------------------------------------------------------------------------------

void Reconcile::on_time(core::Instant now, Effects& effects) {
  responder_.on_time(now);
  call_next_upload(now, effects);
  for (auto& [id, session] : sessions_) session->on_time(now, effects);
  reap(now);
  open_due(now, effects);
  reap(now);
}

std::optional<core::Instant> Reconcile::next_deadline() const {
  auto next = scheduler_.next_deadline();
  core::keep_earlier(next, responder_.next_deadline());
  for (const auto& [id, session] : sessions_) core::keep_earlier(next, session->next_deadline());
  return next;
}

void Reconcile::reap(core::Instant now) {
  std::erase_if(sessions_, [&](const auto& one) {
    const auto& session = *one.second;
    if (session.state() != Session::State::finished) return false;
    const auto& options = session.options();
    const bool is_done =
        session.outcome() != Outcome::refused && session.outcome() != Outcome::failed;
    auto& hints = hints_[options.peer];
    if (session.were_cells_in_vain()) ++hints.sessions_in_vain;
    if (session.outcome() == Outcome::incomplete) hints.walks_until = now + walks_for;
    if (is_done) {
      hints.sessions_in_vain = 0;
      // A partial proof needs a second repair that begins after the first has ended.
      scheduler_.on_done(options.peer,
                         options.shares_link ? core::Cut{present_cut_.second - 1} : session.cut());
    } else if (session.outcome() == Outcome::refused && !session.is_for_others()) {
      scheduler_.on_refused(options.peer, now);
    } else {  // Also when the rest cannot move now: retry less and less often.
      scheduler_.on_failed(options.peer, session.was_unreachable(), now);
    }
    return true;
  });
}

void Reconcile::check_invariants() const {
  for (const auto& [id, session] : sessions_) session->check_invariants();
}

}
