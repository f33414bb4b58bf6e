#include "node/replication/publications.h"

#include <algorithm>
#include <utility>

#include "node/limits.h"

namespace starling::node {
namespace {

// The receiver acknowledges at each quarter of the limit. So less than that is no sign of a queue.
constexpr auto untold_max = limits::publications_waiting_bytes_max / 4;

std::uint64_t bytes_of(const Publication& message) {
  return message.channel.size() + message.text.size() + limits::publication_overhead_bytes;
}

}

void Publications::publish(Publish message) {
  const auto has_subscribers = [this](const auto& peer) {
    return forwards_ || peer.second.is_interested;
  };
  if (std::ranges::none_of(peers_, has_subscribers)) return;
  Publication publication{std::move(message.channel), std::move(message.text), message.is_sharded};
  const auto bytes = bytes_of(publication);
  // The disk may hang.
  if (held_bytes_ > 0 && held_bytes_ + bytes > limits::publications_waiting_bytes_max) {
    shared_.counters.publications_dropped +=
        static_cast<std::uint64_t>(std::ranges::count_if(peers_, has_subscribers));
    return;
  }
  held_bytes_ += bytes;
  Queued queued{.message = std::move(publication),
                .written = shared_.replica.writer.last_stamp(),
                .since = shared_.clock.instant()};
  shared_.replica.storage.outbox.after_next_sync(
      [this, queued = std::move(queued)]() mutable { due_.push_back(std::move(queued)); });
}

void Publications::end_turn() {
  drop_kept();
  if (forwards_ != neighbours_.needs_forwarding()) {
    forwards_ = !forwards_;
    for (const auto& [id, peer] : peers_) send_interest(id);
  }
  for (auto& queued : std::exchange(due_, {})) {
    held_bytes_ -= bytes_of(queued.message);
    if (forwards_) queued.message.number = neighbours_.next_number();
    for (const auto& [id, peer] : peers_) enqueue(queued, id);
  }
  for (const auto& [queued, receivers] : std::exchange(forwarded_, {})) {
    for (const auto id : receivers) enqueue(queued, id);
  }
  for (auto& [id, peer] : peers_) send_queued(id, peer);
}

void Publications::enqueue(const Queued& queued, core::NodeId to) {
  const auto found = peers_.find(to);
  if (found == peers_.end() || !shared_.links.is_up(to)) return;
  auto& peer = found->second;
  // A peer with links to all members does not know that this node needs it to forward.
  if (!peer.is_interested && !forwards_) return;
  const auto bytes = bytes_of(queued.message);
  const auto waiting = peer.bytes_queued + peer.bytes_sent - peer.bytes_taken;
  if (waiting >= untold_max && waiting + bytes > limits::publications_waiting_bytes_max) {
    ++shared_.counters.publications_dropped;
    return;
  }
  peer.bytes_queued += bytes;
  peer.queue.push_back(queued);
}

bool Publications::must_wait(const Queued& queued, core::NodeId to) const {
  if (!shared_.links.is_up(to)) return true;
  if (shared_.is_frozen()) return false;  // No write leaves a frozen node.
  const auto* const known = heartbeats_.peer(to);
  const bool needs_repair = shared_.rumours.has_overflowed(to, queued.written) ||
                            (known != nullptr && known->equal_at < queued.repaired);
  return shared_.rumours.has_unsent(to, queued.written) ||
         forwarding_.log().has_unsent(to, queued.forwarded) ||
         (needs_repair &&
          shared_.clock.instant() < queued.since + limits::publication_repair_timeout);
}

void Publications::send_queued(core::NodeId to, Peer& peer) {
  for (; !peer.queue.empty() && !must_wait(peer.queue.front(), to); peer.queue.pop_front()) {
    auto& message = peer.queue.front().message;
    peer.bytes_queued -= bytes_of(message);
    peer.bytes_sent += bytes_of(message);
    ++shared_.counters.publications_sent;
    shared_.send_frame(to, std::move(message));
  }
}

// Returns whether the message is new.
bool Publications::forward(core::NodeId from, const Publication& message) {
  auto verdict = forwarding_.judge(
      {message.origin, from, message.route, gossip::Trees::Series::publications, message.number});
  if (!verdict.is_new) return false;
  auto copy = message;
  if (message.route == gossip::Route::own) copy.origin = from;
  copy.route = verdict.route;
  if (!verdict.receivers.empty()) {
    forwarded_.emplace_back(Queued{.message = copy, .forwarded = forwarding_.log().newest()},
                            std::move(verdict.receivers));
  }
  kept_bytes_ += bytes_of(copy);
  kept_.push_back({std::move(copy), from, shared_.clock.instant()});
  drop_kept();
  return true;
}

void Publications::drop_kept() {
  const auto oldest = shared_.clock.instant() - limits::publications_kept_for;
  while (!kept_.empty() &&
         (kept_.front().since < oldest || kept_bytes_ > limits::publications_waiting_bytes_max)) {
    kept_bytes_ -= bytes_of(kept_.front().message);
    kept_.pop_front();
  }
}

void Publications::on_tree_update(core::NodeId peer, const gossip::TreeUpdate& update) {
  if (kept_.empty() || shared_.is_frozen()) return;
  std::map<core::NodeId, std::uint64_t> heard;
  for (const auto origin : update.graft) {
    if (forwarding_.trees().has_pruned(peer, origin)) heard[origin] = 0;
  }
  if (heard.empty()) return;
  for (const auto& [origin, number] : update.heard) {
    if (heard.contains(origin)) heard[origin] = number;
  }
  // An earlier process of the peer may have got the messages from before this link.
  const auto linked_since = neighbours_.linked_since(peer);
  for (const auto& [message, from, since] : kept_) {
    const auto last = heard.find(message.origin);
    if (last == heard.end() || message.number <= last->second) continue;
    if ((last->second == 0 && since < linked_since) || !neighbours_.may_pass(from, peer)) continue;
    replay(message, peer);
  }
}

void Publications::on_relay_wanted(core::NodeId hub) {
  if (shared_.is_frozen()) return;
  const auto linked_since = neighbours_.linked_since(hub);
  for (const auto& [message, from, since] : kept_) {
    if (from != hub && since >= linked_since && !neighbours_.may_pass(from, hub))
      replay(message, hub);
  }
}

void Publications::replay(const Publication& message, core::NodeId to) {
  Queued again{.message = message,
               .since = shared_.clock.instant(),
               .repaired = core::cut_of(shared_.replica.storage.index.largest_hlc())};
  again.message.route = gossip::Route::detour;
  enqueue(again, to);
}

void Publications::set_interest(bool is_interested) {
  if (std::exchange(is_interested_, is_interested) == is_interested) return;
  for (const auto& [id, peer] : peers_) send_interest(id);
}

void Publications::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
      peers_.insert_or_assign(peer, Peer{});
      if (is_interested_ || forwards_) send_interest(peer);
      return;
    case LinkChange::resumed:
    case LinkChange::drained:
      if (const auto found = peers_.find(peer); found != peers_.end()) {
        // The peer never takes what was dropped, so that would count as waiting for ever.
        found->second.bytes_sent = found->second.bytes_taken;
        send_interest(peer);
      }
      return;
    case LinkChange::ended:
      peers_.erase(peer);
      return;
    case LinkChange::paused:
    case LinkChange::moved:
      return;
  }
}

void Publications::send_interest(core::NodeId peer) {
  shared_.send_frame(peer, Interest{is_interested_ || forwards_});
}

void Publications::on_publication(core::NodeId id, Publication message) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return;
  if (message.number != 0 && !forward(id, message)) return on_taken(id, bytes_of(message));
  ++shared_.counters.publications_received;
  // A peer that sends more than it should cannot make this node keep it.
  if (arriving_bytes_ > 4 * limits::publications_waiting_bytes_max) {
    return deliver(id, std::move(message));
  }
  arriving_bytes_ += bytes_of(message);
  rumours_.receiver().after_arrived([this, id, message = std::move(message)]() mutable {
    arriving_bytes_ -= bytes_of(message);
    deliver(id, std::move(message));
  });
}

void Publications::on_taken(core::NodeId id, std::uint64_t bytes) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return;
  auto& peer = found->second;
  peer.bytes_heard += bytes;
  if (peer.bytes_heard - peer.bytes_told < untold_max) return;
  peer.bytes_told = peer.bytes_heard;
  shared_.send_frame(id, PublicationAck{peer.bytes_heard});
}

void Publications::deliver(core::NodeId id, Publication message) {
  // A message that waited for records counts as taken only now.
  on_taken(id, bytes_of(message));
  if (is_interested_) {
    shared_.out.immediately(
        Published{std::move(message.channel), std::move(message.text), message.is_sharded});
  }
}

core::Result<void> Publications::on_ack(core::NodeId id, const PublicationAck& ack) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return {};
  auto& peer = found->second;
  if (ack.bytes < peer.bytes_taken) {
    return core::fail(core::Errc::unexpected, "it acknowledged fewer Pub/Sub messages than before");
  }
  peer.bytes_taken = ack.bytes;
  // Some were on their way when the link drained.
  peer.bytes_sent = std::max(peer.bytes_sent, ack.bytes);
  return {};
}

void Publications::on_interest(core::NodeId id, const Interest& interest) {
  const auto found = peers_.find(id);
  if (found != peers_.end()) found->second.is_interested = interest.has_subscribers;
}

}
