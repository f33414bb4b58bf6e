#include "node/replication/forwarding.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "gossip/limits.h"
#include "gossip/rumours.h"
#include "node/limits.h"

namespace starling::node {

using gossip::Route;

// By the date, because a hub with a lead would otherwise find all writes of its spokes too old.
core::Hlc Forwarding::oldest_forwarded() const {
  const auto now_ms = static_cast<std::uint64_t>(shared_.clock.date().ms);
  return core::Hlc::from_ms(now_ms - std::min(now_ms, limits::forwarded_age_ms_max));
}

void Forwarding::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
      log_.on_link_ended(peer);
      trees_.on_link_up(peer);
      must_prune_ = true;
      return;
    case LinkChange::paused:
      return trees_.on_peer_silent(peer);
    case LinkChange::resumed:
    case LinkChange::moved:
      return log_.on_link_moved(peer, instant());
    case LinkChange::ended:
      trees_.on_link_ended(peer);
      log_.on_link_ended(peer);
      unacknowledged_.erase(peer);
      return;
    case LinkChange::drained:
      return trees_.on_frames_dropped(peer);
  }
}

gossip::Trees::Verdict Forwarding::judge(gossip::Trees::Arrival arrival) {
  if (arrival.route == Route::own) arrival.origin = arrival.from;
  const auto& members = shared_.replica.storage.stability.membership_history();
  if (arrival.origin == shared_.options.id || !members.contains(arrival.origin)) return {};
  auto verdict = trees_.on_message(arrival);
  // A frozen node forwards no records, and a publication must not overtake them.
  if (shared_.is_frozen()) verdict.receivers.clear();
  std::erase_if(verdict.receivers, [&](core::NodeId peer) {
    return !neighbours_.may_forward_to(peer) || !neighbours_.may_pass(arrival.from, peer) ||
           !members.contains(peer);
  });
  return verdict;
}

std::optional<gossip::SharedRecords> Forwarding::on_rumours(core::NodeId from,
                                                            const gossip::Rumours& message) {
  if (message.route == Route::repair) return message.records;
  const auto newest = gossip::newest_of(message);
  if (newest < oldest_forwarded()) return std::nullopt;
  auto verdict =
      judge({.origin = message.origin, .from = from, .route = message.route, .mark = newest.value});
  if (!verdict.is_new) {
    ++shared_.counters.rumours_twice;
    return neighbours_.is_large() ? std::optional{message.records} : std::nullopt;
  }
  if (verdict.receivers.empty()) return std::nullopt;
  add({.records = message.records,
       .route = verdict.route,
       .origin = message.route == Route::own ? from : message.origin,
       .follows = message.follows,
       .coalesced = message.coalesced},
      std::move(verdict.receivers));
  return std::nullopt;
}

gossip::SharedRecords Forwarding::recent_of(const std::vector<ports::KeyedRecord>& repaired) {
  std::vector<ports::KeyedRecord> recent;
  if (!neighbours_.is_large()) return recent;
  for (const auto& one : repaired) {
    const auto& made = one.record.head.made();
    if (made.hlc < oldest_forwarded()) continue;
    trees_.on_missed(made.origin);
    if (repaired_ == limits::repaired_forwarded_max) continue;
    if (one.record.value.size() > core::limits::rumour_message_bytes) continue;
    ++repaired_;
    recent.push_back(one);
  }
  return recent;
}

void Forwarding::on_repaired(core::NodeId from, gossip::SharedRecords records) {
  if (records->empty() || !neighbours_.is_large()) return;
  for (const auto& one : *records) trees_.on_missed(one.record.head.made().origin);
  auto receivers = neighbours_.linked();
  std::erase_if(receivers, [&](core::NodeId peer) {
    // Without a sender they come from a session. Hubs repair each other.
    return peer == from || !neighbours_.may_forward_to(peer) ||
           !neighbours_.may_pass(from ? from : peer, peer);
  });
  add({.records = std::move(records), .route = Route::repair}, std::move(receivers));
}

void Forwarding::add(const gossip::Rumours& message, std::vector<core::NodeId> receivers) {
  shared_.counters.rumours_not_forwarded += log_.add(message, std::move(receivers));
}

// Nobody waits for these acknowledgements. They only open the window, and show later that
// nothing is on its way.
void Forwarding::on_handled(core::NodeId from, std::uint64_t number, std::size_t bytes) {
  if (!shared_.links.is_up(from)) return;
  auto& waiting = unacknowledged_[from];
  if (waiting.bytes == 0) waiting.since = instant();
  waiting.through = std::max(waiting.through, number);
  waiting.bytes += bytes;
  const auto bytes_max = shared_.links.is_metered(from) ? gossip::limits::delayed_ack_bytes_max
                                                        : core::limits::rumour_window_bytes / 4;
  if (waiting.bytes >= bytes_max) acknowledge(from);
}

void Forwarding::acknowledge(core::NodeId peer) {
  if (!unacknowledged_.contains(peer)) return;
  const gossip::RumourAck ack{.through = unacknowledged_[peer].through, .is_of_forwarded = true};
  unacknowledged_.erase(peer);
  shared_.send_frame(peer, ack);
}

void Forwarding::on_cut(core::Cut newest) {
  if (std::exchange(cut_, newest) == newest) return;
  repaired_ = 0;
  must_prune_ = true;
  for (const auto& [peer, waiting] : auto{unacknowledged_}) {
    const bool is_due = instant() >= waiting.since + gossip::limits::ack_delay_max;
    if (is_due || !shared_.links.is_metered(peer)) acknowledge(peer);
  }
  for (const auto peer : shared_.links.up()) trees_.set_closing(peer, neighbours_.is_closing(peer));
}

void Forwarding::send_tree_updates() {
  // Most members of a small cluster are linked. They need not first get each message from everyone.
  // Nor need a spoke get the writes of one hub from the other.
  if (std::exchange(must_prune_, false) &&
      (!neighbours_.is_large() || neighbours_.acts_as_spoke())) {
    for (const auto peer : shared_.links.up()) {
      const auto* const member = members_.members().find(peer);
      if (member != nullptr && !member->is_reachable) {
        trees_.on_peer_silent(peer);  // The link is cut, and needs half a minute to notice.
      } else if (member == nullptr || member->state == membership::MemberState::alive) {
        trees_.on_direct(peer);
      }
    }
  }
  for (auto& [peer, update] : trees_.take_updates()) {
    shared_.send_frame(peer, std::move(update));
  }
}

std::optional<gossip::Rumours> Forwarding::take(core::NodeId peer,
                                                std::optional<core::Hlc> segment_end) {
  auto message = log_.take(peer, instant(), segment_end);
  if (message) shared_.counters.rumours_forwarded += message->records->size();
  return message;
}

}
