#include "node/overlay/datagram_paths.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;

// Unanswered questions, a second apart, after which datagrams count as blocked. One or two of them
// may just have been lost.
constexpr int tries_max = 4;
constexpr core::Duration between_tries = 1s;
// A heartbeat and a question, which the peer answers.
constexpr int unheard_max = 2;
constexpr core::Duration between_tries_if_blocked = 15s;
// Longer than a new link takes after both hosts have started.
constexpr core::Duration link_timeout = 30s;
// Of two members without a link, one sends the other a datagram at least this often.
constexpr core::Duration unlinked_silence = 20s;
constexpr core::Duration first_told = 1min;
constexpr core::Duration told_again = 1h;

}

void DatagramPaths::on_asked(core::NodeId peer, core::Instant now) {
  auto& path = linked_[peer];
  if (path.tries > 0) return;
  path.tries = 1;
  path.next_try = now + between_tries;
}

void DatagramPaths::on_answered(core::NodeId peer) {
  const auto found = linked_.find(peer);
  if (found == linked_.end()) return;
  auto& path = found->second;
  path.tries = 0;
  path.is_unanswered = false;
  if (!path.says_unanswered) linked_.erase(found);
}

void DatagramPaths::on_told(core::NodeId peer, bool is_unanswered, core::Instant now) {
  if (!is_unanswered && !linked_.contains(peer)) return;
  auto& path = linked_[peer];
  if (!path.is_blocked()) path.since = now;
  path.says_unanswered = is_unanswered;
  if (path.tries == 0 && !path.is_blocked()) linked_.erase(peer);
}

void DatagramPaths::on_heard_unlinked(core::NodeId member, core::Instant now) {
  auto& path = unlinked_.try_emplace(member, Unlinked{now, now}).first->second;
  if (now > path.last + unlinked_silence) path.first = now;
  path.last = now;
}

void DatagramPaths::on_link(core::NodeId peer, LinkChange change) {
  switch (change) {
    case LinkChange::up:
    case LinkChange::resumed:
      unlinked_.erase(peer);
      unheard_.erase(peer);
      return;
    case LinkChange::paused:
      linked_.erase(peer);
      unheard_.erase(peer);
      return;
    case LinkChange::moved:
      return on_heard_by_link(peer);
    case LinkChange::ended:
    case LinkChange::drained:
      return;
  }
}

bool DatagramPaths::is_blocked(core::NodeId peer) const {
  const auto found = linked_.find(peer);
  return found != linked_.end() && found->second.is_blocked();
}

bool DatagramPaths::does_link_carry(core::NodeId peer) const {
  const auto found = unheard_.find(peer);
  return found == unheard_.end() || found->second < unheard_max;
}

bool DatagramPaths::is_unanswered(core::NodeId peer) const {
  const auto found = linked_.find(peer);
  return found != linked_.end() && found->second.is_unanswered;
}

bool DatagramPaths::has_only_datagrams(core::NodeId member, core::Instant now) const {
  const auto found = unlinked_.find(member);
  if (found == unlinked_.end()) return false;
  const auto& [first, last] = found->second;
  return last >= first + link_timeout && now <= last + unlinked_silence;
}

std::vector<core::NodeId> DatagramPaths::take_due(core::Instant now) {
  std::vector<core::NodeId> due;
  for (auto& [peer, path] : linked_) {
    if (path.tries == 0 || now < path.next_try) continue;
    due.push_back(peer);
    if (path.tries < tries_max) {
      ++path.tries;
    } else {
      if (!path.is_blocked()) path.since = now;
      path.is_unanswered = true;
    }
    path.next_try = now + (path.is_unanswered ? between_tries_if_blocked : between_tries);
  }
  return due;
}

std::vector<core::NodeId> DatagramPaths::take_news(core::Instant now) {
  if (logged_at_ && now < *logged_at_ + told_again) return {};
  std::vector<core::NodeId> news;
  bool is_due = false;
  for (const auto& [peer, path] : linked_) {
    if (!path.is_blocked() || logged_.contains(peer)) continue;
    news.push_back(peer);
    is_due = is_due || now >= path.since + first_told;
  }
  if (!is_due) return {};
  logged_.insert(news.begin(), news.end());
  logged_at_ = now;
  return news;
}

}
