#include "node/replication/rumour_traffic.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "gossip/coalescing.h"

namespace starling::node {

void RumourTraffic::on_link(core::NodeId peer, LinkChange change) {
  // Nobody forwards old records, so the log would send them over every link that returns. A node
  // gives only a few copies by repair (reconcile/responder/bulk_throttle.h), and their receivers
  // pass them on.
  const bool has_come_up = change == LinkChange::up || change == LinkChange::resumed;
  if (has_come_up && neighbours_.is_large()) log_.drop_before(forwarding_.oldest_forwarded());
  note_outage(peer, change);
  loads_.on_link(peer, change);
  receiver_.on_link(peer, change);
  sender_.on_link(peer, change);
}

core::Hlc RumourTraffic::newest_missed(core::NodeId peer) const {
  return std::max(log_.gap_end(peer), receiver_.missed_delete(peer));
}

core::Result<void> RumourTraffic::on_rumours(core::NodeId peer, gossip::Rumours rumours) {
  const bool is_awaited = rumours.route == gossip::Route::own && rumours.is_awaited;
  STARLING_TRY(receiver_.on_rumours(peer, std::move(rumours)));
  if (is_awaited) sender_.on_peer_waits();
  return {};
}

void RumourTraffic::on_wait(const LocalWait& wait) {
  waits_.on_wait(wait);
  if (waits_.size() > 0) sender_.hurry();
}

core::Result<void> RumourTraffic::on_ack(core::NodeId peer, const gossip::RumourAck& ack) {
  STARLING_TRY(sender_.on_ack(peer, ack));
  has_news_ |= !ack.is_of_forwarded;
  return {};
}

void RumourTraffic::on_held(core::NodeId peer, core::Hlc bound) {
  // Do not spend a scarce link on forwarding what the peer has already.
  if (loads_.of(peer) >= gossip::Load::saturated) forwarding_.on_complete(peer, bound);
  has_news_ = true;
}

void RumourTraffic::on_differs(core::NodeId peer) {
  const auto* const known = heartbeats_.peer(peer);
  STARLING_ASSERT(known != nullptr && !known->unmatched.empty());
  receiver_.acknowledge(peer);  // The peer's repair waits for unacknowledged rumours.
  const auto newest = core::end_of(storage_.index.newest_cut());
  if (log_.is_behind(peer, newest)) loads_.on_sign_of_delay();

  // Late rumours can still make an earlier root match, so a link that lags by a few seconds needs
  // no rounds. That hope ends when the oldest such root can no longer be compared.
  const auto& unmatched = known->unmatched;
  const bool is_overdue =
      unmatched.size() == core::limits::cuts_kept || !storage_.index.is_kept(unmatched.front().cut);
  if (is_overdue) loads_.on(peer, gossip::LinkLoad::RootsOverdue{});
}

void RumourTraffic::on_covered(core::NodeId peer, const gossip::Covered& word) {
  if (loads_.of(peer) >= gossip::Load::saturated)
    forwarding_.on_complete(peer, core::end_of(word.cut));
  if (!may_leave_to_repair()) return;
  const auto cuts = word.ended.second - std::min(word.ended, word.cut).second;
  loads_.on(peer, gossip::LinkLoad::RepairEnded{cuts, word.is_partial, sender_.added_bytes()});
}

void RumourTraffic::on_deltas_possible(core::NodeId peer) {
  if (may_leave_to_repair()) loads_.on(peer, gossip::LinkLoad::DeltasPossible{});
}

void RumourTraffic::on_repair_traffic(core::NodeId peer) {
  // Recent removals will make this repair partial.
  const bool has_removed = storage_.index.has_removed_since(storage_.index.oldest_cut());
  loads_.on(peer, gossip::LinkLoad::RepairTraffic{has_removed && may_leave_to_repair()});
}

void RumourTraffic::on_repair_sent(core::NodeId peer,
                                   const std::vector<ports::KeyedRecord>& records) {
  gossip::LinkLoad::Sent sent;
  for (const auto& record : records) sent.bytes += gossip::size_of(record);
  loads_.on(peer, sent);
}

void RumourTraffic::update_load(core::NodeId peer, const gossip::LinkLoad::Event& event) {
  const bool was_left_to_repair = loads_.of(peer) == gossip::Load::left_to_repair;
  loads_.on(peer, event);
  if (!was_left_to_repair || loads_.of(peer) == gossip::Load::left_to_repair) return;
  sender_.coalesce_backlog(peer);
  sender_.wake();
}

RumourFacts RumourTraffic::facts_of(core::NodeId peer) const {
  const bool is_sending_backlog = log_.has_unsent(peer, core::end_of(storage_.index.oldest_cut()));
  return {.are_in_transit = is_bringing(peer),
          .is_catching_up = is_catching_up_with(peer),
          .has_gap = log_.has_gap(peer),
          .has_backlog = is_sending_backlog || receiver_.is_receiving_backlog(peer)};
}

bool RumourTraffic::is_catching_up_with(core::NodeId peer) const {
  if (is_bringing(peer)) return true;
  if (!is_catching_up()) return false;
  // Late rumours of other links may keep this node catching up for ever, so that excuses only the
  // first few cuts of a mismatch.
  const auto newest = storage_.index.newest_cut();
  return heartbeats_.awaited_for(peer, newest) == newest;
}

bool RumourTraffic::is_bringing(core::NodeId peer) const {
  const auto load = loads_.of(peer);
  // A repair duplicates the backlog, so a link that is more than half used would never catch up.
  if (load == gossip::Load::draining) return true;
  if (loads_.turn_of(peer) != gossip::Turn::rumours) return false;
  // Only the rumours that were due when the roots began to differ count. Under steady writes, later
  // ones are always pending.
  const auto due = gossip::round_end(load, storage_.index.newest_cut());
  const auto awaited = core::end_of(heartbeats_.awaited_for(peer, due));
  return log_.is_behind(peer, awaited) || forwarding_.is_bringing(peer, awaited);
}

void RumourTraffic::poll() {
  for (const auto peer : loads_.peers()) {
    if (!shared_.links.is_up(peer)) continue;
    sender_.drop_if_silent(peer);
    receiver_.poll(peer);
    sender_.poll(peer);
    gossip::LinkLoad::Tick tick;
    if (may_leave_to_repair()) tick.written_bytes = sender_.added_bytes();
    // Only a saturated link needs the backlog, which takes time to count.
    if (loads_.of(peer) >= gossip::Load::saturated) tick.backlog = sender_.backlog_of(peer);
    update_load(peer, tick);
  }
}

std::optional<core::Instant> RumourTraffic::next_deadline() const {
  auto earliest = waits_.next_deadline();
  core::keep_earlier(earliest, sender_.next_deadline());
  core::keep_earlier(earliest, sync_replication_.next_deadline());
  return earliest;
}

void RumourTraffic::review_gaps(bool is_last) {
  const auto cut = storage_.index.newest_cut();
  if (!storage_.records.recorder().is_on() || !replica_.has_begun()) return;
  // Once for each cut is enough.
  if (std::exchange(gaps_reviewed_at_, cut) == cut && !is_last) return;
  const auto is_paused = [this](core::NodeId peer) { return !shared_.links.is_up(peer); };
  // A node that is shutting down closes its links itself.
  if (storage_.lifecycle() != replica::Lifecycle::stopping)
    shared_.outages.on_contact(last_contact(), std::ranges::any_of(loads_.peers(), is_paused));
  auto& gaps = shared_.gaps;
  const bool is_large = neighbours_.is_large();
  // A review visits every member, so a large cluster does it less often.
  if (is_large && !is_last && cut.second % core::limits::cuts_kept != 0) return;
  shared_.outages.review_proofs();
  // The review counts messages that have arrived, so it is true only once they are merged.
  receiver_.after_arrived([&gaps, heard = gaps.review(is_large)] { gaps.set_heard(heard); });
}

std::optional<core::Cut> RumourTraffic::last_contact(core::NodeId except) const {
  // A minority may be the side that is cut off, whatever links it has.
  if (shared_.is_frozen() || !neighbours_.is_in_majority()) return std::nullopt;
  std::optional<core::Cut> last;
  for (const auto peer : shared_.links.up()) {
    if (peer == except || !neighbours_.leads_out(peer)) continue;
    if (!storage_.stability.frontier_of(peer)) continue;
    last = std::max(last, std::optional{storage_.stability.compared_of(peer)});
  }
  return last;
}

void RumourTraffic::note_outage(core::NodeId peer, LinkChange change) {
  // A node that is shutting down closes its links itself.
  if (storage_.lifecycle() == replica::Lifecycle::stopping) return;
  if (change == LinkChange::paused) shared_.outages.on_link_paused(last_contact(peer).has_value());
  // A new link may replace one that was still paused.
  const bool ends_link = change == LinkChange::ended || change == LinkChange::up;
  if (ends_link && loads_.contains(peer))
    shared_.outages.on_link_ended(last_contact(peer).has_value());
}

void RumourTraffic::flush() {
  sender_.wake();
  for (const auto peer : shared_.links.up()) {
    resume(peer);
    receiver_.acknowledge(peer);
  }
}

void RumourTraffic::on_stopping() {
  flush();
  review_gaps(true);
  storage_.records.recorder().save_ledger();
}

void RumourTraffic::end_turn() {
  update_peers();
  review_gaps(false);
  // A neighbour must learn of a change in a broadcast tree before the messages that follow from it.
  forwarding_.send_tree_updates();
  sync_replication_.review(has_news_);
  sender_.end_turn();
  receiver_.collect_acks();
  if (!std::exchange(has_news_, false)) return;
  waits_.review();
  // In a large cluster the log serves only the neighbours, and knows nothing of the other members.
  if (log_.peers().size() + 1 >= storage_.stability.member_count()) {
    replica_.writer.on_delivered(log_.held_by_all());
  }
}

void RumourTraffic::fill_status(Status& status) const {
  status.rumour_log_bytes = log_.bytes() + forwarding_.bytes() + shared_.delta_log.bytes();
  status.rumour_trees = forwarding_.trees().size();
  status.waits = waits_.size();
  if (const auto oldest = log_.oldest_not_held()) {
    const auto age = status.hlc.ms() - std::min(status.hlc.ms(), oldest->ms());
    status.oldest_unacknowledged = std::chrono::milliseconds{age};
  }
  status.record_lag_p50 = receiver_.lag().quantile(500, clock_.instant());
  status.record_lag_p99 = receiver_.lag().quantile(990, clock_.instant());
  const auto& counts = log_.counts();
  status.counters.rumours_sent = counts.sent;
  status.counters.rumours_skipped = counts.skipped;
  status.counters.rumours_resent = counts.resent;
  status.counters.rumours_acknowledged = counts.acknowledged;
  status.counters.rumours_declined = counts.declined;
  status.counters.rumours_dropped = counts.dropped;
}

void RumourTraffic::update_peers() {
  if (peers_version_ == neighbours_.version()) return;
  peers_version_ = neighbours_.version();
  log_.set_peers(neighbours_.receivers());
  sync_replication_.on_members_changed();
  sender_.wake();
  has_news_ = true;
}

}
