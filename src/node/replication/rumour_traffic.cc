#include "node/replication/rumour_traffic.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "node/limits.h"
#include "stability/replacement.h"

namespace starling::node {
namespace {

// A replacement is the tombstone with which a call such as RENAME removes the old elements of a
// key. It may be merged only after the new elements, or readers would see the key without them.
// Returns whether the record is a replacement whose elements may lie outside of this message.
bool needs_earlier_rumours(const ports::KeyedRecord& one, const gossip::Rumours& message) {
  if (!stability::is_replacement(one.key, one.record.head)) return false;
  // Its elements are stamped after it. Records passed on from a repair are in no sequence at all.
  const bool has_all_elements =
      message.route != gossip::Route::repair && one.record.head.stamp.hlc >= message.follows;
  if (has_all_elements) return false;
  return core::holds(core::Guard::replacement_no_gap);  // Only tests switch a guard off.
}

// Zero for records that the sender got from a repair, which may have several writers.
core::NodeId writer_of(const gossip::Rumours& message, core::NodeId sender) {
  if (message.route == gossip::Route::repair) return {};
  return message.route == gossip::Route::own ? sender : message.origin;
}

}

void RumourTraffic::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
    case LinkChange::resumed:
      return on_link_up(peer, change == LinkChange::resumed);
    case LinkChange::paused:
      return on_link_paused(peer);
    case LinkChange::ended:
      return on_link_ended(peer);
    case LinkChange::drained:
      return on_link_drained(peer);
    case LinkChange::moved:
      return log_.on_link_moved(peer, clock_.instant());
  }
}

void RumourTraffic::on_link_up(core::NodeId peer, bool continues) {
  may_push_ = true;
  // Nobody forwards old records, so the log would send them over every link that returns. A node
  // gives only a few copies by repair (reconcile/responder/bulk_throttle.h), and their receivers
  // pass them on.
  if (neighbours_.is_large()) log_.drop_before(forwarding_.oldest_forwarded());
  if (continues) {
    log_.on_link_resumed(peer, clock_.instant());
    // The pause says nothing about the speed of the link.
    links_[peer].window.on_resumed(clock_.instant());
    links_[peer].drain = {};
  } else {
    note_link_ended(peer);  // This link may replace one that was still paused.
    links_[peer] = {};
    log_.on_link_up(peer);
    intake_.on_link_up(peer);
  }
  links_[peer].has_returned = true;
  if (continues && is_awaited(peer)) hurry();
  // A backlog from the outage does not show that the link is too slow.
  links_[peer].may_warn_at = clock_.instant() + limits::backlog_warned_after;
  catch_up_.on_sign(clock_.instant());
}

void RumourTraffic::on_link_paused(core::NodeId peer) {
  log_.on_link_paused(peer);
  // A node that is shutting down closes its links itself.
  if (storage_.lifecycle() == replica::Lifecycle::stopping) return;
  shared_.outages.on_link_paused(last_contact(peer).has_value());
}

void RumourTraffic::on_link_ended(core::NodeId peer) {
  note_link_ended(peer);
  log_.on_link_down(peer);
  intake_.on_link_down(peer);
  links_.erase(peer);
}

// No acknowledgement comes for a dropped message, and repairs would wait for it. The sequence of an
// empty message shows the peer what it has missed.
void RumourTraffic::on_link_drained(core::NodeId peer) {
  forwarding_.give_up_if_silent(peer, core::Instant::max());
  if (auto rumours = log_.hurry(peer))
    out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*std::move(rumours)}}});
}

core::Hlc RumourTraffic::newest_missed(core::NodeId peer) const {
  const auto link = links_.find(peer);
  return std::max(log_.gap_end(peer),
                  link == links_.end() ? core::Hlc{} : link->second.missed_delete);
}

// The record belongs to a cut that has passed already.
bool RumourTraffic::is_late(core::Hlc stamp) const {
  return stamp <= core::end_of(storage_.index.newest_cut());
}

core::Result<void> RumourTraffic::on_rumours(core::NodeId peer, gossip::Rumours rumours) {
  // Only the sender can see that its direction of the link is full. Coalescing tells us.
  if (const auto link = links_.find(peer); rumours.coalesced && link != links_.end()) {
    link->second.heard_coalesced_until =
        clock_.instant() + gossip::limits::round_trip_measured_every;
  }
  if (rumours.route != gossip::Route::own) return on_forwarded(peer, std::move(rumours));

  const auto arrival = STARLING_TRY(intake_.on_rumours(peer, rumours));
  auto& link = links_[peer];
  counters_.rumours_missed += arrival.missed;
  // Any of the dropped records may have been a delete.
  if (arrival.missed > 0) link.missed_delete = clock_.hlc();

  const bool has_records = !rumours.records->empty();
  // The whole message is older than every cut that can still be compared.
  if (has_records && gossip::newest_of(rumours) <= core::end_of(storage_.index.oldest_cut()))
    link.heard_backlog_until = clock_.instant() + limits::rumour_answer_timeout;
  // The peer postpones repairs until its late rumours are acknowledged, so that is urgent, too.
  const bool has_late = has_records && is_late(rumours.records->front().record.head.made().hlc);
  link.ack.on_rumours(rumours, rumours.is_awaited || has_late);
  // For a waiting client, even a metered link forwards immediately: see delayed_until().
  if (rumours.is_awaited) has_heard_awaited_ = may_push_ = true;

  // An empty message asks for a sync of the earlier ones. Its acknowledgement follows theirs.
  if (!has_records) {
    storage_.outbox.sync_soon();
    intake_.on_kept(arrival.receipt, 0);
    return {};
  }
  auto done = [this, receipt = arrival.receipt, is_refused = refuses()](std::uint64_t refused) {
    if (is_refused) return intake_.on_kept(receipt, refused);  // There is nothing to sync.
    acknowledge_when_durable(receipt, refused);
  };
  merge_or_refuse(peer, std::move(rumours), std::move(done));
  return {};
}

void RumourTraffic::acknowledge_when_durable(gossip::RumourIntake::Receipt receipt,
                                             std::uint64_t refused) {
  storage_.outbox.after_sync_of_written([this, receipt, refused] {
    intake_.on_kept(receipt, refused);
    // Otherwise end_turn() acknowledges the whole batch in one message.
    if (!may_delay(receipt.peer) || intake_.is_awaited(receipt)) collect_acks();
  });
  if (intake_.is_awaited(receipt)) storage_.outbox.sync_soon();
}

// The acknowledgement of a forwarded message proves nothing and only opens the sender's window, so
// it does not wait for a sync.
core::Result<void> RumourTraffic::on_forwarded(core::NodeId peer, gossip::Rumours rumours) {
  if (rumours.records->empty()) {
    return core::fail(core::Errc::malformed, "a forwarded message without records");
  }
  auto done = [this, peer, number = rumours.first_sequence, bytes = gossip::size_of(rumours)](
                  std::uint64_t) { forwarding_.on_handled(peer, number, bytes); };
  merge_or_refuse(peer, std::move(rumours), std::move(done));
  return {};
}

// Repair brings refused records again. A store that is busy for a moment is no reason to refuse:
// the send windows of the peers limit how many records wait for it.
bool RumourTraffic::refuses() const {
  // An operator has stopped replication.
  if (shared_.is_frozen()) return true;
  // The records could not be stored.
  if (storage_.is_disk_used_up() || storage_.index.is_full()) return true;
  // They would pile up in memory: behind writes, behind reads, or behind earlier rumours.
  if (storage_.outbox.is_congested(clock_.instant())) return true;
  if (storage_.pending_reads().is_full()) return true;
  return deferred_bytes_ > limits::deferred_rumour_bytes_max;
}

void RumourTraffic::merge_or_refuse(core::NodeId peer, gossip::Rumours rumours,
                                    std::move_only_function<void(std::uint64_t)> done) {
  STARLING_ASSERT(!rumours.records->empty());
  const auto now = clock_.instant();
  const auto count = rumours.records->size();
  const bool has_late = is_late(rumours.records->front().record.head.made().hlc);
  if (has_late) catch_up_.on_sign(now);

  // Forward first, so that a busy or full node does not cut off the members behind it. A message
  // that was not forwarded may still contain records that this node had missed. If the merge shows
  // that, its neighbours have probably missed them, too.
  std::optional<gossip::SharedRecords> if_missed;
  if (!shared_.is_frozen()) if_missed = forwarding_.on_rumours(peer, rumours);
  // On a full link, rumours are late and not lost. Passing them on again would flood it.
  if (is_link_full(peer)) if_missed.reset();

  const auto writer = writer_of(rumours, peer);
  const auto span = shared_.gaps.on_rumours(writer, rumours);
  if (refuses()) {
    shared_.gaps.on_refused(writer, span);
    counters_.rumours_refused += count;
    // A node that is short of space repairs rarely, but must not delay a delete that frees some.
    const auto is_delete = [](const auto& one) { return one.record.head.tombstone; };
    if (links_.contains(peer) && std::ranges::any_of(*rumours.records, is_delete))
      links_.at(peer).missed_delete = clock_.hlc();
    return done(count);
  }

  const auto now_ms = clock_.hlc().ms();
  for (const auto& [key, record] : *rumours.records) {
    lag_.add(now_ms - std::min(now_ms, record.head.made().hlc.ms()), now);
  }
  replica_.writer.heard().on_arrived(writer, {rumours.follows, gossip::newest_of(rumours)});

  // Merges may finish in any order, but a replacement must not overtake the messages with its
  // elements.
  const bool must_wait = !merging_.empty() && std::ranges::any_of(*rumours.records, [&](auto& one) {
    return needs_earlier_rumours(one, rumours);
  });
  merging_.insert(++arrivals_);
  auto finish = [this, peer, writer, span, count, has_late, number = arrivals_,
                 if_missed = std::move(if_missed),
                 done = std::move(done)](replica::Merger::Merged merged) mutable {
    if (merged.refused > 0) shared_.gaps.on_refused(writer, span);
    on_merged(number);
    has_late_ |= has_late;
    counters_.rumours_applied += merged.taken;
    counters_.rumours_refused += merged.refused;
    counters_.rumours_known += count - merged.taken - merged.refused;
    if (if_missed && merged.taken > 0) forwarding_.on_repaired(peer, *std::move(if_missed));
    done(merged.refused);
  };
  if (!must_wait) return merge(writer, std::move(rumours), std::move(finish));
  deferred_bytes_ += gossip::size_of(rumours);
  after_arrived_.emplace_back(arrivals_ - 1, [this, writer, rumours = std::move(rumours),
                                              finish = std::move(finish)]() mutable {
    deferred_bytes_ -= gossip::size_of(rumours);
    merge(writer, std::move(rumours), std::move(finish));
  });
}

// Refuses the replacements of which an element may be missing: repair brings them.
void RumourTraffic::merge(core::NodeId writer, gossip::Rumours rumours,
                          replica::Merger::OnMerged done) {
  const replica::HeardWrites::Span span{rumours.follows, gossip::newest_of(rumours),
                                        rumours.coalesced.value_or(gossip::Coalesced{}).until};
  // Sequence numbers begin at 1 with the writer's process, and not with each link.
  const bool is_first = rumours.route == gossip::Route::own && rumours.first_sequence == 1;
  // The elements are all here if no message of the writer is missing since the replacement began.
  auto records = std::move(rumours.records).take();
  const auto premature = std::erase_if(records, [&](const ports::KeyedRecord& one) {
    if (!needs_earlier_rumours(one, rumours)) return false;
    return !replica_.writer.heard().has_chain_since(writer, one.record.head.stamp.hlc);
  });
  auto finish = [this, writer, span, is_first, premature,
                 done = std::move(done)](replica::Merger::Merged merged) mutable {
    // A refused element may belong to a replacement that is still to come.
    if (!merged.incomplete.is_empty()) replica_.writer.heard().on_refused(writer, span);
    merged.refused += premature;
    // The message vouches for all writes in its span, unless some were refused or the span reaches
    // into the future.
    if (merged.refused == 0 && span.newest <= clock_.hlc()) {
      replica_.writer.heard().on_span(writer, span);
      // The history needs every version, so successors are not enough for it.
      const bool has_every_version = span.successors <= span.follows;
      if (has_every_version) shared_.gaps.on_merged(writer, {span.follows, span.newest}, is_first);
    }
    done(merged);
  };
  replica_.merger.merge_rumours(std::move(records), std::move(finish));
}

void RumourTraffic::after_arrived(Outgoing::Continuation step) {
  if (merging_.empty()) return step();
  after_arrived_.emplace_back(arrivals_, std::move(step));
}

void RumourTraffic::on_merged(std::uint64_t arrival) {
  STARLING_ASSERT(merging_.contains(arrival));
  merging_.erase(arrival);
  // A step may merge a message and so call this function again. Hence it leaves the queue first.
  while (!after_arrived_.empty()) {
    const auto last_needed = after_arrived_.front().first;
    if (!merging_.empty() && *merging_.begin() <= last_needed) return;
    auto step = std::move(after_arrived_.front().second);
    after_arrived_.pop_front();
    step();
  }
}

void RumourTraffic::on_wait(const LocalWait& wait) {
  waits_.on_wait(wait);
  if (waits_.size() > 0) hurry();
}

void RumourTraffic::hurry() {
  may_push_ = true;
  for (const auto peer : log_.peers()) {
    if (!is_awaited(peer)) continue;
    if (auto rumours = log_.hurry(peer)) {
      out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*std::move(rumours)}}});
    }
  }
}

core::Result<void> RumourTraffic::on_ack(core::NodeId peer, const gossip::RumourAck& ack) {
  if (ack.is_of_forwarded) {
    may_push_ |= forwarding_.log().is_window_full(peer);
    forwarding_.on_ack(peer, ack.through);
    return {};
  }
  const bool was_behind = log_.is_behind(peer, core::end_of(storage_.index.newest_cut()));
  STARLING_TRY(log_.on_ack(peer, ack));
  log_.on_link_moved(peer, clock_.instant());
  // A late acknowledgement suggests that a backlog is crossing the link. On a metered link it does
  // not, because timely rumours are acknowledged late, too.
  if (was_behind && !shared_.links.is_metered(peer)) catch_up_.on_sign(clock_.instant());
  has_news_ = may_push_ = true;
  return {};
}

// Echoes measure the link for the send window. They are answered immediately, so that the peer
// measures the network and not this node's disk.
void RumourTraffic::on_echo(core::NodeId peer, const gossip::RumourEcho& echo) {
  if (!echo.is_answer) return send(peer, gossip::RumourEcho{echo.number, true});
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  link->second.window.on_answer(echo, clock_.instant());
  may_push_ = true;
}

void RumourTraffic::send(core::NodeId peer, const std::optional<gossip::RumourEcho>& echo) {
  if (echo) out_.immediately(SendFrame{peer, {clock_.hlc(), *echo}});
}

void RumourTraffic::on_held(core::NodeId peer, core::Hlc bound) {
  // Do not spend a scarce link on forwarding what the peer has already.
  if (is_saturated(peer)) forwarding_.on_complete(peer, bound);
  const auto* const known = heartbeats_.peer(peer);
  // A proof by repair leaves the link to further repairs. Matching roots end that state early.
  // They reset `covered_at`, which otherwise is the cut at which the last such repair ended.
  const bool are_roots_equal = known != nullptr && known->covered_at == core::Cut{};
  if (are_roots_equal) resume(peer);
  has_news_ = true;
}

void RumourTraffic::on_differs(core::NodeId peer) {
  const auto* const known = heartbeats_.peer(peer);
  STARLING_ASSERT(known != nullptr && !known->unmatched.empty());
  acknowledge(peer);  // The peer's repair waits for unacknowledged rumours.
  const auto newest = core::end_of(storage_.index.newest_cut());
  if (log_.is_behind(peer, newest)) catch_up_.on_sign(clock_.instant());

  // Late rumours can still make an earlier root match, so a link that lags by a few seconds needs
  // no rounds. That hope ends when the oldest such root can no longer be compared.
  const auto& unmatched = known->unmatched;
  const bool is_overdue =
      unmatched.size() == core::limits::cuts_kept || !storage_.index.is_kept(unmatched.front().cut);
  if (is_overdue && is_link_full(peer))
    links_.at(peer).saturated_until = clock_.instant() + gossip::limits::coalescing_max;
}

bool RumourTraffic::is_saturated(core::NodeId peer) const {
  if (is_left_to_repair(peer)) return true;
  return is_link_full(peer) && clock_.instant() < links_.at(peer).saturated_until;
}

void RumourTraffic::on_covered(core::NodeId peer, const gossip::Covered& word) {
  if (!is_saturated(peer)) return;
  forwarding_.on_complete(peer, core::end_of(word.cut));
  if (!word.is_partial) return;  // No further repair is needed for a proof.

  const auto repair_cuts = word.ended.second - std::min(word.ended, word.cut).second;
  if (is_left_to_repair(peer)) {
    // Only trying shows whether rumours fit again, and trying during a slow repair would double its
    // duration. So a slow repair extends the pause, and fast ones let it run out.
    if (repair_cuts > gossip::limits::slow_repair_cuts) leave_to_repair(peer, repair_cuts);
    return;
  }
  // The side that lags stops its rumours. Otherwise two thirds of the bandwidth would go to records
  // that a repair has already delivered.
  if (links_.at(peer).window.is_coalescing(clock_.instant())) leave_to_repair(peer, repair_cuts);
}

void RumourTraffic::resume(core::NodeId peer) {
  if (!is_left_to_repair(peer)) return;
  links_.at(peer).repairs_until = {};
  coalesce_backlog(peer);
  may_push_ = true;
}

void RumourTraffic::leave_to_repair(core::NodeId peer, std::uint64_t last_repair_cuts) {
  STARLING_ASSERT(is_saturated(peer));
  // A node that hands over its data has stopped writing, and waits for its rumours to arrive.
  if (replica_.writer.departure()) return;
  auto& link = links_.at(peer);
  link.repairs_until = clock_.instant() + gossip::limits::left_to_repair_for(last_repair_cuts);
  link.drain.give_up(clock_.instant());
}

bool RumourTraffic::is_left_to_repair(core::NodeId peer) const {
  const auto link = links_.find(peer);
  return link != links_.end() && link->second.repairs_until != core::Instant{};
}

// Rounds end at the same cuts on all saturated links, so that every node has the same versions
// there. At a later cut, roots could not match and a repair would resend every hot key.
core::Cut RumourTraffic::round_end(core::NodeId peer, core::Cut latest) const {
  if (!is_saturated(peer)) return latest;
  return {latest.second - latest.second % gossip::limits::round_cuts};
}

void RumourTraffic::on_repair_traffic(core::NodeId peer) {
  if (!is_draining(peer)) return;
  links_.at(peer).drain.on_repair_traffic();
  // Recent removals will make this repair partial, and beside the backlog it could take minutes.
  if (storage_.index.has_removed_since(storage_.index.oldest_cut())) leave_to_repair(peer);
}

bool RumourTraffic::is_draining(core::NodeId peer) const {
  return is_saturated(peer) && links_.at(peer).drain.is_on();
}

gossip::BacklogDrain::Backlog RumourTraffic::saturated_backlog(core::NodeId peer) const {
  if (!is_saturated(peer) || is_left_to_repair(peer)) return {};
  const auto now = clock_.hlc();
  const auto oldest = std::min({now, log_.oldest_unsent(peer).value_or(now),
                                forwarding_.log().oldest_unsent(peer).value_or(now)});
  return {std::chrono::milliseconds{std::min<std::uint64_t>(now.ms() - oldest.ms(), UINT32_MAX)},
          log_.unsent_records(peer) + forwarding_.log().unsent_messages(peer)};
}

std::uint64_t RumourTraffic::repair_due_for(core::NodeId peer) const {
  if (!is_saturated(peer) || is_draining(peer)) return 0;
  const auto* const known = heartbeats_.peer(peer);
  if (known == nullptr) return 0;
  // The first round that ends no earlier than the last repair did.
  const auto next = round_end(peer, {known->covered_at.second + gossip::limits::round_cuts - 1});
  const auto now = clock_.hlc().ms() / 1000;
  const auto cuts = now - std::min(now, next.second);
  // An old proof no longer counts. This also covers matching roots, which reset `covered_at`.
  return cuts <= gossip::limits::proof_counts_cuts ? cuts : 0;
}

// A link whose last proof was a repair probably needs another one: with conflict rules or
// concurrent deletes late roots never match, and only a repair skips versions that a different
// writer has overwritten. The round's rumours get the first 3 s, and then pause for up to 7 s.
bool RumourTraffic::yields_to_repair(core::NodeId peer) const {
  const auto cuts = repair_due_for(peer);
  return cuts >= gossip::limits::round_rumour_cuts && cuts < 2 * gossip::limits::round_cuts;
}

bool RumourTraffic::needs_repair(core::NodeId peer, bool is_peer_catching_up) const {
  // This node has missed records below the purge horizon, which no rumour will bring.
  if (!storage_.stability.is_current()) return true;
  // A repair would move the records that are on their way a second time, however slow the link is.
  if (is_bringing(peer) || is_peer_catching_up) return false;
  // Waiting cannot help if rumours for this peer were dropped or refused.
  if (log_.has_gap(peer)) return true;
  return !is_catching_up_with(peer);
}

bool RumourTraffic::is_catching_up_with(core::NodeId peer) const {
  if (is_bringing(peer)) return true;
  if (!is_catching_up()) return false;
  // Late rumours of other links may keep this node catching up for ever, so that excuses only the
  // first few cuts of a mismatch.
  const auto newest = storage_.index.newest_cut();
  return heartbeats_.awaited_for(peer, newest) == newest;
}

bool RumourTraffic::is_link_full(core::NodeId peer) const {
  const auto link = links_.find(peer);
  if (link == links_.end()) return false;
  // Without rumours the window stays empty, but the link is no faster than before.
  if (is_left_to_repair(peer)) return true;
  const auto now = clock_.instant();
  const bool is_peer_coalescing = now < link->second.heard_coalesced_until;
  return link->second.window.is_coalescing(now) || is_peer_coalescing;
}

bool RumourTraffic::has_backlog(core::NodeId peer) const {
  const auto link = links_.find(peer);
  if (link == links_.end()) return false;
  const bool is_receiving = clock_.instant() < link->second.heard_backlog_until;
  return is_receiving || log_.has_unsent(peer, core::end_of(storage_.index.oldest_cut()));
}

bool RumourTraffic::is_bringing(core::NodeId peer) const {
  if (is_left_to_repair(peer)) return false;
  // A repair duplicates the backlog, so a link that is more than half used would never catch up.
  if (is_draining(peer)) return true;
  // The round's rumours have had their turn: see yields_to_repair().
  if (repair_due_for(peer) >= gossip::limits::round_rumour_cuts) return false;
  // Only the rumours that were due when the roots began to differ count. Under steady writes, later
  // ones are always pending.
  const auto due = round_end(peer, storage_.index.newest_cut());
  const auto awaited = core::end_of(heartbeats_.awaited_for(peer, due));
  return log_.is_behind(peer, awaited) || forwarding_.is_bringing(peer, awaited);
}

void RumourTraffic::poll() {
  const auto now = clock_.instant();
  for (auto& [peer, link] : links_) {
    if (!shared_.links.is_up(peer)) continue;
    auto bound = now - limits::rumour_answer_timeout;
    // The peer may delay its acknowledgement until its next heartbeat.
    if (shared_.links.is_metered(peer)) bound -= gossip::limits::ack_delay_max;
    forwarding_.give_up_if_silent(peer, bound);
    // The rumours are lost although the link is up. A new link sends them again.
    if (log_.is_silent_since(peer, bound)) {
      log_.on_link_down(peer);
      out_.immediately(DropLink{peer, "the peer has not acknowledged any rumour for too long"});
    }
    if (link.ack.is_due(now)) acknowledge(peer);
    send(peer, link.window.poll(clock_.instant()));
    link.drain.observe(saturated_backlog(peer), now);
    warn_of_backlog(peer, link);
    if (now >= link.repairs_until) resume(peer);
  }
}

void RumourTraffic::warn_of_backlog(core::NodeId peer, Link& link) {
  const auto now = clock_.instant();
  // A frozen node sends nothing, which is not the fault of the link.
  if (shared_.is_frozen()) link.may_warn_at = now + limits::backlog_warned_after;
  if (now < link.may_warn_at) return;
  if (!link.window.is_coalescing(now)) return;  // Coalescing may still be enough.
  const auto old = core::Hlc::from_ms(clock_.hlc().ms() - limits::backlog_warned_after.count());
  if (!log_.is_behind(peer, old) && !forwarding_.log().is_behind(peer, old)) return;
  link.may_warn_at = now + limits::backlog_warned_every;
  out_.notice(
      core::Severity::warning, "rumours",
      "writes have been queued for more than a minute on the link to " + core::to_text(peer) +
          "; the link is too slow for the write rate, even when overwritten versions are skipped");
}

std::optional<core::Instant> RumourTraffic::next_deadline() const {
  auto earliest = waits_.next_deadline();
  core::keep_earlier(earliest, next_push_at_);
  core::keep_earlier(earliest, sync_replication_.next_deadline());
  return earliest;
}

void RumourTraffic::review_gaps(bool is_last) {
  const auto cut = storage_.index.newest_cut();
  if (!storage_.records.recorder().is_on() || !replica_.has_begun()) return;
  // Once for each cut is enough.
  if (std::exchange(gaps_reviewed_at_, cut) == cut && !is_last) return;
  const auto is_paused = [this](const auto& link) { return !shared_.links.is_up(link.first); };
  // A node that is shutting down closes its links itself.
  if (storage_.lifecycle() != replica::Lifecycle::stopping)
    shared_.outages.on_contact(last_contact(), std::ranges::any_of(links_, is_paused));
  auto& gaps = shared_.gaps;
  const bool is_large = neighbours_.is_large();
  // A review visits every member, so a large cluster does it less often.
  if (is_large && !is_last && cut.second % core::limits::cuts_kept != 0) return;
  // The review counts messages that have arrived, so it is true only once they are merged.
  after_arrived([&gaps, heard = gaps.review(is_large)] { gaps.set_heard(heard); });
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

void RumourTraffic::note_link_ended(core::NodeId peer) {
  if (!links_.contains(peer)) return;
  // A node that is shutting down closes its links itself.
  if (storage_.lifecycle() == replica::Lifecycle::stopping) return;
  shared_.outages.on_link_ended(last_contact(peer).has_value());
}

void RumourTraffic::flush() {
  may_push_ = true;
  for (const auto peer : shared_.links.up()) {
    resume(peer);
    acknowledge(peer);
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
  if (next_push_at_ && clock_.instant() >= *next_push_at_) {
    next_push_at_.reset();
    may_push_ = true;
  }
  sync_replication_.review(has_news_);
  // A client has begun to wait for a write that may have been sent already. Rumours that have not
  // been sent yet carry the request themselves.
  if (const auto urgent = sync_replication_.take_urgent(); urgent && *urgent < pushed_below_)
    hurry();
  if (!shared_.is_frozen()) push();
  collect_acks();
  if (!std::exchange(has_news_, false)) return;
  waits_.review();
  // In a large cluster the log serves only the neighbours, and knows nothing of the other members.
  if (log_.peers().size() + 1 >= storage_.stability.member_count()) {
    replica_.writer.on_delivered(log_.held_by_all());
  }
}

void RumourTraffic::fill_status(Status& status) const {
  status.rumour_log_bytes = log_.bytes() + forwarding_.bytes();
  status.rumour_trees = forwarding_.trees().size();
  status.waits = waits_.size();
  if (const auto oldest = log_.oldest_not_held()) {
    const auto age = status.hlc.ms() - std::min(status.hlc.ms(), oldest->ms());
    status.oldest_unacknowledged = std::chrono::milliseconds{age};
  }
  status.record_lag_p50 = lag_.quantile(500, clock_.instant());
  status.record_lag_p99 = lag_.quantile(990, clock_.instant());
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
  has_news_ = may_push_ = true;
}

core::Hlc RumourTraffic::update_send_bound() {
  auto& unsent = replica_.writer.unsent();
  // A value that will probably get a TTL waits briefly, so that peers receive both as one version.
  // That is pointless if the client is waiting for a peer, or if this node serves no clients.
  if (waits_.size() > 0 || sync_replication_.is_waiting()) unsent.stop_waiting();
  if (storage_.lifecycle() != replica::Lifecycle::serving) unsent.stop_waiting();
  unsent.on_time(clock_.instant());
  core::keep_earlier(next_push_at_, unsent.next_deadline());
  // A write that is not durable must not leave, because this node could still lose it.
  return std::min(replica_.writer.durable_below(), unsent.send_bound());
}

void RumourTraffic::push() {
  STARLING_ASSERT(!shared_.is_frozen());
  const auto bound = update_send_bound();
  // Usually nothing has changed. Do not ask for each peer then.
  const bool has_more = bound != pushed_below_ || log_.end() != pushed_end_ ||
                        forwarding_.log().newest() != pushed_forwarded_;
  if (!std::exchange(may_push_, false) && !has_more) return;
  pushed_below_ = bound;
  pushed_end_ = log_.end();
  pushed_forwarded_ = forwarding_.log().newest();
  for (auto& [peer, link] : links_) {
    if (!shared_.links.is_up(peer)) continue;
    // A metered link does not pay for the versions that were overwritten while it was down.
    const bool has_returned = std::exchange(link.has_returned, false);
    if (has_returned && shared_.links.is_metered(peer)) coalesce_backlog(peer);
    const auto until = delayed_until(peer, link);
    core::keep_earlier(next_push_at_, until);
    if (!until) push_to(peer, link);
  }
  has_heard_awaited_ = false;
}

void RumourTraffic::coalesce_backlog(core::NodeId peer) {
  log_.coalesce_backlog(peer, gossip::last_cut_end(clock_.hlc()));
  forwarding_.coalesce_backlog(peer, gossip::last_cut_end(clock_.hlc()));
}

bool RumourTraffic::may_delay(core::NodeId peer) const {
  if (!shared_.links.is_metered(peer)) return false;
  // A node that stops or leaves is waiting for its peers to hold its writes.
  return storage_.lifecycle() == replica::Lifecycle::serving && !replica_.writer.departure();
}

std::optional<core::Instant> RumourTraffic::delayed_until(core::NodeId peer,
                                                          const Link& link) const {
  const auto now = clock_.instant();
  if (!may_delay(peer)) return std::nullopt;
  // The rumours of a busy link have waited for the window already.
  if (link.window.is_busy(now)) return std::nullopt;
  const gossip::Batch batch{.previous_at = link.batch_sent_at,
                            .oldest_own = log_.oldest_unsent(peer),
                            .oldest_forwarded = forwarding_.log().oldest_unsent(peer)};
  if (!batch.oldest_own && !batch.oldest_forwarded) return std::nullopt;
  // A write that a client waits for is delayed neither by its writer nor by the next node.
  if (is_awaited(peer)) return std::nullopt;
  if (has_heard_awaited_ && batch.oldest_forwarded) return std::nullopt;
  // A larger batch would save little, and its burst could make the link look full.
  if (added_bytes() - link.batch_begin >= link.window.batch_bytes()) return std::nullopt;
  if (forwarding_.log().has_long_queue(peer)) return std::nullopt;
  const auto deadline = gossip::deadline_of(batch, clock_.hlc(), now);
  return deadline > now ? std::optional{deadline} : std::nullopt;
}

void RumourTraffic::push_to(core::NodeId peer, Link& link) {
  STARLING_ASSERT(shared_.links.is_up(peer));
  const auto now = clock_.instant();
  while (link.window.has_capacity(now)) {
    auto rumours = next_for(peer, link);
    if (!rumours) break;
    link.batch_sent_at = now;
    const auto bytes = gossip::size_of(rumours->records) + limits::rumour_frame_bytes;
    link.batch_begin = std::min(link.batch_begin + bytes, added_bytes());
    link.own_lead +=
        static_cast<std::int64_t>(bytes) * (rumours->route == gossip::Route::own ? 1 : -1);
    out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*std::move(rumours)}}});
    send(peer, link.window.on_sent(bytes, now));
  }
  // Writes that still wait for their sync count towards the next batch.
  if (!may_delay(peer) || !log_.oldest_unsent(peer)) link.batch_begin = added_bytes();
  const bool is_blocked = log_.is_window_full(peer) || forwarding_.log().is_window_full(peer);
  send(peer, link.window.on_burst_ended(is_blocked, now));
  // The next segment can begin just after the present cut ends, and no event announces that.
  if (link.window.is_coalescing(now)) {
    const core::Instant next_segment =
        now + std::chrono::milliseconds{1001 - clock_.hlc().ms() % 1000};
    core::keep_earlier(next_push_at_, std::optional{next_segment});
  }
}

std::optional<gossip::Rumours> RumourTraffic::next_for(core::NodeId peer, Link& link) {
  // A peer that has not heard of an expulsion may pass rumours on to the expelled host. That host
  // can keep it from ever merging our roster, in order to go on reading there.
  if (!shared_.links.knows_expulsions(peer)) return std::nullopt;

  // A link that lags sends segments, and later writes wait for the next one.
  std::optional<core::Hlc> segment_end;
  if (link.window.is_coalescing(clock_.instant()) || is_left_to_repair(peer))
    segment_end = core::end_of(round_end(peer, {clock_.hlc().ms() / 1000}));
  // A client that waits for a peer should not also wait for a segment to end, or for a repair.
  const bool is_urgent = segment_end && (sync_replication_.is_waiting() ||
                                         waits_.awaits(peer, core::cut_of(clock_.hlc())));
  if (segment_end && !is_urgent) {
    if (is_left_to_repair(peer)) {
      // Nothing new is sent. One message moves the link past the writes that repairs have brought.
      const auto held = log_.held_by_one([peer](core::NodeId id) { return id == peer; });
      return take_own(peer, std::min(held, pushed_below_), held);
    }
    if (yields_to_repair(peer)) return std::nullopt;
  }

  // The kind that has sent fewer bytes goes first, so that neither starves the other. A kind that
  // has nothing to send saves up no credit.
  if (link.own_lead > 0) {
    if (auto forwarded = forwarding_.take(peer, segment_end)) return forwarded;
    link.own_lead = 0;
  }
  if (auto own = take_own(peer, pushed_below_, is_urgent ? clock_.hlc() : segment_end)) return own;
  link.own_lead = 0;
  return forwarding_.take(peer, segment_end);
}

std::optional<gossip::Rumours> RumourTraffic::take_own(core::NodeId peer, core::Hlc bound,
                                                       std::optional<core::Hlc> segment_end) {
  auto own = log_.take(peer, bound, clock_.instant(), segment_end);
  if (!own) return own;
  // From now on, these values can no longer be withheld in favour of a version with a TTL.
  replica_.writer.unsent().on_sent(gossip::newest_of(*own));
  // The log does not know what earlier processes have written. Naming their last write lets the
  // peer see whether it has missed any across the restart.
  if (own->follows == core::Hlc{}) own->follows = replica_.writer.last_stamp_before_start();
  own->is_awaited = is_awaited(peer);
  return own;
}

void RumourTraffic::collect_acks() {
  for (const auto& [peer, ack] : intake_.take_acks()) {
    auto& delayed = links_.at(peer).ack;
    delayed.add(ack, clock_.instant());
    // Sharing the packet of a heartbeat saves money on a metered link. On a saturated one, small
    // messages overtake rumours and could use most of the bandwidth.
    const bool waits_for_heartbeat = may_delay(peer) || is_saturated(peer);
    if (!waits_for_heartbeat || delayed.is_due(clock_.instant())) acknowledge(peer);
  }
}

void RumourTraffic::acknowledge(core::NodeId peer) {
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  if (const auto ack = link->second.ack.take()) {
    out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*ack}}});
  }
  if (shared_.links.is_metered(peer)) forwarding_.acknowledge(peer);
}

}
