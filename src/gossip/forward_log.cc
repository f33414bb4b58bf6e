#include "gossip/forward_log.h"

#include <algorithm>

#include "core/limits.h"
#include "gossip/limits.h"
#include "gossip/rumours.h"

namespace starling::gossip {

std::size_t ForwardLog::add(Rumours message, std::vector<core::NodeId> receivers) {
  if (receivers.empty()) return 0;
  message.first_sequence = ++numbers_;
  const auto bytes = size_of(message);
  bytes_ += bytes;
  waiting_.push_back({std::move(message), bytes, std::move(receivers)});
  std::size_t dropped = 0;
  // The newest message always stays, whatever its size.
  while (waiting_.size() > 1 && bytes_ > limits::rumour_log_bytes_max) {
    if (!waiting_.front().receivers.empty()) dropped += waiting_.front().message.records->size();
    drop_front();
  }
  return dropped;
}

void ForwardLog::drop_front() {
  bytes_ -= waiting_.front().bytes;
  waiting_.pop_front();
}

std::vector<std::pair<core::NodeId, Rumours>> ForwardLog::take(core::Instant now) {
  std::vector<std::pair<core::NodeId, Rumours>> taken;
  const auto first = numbers_ + 1 - waiting_.size();
  for (auto number = std::max(look_from_, first); number <= numbers_; ++number) {
    auto& waiting = waiting_[number - first];
    std::erase_if(waiting.receivers, [&](core::NodeId peer) {
      if (!send(peer, waiting, now)) return false;
      taken.emplace_back(peer, waiting.message);
      return true;
    });
  }
  look_from_ = numbers_ + 1;
  while (!waiting_.empty() && waiting_.front().receivers.empty()) drop_front();
  return taken;
}

// A message larger than the window is sent alone.
bool ForwardLog::send(core::NodeId peer, const Waiting& waiting, core::Instant now) {
  auto& window = windows_[peer];
  if (window.full_at) return false;
  const auto& message = waiting.message;
  if (window.bytes > 0 && window.bytes + waiting.bytes > core::limits::rumour_window_bytes) {
    window.full_at = message.first_sequence;
    return false;
  }
  if (window.bytes == 0) window.moved_at = now;
  window.bytes += waiting.bytes;
  window.messages.push_back(
      {message.first_sequence, waiting.bytes, message.records->front().record.head.made().hlc});
  return true;
}

void ForwardLog::on_ack(core::NodeId peer, std::uint64_t through, core::Instant now) {
  const auto found = windows_.find(peer);
  if (found == windows_.end()) return;
  auto& window = found->second;
  window.moved_at = now;
  while (!window.messages.empty() && window.messages.front().number <= through) {
    window.bytes -= window.messages.front().bytes;
    window.messages.pop_front();
  }
  if (const auto next = std::exchange(window.full_at, {})) look_from_ = std::min(look_from_, *next);
}

void ForwardLog::on_link_moved(core::NodeId peer, core::Instant now) {
  if (const auto found = windows_.find(peer); found != windows_.end()) found->second.moved_at = now;
}

void ForwardLog::on_link_ended(core::NodeId peer) {
  windows_.erase(peer);
  for (auto& waiting : waiting_) std::erase(waiting.receivers, peer);
}

void ForwardLog::give_up_silent(core::Instant bound) {
  std::vector<core::NodeId> silent;
  for (const auto& [peer, window] : windows_) {
    if (window.bytes > 0 && window.moved_at < bound) silent.push_back(peer);
  }
  for (const auto peer : silent) on_link_ended(peer);
}

bool ForwardLog::has_unsent(core::NodeId peer, std::uint64_t number) const {
  const auto found = windows_.find(peer);
  return found != windows_.end() && found->second.full_at && *found->second.full_at <= number;
}

bool ForwardLog::is_behind(core::NodeId peer, core::Hlc bound) const {
  const auto found = windows_.find(peer);
  if (found == windows_.end()) return false;
  const auto& messages = found->second.messages;
  return !messages.empty() && messages.front().oldest <= bound;
}

}
