#include "node/replication/rumour_sender.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "gossip/batching.h"
#include "node/limits.h"

namespace starling::node {

void RumourSender::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
      links_[peer] = {};
      log_.on_link_up(peer);
      return begin_sending(links_[peer]);
    case LinkChange::paused:
      return log_.on_link_paused(peer);
    case LinkChange::resumed:
      log_.on_link_resumed(peer, clock_.instant());
      // The pause says nothing about the speed of the link.
      links_[peer].window.on_resumed(clock_.instant());
      if (is_awaited(peer)) hurry();
      return begin_sending(links_[peer]);
    case LinkChange::ended:
      log_.on_link_down(peer);
      links_.erase(peer);
      return;
    case LinkChange::drained:
      return on_link_drained(peer);
    case LinkChange::moved:
      return log_.on_link_moved(peer, clock_.instant());
  }
}

void RumourSender::begin_sending(Link& link) {
  may_push_ = true;
  link.has_returned = true;
  // A backlog from the outage does not show that the link is too slow.
  link.may_warn_at = clock_.instant() + limits::backlog_warned_after;
}

// No acknowledgement comes for a dropped message, and repairs would wait for it. The sequence of an
// empty message shows the peer what it has missed.
void RumourSender::on_link_drained(core::NodeId peer) {
  forwarding_.give_up_if_silent(peer, core::Instant::max());
  if (auto rumours = log_.hurry(peer))
    out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*std::move(rumours)}}});
}

void RumourSender::hurry() {
  may_push_ = true;
  for (const auto peer : log_.peers()) {
    if (!is_awaited(peer)) continue;
    if (auto rumours = log_.hurry(peer)) {
      out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*std::move(rumours)}}});
    }
  }
}

core::Result<void> RumourSender::on_ack(core::NodeId peer, const gossip::RumourAck& ack) {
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
  if (was_behind && !shared_.links.is_metered(peer)) loads_.on_sign_of_delay();
  may_push_ = true;
  return {};
}

// Echoes measure the link for the send window. They are answered immediately, so that the peer
// measures the network and not this node's disk.
void RumourSender::on_echo(core::NodeId peer, const gossip::RumourEcho& echo) {
  if (!echo.is_answer) return send(peer, gossip::RumourEcho{echo.number, true});
  const auto link = links_.find(peer);
  if (link == links_.end()) return;
  link->second.window.on_answer(echo, clock_.instant());
  loads_.on(peer, gossip::LinkLoad::Delivered{});
  may_push_ = true;
}

void RumourSender::send(core::NodeId peer, const std::optional<gossip::RumourEcho>& echo) {
  if (echo) out_.immediately(SendFrame{peer, {clock_.hlc(), *echo}});
}

gossip::BacklogDrain::Backlog RumourSender::backlog_of(core::NodeId peer) const {
  const auto now = clock_.hlc();
  const auto oldest = std::min({now, log_.oldest_unsent(peer).value_or(now),
                                forwarding_.log().oldest_unsent(peer).value_or(now)});
  return {std::chrono::milliseconds{std::min<std::uint64_t>(now.ms() - oldest.ms(), UINT32_MAX)},
          log_.unsent_records(peer) + forwarding_.log().unsent_messages(peer)};
}

void RumourSender::drop_if_silent(core::NodeId peer) {
  auto bound = clock_.instant() - limits::rumour_answer_timeout;
  // The peer may delay its acknowledgement until its next heartbeat.
  if (shared_.links.is_metered(peer)) bound -= gossip::limits::ack_delay_max;
  forwarding_.give_up_if_silent(peer, bound);
  if (!log_.is_silent_since(peer, bound)) return;
  // The rumours are lost although the link is up. A new link sends them again.
  log_.on_link_down(peer);
  out_.immediately(DropLink{peer, "the peer has not acknowledged any rumour for too long"});
}

void RumourSender::poll(core::NodeId peer) {
  auto& link = links_.at(peer);
  send(peer, link.window.poll(clock_.instant()));
  warn_of_backlog(peer, link);
}

void RumourSender::warn_of_backlog(core::NodeId peer, Link& link) {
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

void RumourSender::end_turn() {
  if (next_push_at_ && clock_.instant() >= *next_push_at_) {
    next_push_at_.reset();
    may_push_ = true;
  }
  // A client has begun to wait for a write that may have been sent already. Rumours that have not
  // been sent yet carry the request themselves.
  if (const auto urgent = sync_replication_.take_urgent(); urgent && *urgent < pushed_below_)
    hurry();
  if (!shared_.is_frozen()) push();
}

core::Hlc RumourSender::update_send_bound() {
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

void RumourSender::push() {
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

void RumourSender::coalesce_backlog(core::NodeId peer) {
  log_.coalesce_backlog(peer, gossip::last_cut_end(clock_.hlc()));
  forwarding_.coalesce_backlog(peer, gossip::last_cut_end(clock_.hlc()));
}

std::optional<core::Instant> RumourSender::delayed_until(core::NodeId peer,
                                                         const Link& link) const {
  const auto now = clock_.instant();
  if (!loads_.may_delay(peer)) return std::nullopt;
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

void RumourSender::push_to(core::NodeId peer, Link& link) {
  STARLING_ASSERT(shared_.links.is_up(peer));
  const auto now = clock_.instant();
  while (link.window.has_capacity(now)) {
    auto rumours = next_for(peer, link);
    if (!rumours) break;
    link.batch_sent_at = now;
    const auto bytes = gossip::size_of(rumours->records) + limits::rumour_frame_bytes;
    link.batch_begin = std::min(link.batch_begin + bytes, added_bytes());
    loads_.on(peer, gossip::LinkLoad::Sent{bytes});
    link.own_lead +=
        static_cast<std::int64_t>(bytes) * (rumours->route == gossip::Route::own ? 1 : -1);
    out_.immediately(SendFrame{peer, {clock_.hlc(), StreamBody{*std::move(rumours)}}});
    send(peer, link.window.on_sent(bytes, now));
  }
  // Writes that still wait for their sync count towards the next batch.
  if (!loads_.may_delay(peer) || !log_.oldest_unsent(peer)) link.batch_begin = added_bytes();
  const bool is_blocked = log_.is_window_full(peer) || forwarding_.log().is_window_full(peer);
  send(peer, link.window.on_burst_ended(is_blocked, now));
  if (link.window.is_coalescing(now)) {
    loads_.on(peer, gossip::LinkLoad::Coalescing{link.window.coalesces_until()});
    // The next segment can begin just after the present cut ends, and no event announces that.
    const core::Instant next_segment =
        now + std::chrono::milliseconds{1001 - clock_.hlc().ms() % 1000};
    core::keep_earlier(next_push_at_, std::optional{next_segment});
  }
}

std::optional<gossip::Rumours> RumourSender::next_for(core::NodeId peer, Link& link) {
  // A peer that has not heard of an expulsion may pass rumours on to the expelled host. That host
  // can keep it from ever merging our roster, in order to go on reading there.
  if (!shared_.links.knows_expulsions(peer)) return std::nullopt;

  // A link that lags sends segments, and later writes wait for the next one.
  const auto load = loads_.of(peer);
  std::optional<core::Hlc> segment_end;
  if (link.window.is_coalescing(clock_.instant()) || load == gossip::Load::left_to_repair)
    segment_end = core::end_of(gossip::round_end(load, {clock_.hlc().ms() / 1000}));
  // A client that waits for a peer should not also wait for a segment to end, or for a repair.
  const bool is_urgent = segment_end && (sync_replication_.is_waiting() ||
                                         waits_.awaits(peer, core::cut_of(clock_.hlc())));
  if (segment_end && !is_urgent) {
    if (load == gossip::Load::left_to_repair) {
      // Nothing new is sent. One message moves the link past the writes that repairs have brought.
      const auto held = log_.held_by_one([peer](core::NodeId id) { return id == peer; });
      return take_own(peer, std::min(held, pushed_below_), held);
    }
    if (loads_.turn_of(peer) == gossip::Turn::repair) return std::nullopt;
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

std::optional<gossip::Rumours> RumourSender::take_own(core::NodeId peer, core::Hlc bound,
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

}
