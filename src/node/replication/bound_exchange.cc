#include "node/replication/bound_exchange.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include "core/limits.h"

namespace starling::node {
namespace {

// The cuts for which a bound must stand still before peers are asked. A linked writer usually
// closes the gap with its next root.
constexpr std::uint64_t gap_cuts = 1;
constexpr std::uint64_t gap_cuts_if_linked = 10;
// The first sync waits for the reply, so this request is repeated in case either was dropped.
constexpr std::chrono::seconds ask_for_all_interval{8};

}

void BoundExchange::on_await(LocalAwait call, bool is_stale) {
  auto& waits = shared_.replica.prefix_waits;
  const auto& on_answer = call.reply_to.answer;
  if (is_stale) return shared_.out.immediately(Reply{on_answer, Awaited{Awaited::Outcome::stale}});
  if (waits.is_full())
    return shared_.out.immediately(Reply{on_answer, Awaited{Awaited::Outcome::too_many_waits}});
  auto done = [this, on_answer](std::optional<replica::PrefixWaits::Timeout> timeout) {
    Awaited result;
    if (timeout) result = {.outcome = Awaited::Outcome::timed_out, .key = timeout->key};
    if (timeout && timeout->writer) result.writer = name_of_(timeout->writer);
    shared_.out.immediately(Reply{on_answer, std::move(result)});
  };
  waits.add({call.reply_to.client.value, std::move(call.keys), call.deadline, std::move(done)});
}

void BoundExchange::on_request(core::NodeId peer, gossip::BoundsRequest request) {
  auto& link = links_[peer];
  link.wanted = std::move(request.bounds);
  link.wants_all = link.wanted.empty();
  link.is_answered = false;
  answer(peer, link);
}

// An earlier reply stays: under steady writes, this node may never cover the cut of the newest one.
void BoundExchange::on_reply(core::NodeId peer, gossip::BoundsReply reply) {
  links_[peer].asked = {};
  if (const auto* const sender = stability_.membership_history().find(peer))
    replies_.try_emplace(peer, PendingReply{std::move(reply), *sender});
}

void BoundExchange::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
    case LinkChange::ended:
      links_.erase(peer);
      replies_.erase(peer);
      return;
    case LinkChange::resumed:
    case LinkChange::drained:
      // The last request or reply to this peer may not have arrived.
      if (const auto link = links_.find(peer); link != links_.end()) {
        link->second.asked = {};
        link->second.is_answered = false;
      }
      return;
    case LinkChange::paused:
    case LinkChange::moved:
      return;
  }
}

void BoundExchange::on_cut(core::Cut newest) {
  for (auto& [peer, link] : links_) answer(peer, link);
  // An idle peer seldom sends its root unasked.
  for (const auto& [peer, reply] : replies_) {
    if (newest.second == reply.cut.second + 1) send(peer, gossip::HeartbeatRequest{});
  }
  if (readiness_.is_in_first_sync()) return;
  if (const auto gaps = lasting_gaps(newest); !gaps.empty()) ask(gaps);
}

void BoundExchange::end_turn() {
  std::erase_if(replies_, [this](const auto& one) {
    const auto& [peer, reply] = one;
    // The peer may have fallen behind since, and have put records on its rescue list.
    const auto* const sender = stability_.membership_history().find(peer);
    if (sender == nullptr || *sender != reply.sender) {
      links_[peer].ask_for_all_at = {};
      return true;
    }
    if (stability_.frontier_of(peer) < reply.cut) return false;
    for (const auto& [hlc, origin] : reply.bounds)
      heard_.on_proven({std::min(hlc, core::end_of(reply.cut)), origin});
    readiness_.on_bounds_taken();
    return true;
  });
  for (const auto source : readiness_.sources_of_bounds()) ask_for_all(source);
}

void BoundExchange::ask_for_all(core::NodeId source) {
  auto& due = links_[source].ask_for_all_at;
  if (replies_.contains(source) || shared_.clock.instant() < due) return;
  due = shared_.clock.instant() + ask_for_all_interval;
  send(source, gossip::BoundsRequest{});
}

// The result is sorted.
std::vector<core::Stamp> BoundExchange::lasting_gaps(core::Cut newest) {
  auto before = std::exchange(gaps_since_, {});
  for (const auto& gap : heard_.gaps(gossip::bounds_asked_max))
    gaps_since_.insert(*before.try_emplace(gap, newest).first);
  std::vector<core::Stamp> lasting;
  for (const auto& [gap, since] : gaps_since_) {
    const auto cuts = shared_.links.is_up(gap.origin) ? gap_cuts_if_linked : gap_cuts;
    if (since.second + cuts <= newest.second) lasting.push_back(gap);
  }
  return lasting;
}

// A hub asks its spokes in turn, a few at each cut.
void BoundExchange::ask(const std::vector<core::Stamp>& gaps) {
  std::vector<core::NodeId> peers{shared_.links.up().begin(), shared_.links.up().end()};
  std::ranges::rotate(peers, std::ranges::upper_bound(peers, asked_last_));
  peers.resize(std::min(peers.size(), core::limits::small_cluster_peers_max));
  for (const auto peer : peers) {
    asked_last_ = peer;
    if (!is_linked_member(peer) || replies_.contains(peer)) continue;
    auto wanted = gaps;
    // For the peer's own writes, a reply would prove no more than the frontier that it needs.
    std::erase_if(wanted, [peer](const core::Stamp& gap) { return gap.origin == peer; });
    auto& asked = links_[peer].asked;
    if (std::ranges::includes(asked, wanted)) continue;
    asked = wanted;
    send(peer, gossip::BoundsRequest{std::move(wanted)});
  }
}

void BoundExchange::answer(core::NodeId peer, Link& link) {
  if (link.is_answered || !is_linked_member(peer)) return;
  const auto now = shared_.clock.hlc();
  // The successors on which a bound rests may be as new as the clock.
  gossip::BoundsReply reply{.cut = core::cut_of(now)};
  const auto offer = [&](core::NodeId origin, core::Hlc theirs) {
    const auto ours = std::min(heard_.bound_for_peers(origin), now);
    if (ours > theirs) reply.bounds.push_back({ours, origin});
  };
  if (std::exchange(link.wants_all, false)) {
    for (const auto origin : heard_.latest_writers(gossip::bounds_given_max)) offer(origin, {});
  } else {
    for (const auto& [theirs, origin] : link.wanted) offer(origin, theirs);
    if (reply.bounds.empty()) return;
  }
  link.is_answered = true;
  // Otherwise this node could lose records with its power, and then be covered without them.
  shared_.out.after_synced([this, peer, reply = std::move(reply)] { send(peer, reply); });
}

bool BoundExchange::is_linked_member(core::NodeId peer) const {
  return shared_.links.is_up(peer) && stability_.frontier_of(peer);
}

void BoundExchange::send(core::NodeId peer, StreamBody body) {
  if (shared_.links.is_up(peer)) shared_.send_frame(peer, std::move(body));
}

}
