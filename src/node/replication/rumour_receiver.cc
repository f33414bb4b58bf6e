#include "node/replication/rumour_receiver.h"

#include <algorithm>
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

void RumourReceiver::on_link(core::NodeId peer, LinkChange change) {
  if (change == LinkChange::up) {
    links_[peer] = {};
    intake_.on_link_up(peer);
  } else if (change == LinkChange::resumed) {
    links_.try_emplace(peer);
  } else if (change == LinkChange::ended) {
    intake_.on_link_down(peer);
    links_.erase(peer);
  }
}

bool RumourReceiver::is_receiving_backlog(core::NodeId peer) const {
  const auto link = links_.find(peer);
  return link != links_.end() && clock_.instant() < link->second.heard_backlog_until;
}

core::Hlc RumourReceiver::missed_delete(core::NodeId peer) const {
  const auto link = links_.find(peer);
  return link == links_.end() ? core::Hlc{} : link->second.missed_delete;
}

// The record belongs to a cut that has passed already.
bool RumourReceiver::is_late(core::Hlc stamp) const {
  return stamp <= core::end_of(storage_.index.newest_cut());
}

core::Result<void> RumourReceiver::on_rumours(core::NodeId peer, gossip::Rumours rumours) {
  if (rumours.coalesced) loads_.on(peer, gossip::LinkLoad::PeerCoalesced{});
  if (rumours.route != gossip::Route::own) return on_forwarded(peer, std::move(rumours));

  const auto arrival = STARLING_TRY(intake_.on_rumours(peer, rumours));
  auto& link = links_.at(peer);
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

void RumourReceiver::acknowledge_when_durable(gossip::RumourIntake::Receipt receipt,
                                              std::uint64_t refused) {
  storage_.outbox.after_sync_of_written([this, receipt, refused] {
    intake_.on_kept(receipt, refused);
    // Otherwise the whole batch is acknowledged in one message, at the end of the turn.
    if (!loads_.may_delay(receipt.peer) || intake_.is_awaited(receipt)) collect_acks();
  });
  if (intake_.is_awaited(receipt)) storage_.outbox.sync_soon();
}

// The acknowledgement of a forwarded message proves nothing and only opens the sender's window, so
// it does not wait for a sync.
core::Result<void> RumourReceiver::on_forwarded(core::NodeId peer, gossip::Rumours rumours) {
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
bool RumourReceiver::refuses() const {
  // An operator has stopped replication.
  if (shared_.is_frozen()) return true;
  // The records could not be stored.
  if (storage_.is_disk_used_up() || storage_.index.is_full()) return true;
  // They would pile up in memory: behind writes, behind reads, or behind earlier rumours.
  if (storage_.outbox.is_congested(clock_.instant())) return true;
  if (storage_.pending_reads().is_full()) return true;
  return deferred_bytes_ > limits::deferred_rumour_bytes_max;
}

void RumourReceiver::merge_or_refuse(core::NodeId peer, gossip::Rumours rumours,
                                     std::move_only_function<void(std::uint64_t)> done) {
  STARLING_ASSERT(!rumours.records->empty());
  const auto now = clock_.instant();
  const auto count = rumours.records->size();
  const bool has_late = is_late(rumours.records->front().record.head.made().hlc);
  if (has_late) loads_.on_sign_of_delay();

  // Forward first, so that a busy or full node does not cut off the members behind it. A message
  // that was not forwarded may still contain records that this node had missed. If the merge shows
  // that, its neighbours have probably missed them, too.
  std::optional<gossip::SharedRecords> if_missed;
  if (!shared_.is_frozen()) if_missed = forwarding_.on_rumours(peer, rumours);
  // On a full link, rumours are late and not lost. Passing them on again would flood it.
  if (loads_.of(peer) >= gossip::Load::full) if_missed.reset();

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
void RumourReceiver::merge(core::NodeId writer, gossip::Rumours rumours,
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
  // A node forwards messages before it merges them, so it is known to hold only its own.
  std::vector<merkle::KeyHead> heads;
  if (rumours.route == gossip::Route::own) heads = shared_.delta_log.heads_of(records);
  auto finish = [this, writer, span, is_first, premature, heads = std::move(heads),
                 done = std::move(done)](replica::Merger::Merged merged) mutable {
    shared_.delta_log.on_held_by(writer, heads);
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

void RumourReceiver::after_arrived(Outgoing::Continuation step) {
  if (merging_.empty()) return step();
  after_arrived_.emplace_back(arrivals_, std::move(step));
}

void RumourReceiver::on_merged(std::uint64_t arrival) {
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

void RumourReceiver::poll(core::NodeId peer) {
  if (links_.at(peer).ack.is_due(clock_.instant())) acknowledge(peer);
}

void RumourReceiver::collect_acks() {
  for (const auto& [peer, ack] : intake_.take_acks()) {
    auto& delayed = links_.at(peer).ack;
    delayed.add(ack, clock_.instant());
    // Sharing the packet of a heartbeat saves money on a metered link. On a saturated one, small
    // messages overtake rumours and could use most of the bandwidth.
    const bool waits_for_heartbeat =
        loads_.may_delay(peer) || loads_.of(peer) >= gossip::Load::saturated;
    if (!waits_for_heartbeat || delayed.is_due(clock_.instant())) acknowledge(peer);
  }
}

void RumourReceiver::acknowledge(core::NodeId peer) {
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  if (const auto ack = link->second.ack.take()) {
    out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*ack}}});
  }
  if (shared_.links.is_metered(peer)) forwarding_.acknowledge(peer);
}

}
