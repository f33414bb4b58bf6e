#include "gossip/forward_log.h"

#include <algorithm>
#include <ranges>

#include "core/assert.h"
#include "core/limits.h"
#include "gossip/limits.h"
#include "gossip/rumours.h"

namespace starling::gossip {
namespace {

// The memory of one entry in the queue of a link.
constexpr std::size_t bytes_per_receiver = 56;

}

// ---- the log ------------------------------------------------------------------------------------

std::size_t ForwardLog::add(const Rumours& message, std::vector<core::NodeId> receivers) {
  if (receivers.empty()) return 0;
  const auto number = ++numbers_;
  LoggedRumours logged{.follows = message.follows,
                       .oldest = newest_of(message),
                       .newest = newest_of(message),
                       .records = message.records,
                       .coalesced_until = message.coalesced.value_or(Coalesced{}).until};
  for (const auto& one : *message.records) {
    logged.oldest = std::min(logged.oldest, one.record.head.made().hlc);
  }
  for (const auto peer : receivers) {
    auto& link = links_[peer];
    if (link.queue.empty() || logged.oldest < link.oldest_queued)
      link.oldest_queued = logged.oldest;
    link.queue.insert(number);
  }
  added_bytes_ += size_of(message.records);
  const auto bytes = size_of(message);
  bytes_ += bytes + receivers.size() * bytes_per_receiver;
  compaction_.on_added(bytes);
  waiting_.emplace(number, Waiting{std::move(logged), message.route, message.origin, bytes,
                                   std::move(receivers)});
  if (is_too_large() && compaction_.is_due()) compact();
  std::size_t dropped = 0;
  while (is_too_large()) {
    dropped += waiting_.begin()->second.records->size();
    drop(waiting_.begin()->first);
  }
  return dropped;
}

// The newest message always stays, whatever its size.
bool ForwardLog::is_too_large() const {
  return waiting_.size() > 1 && bytes_ > limits::rumour_log_bytes_max;
}

void ForwardLog::release(std::uint64_t number, core::NodeId peer) {
  auto& waiting = waiting_.at(number);
  auto& link = links_.at(peer);
  link.queue.erase(number);
  if (link.queue.empty()) link.coalesced_from.clear();
  link.segment.left.erase({waiting.origin, number});
  std::erase(waiting.receivers, peer);
  STARLING_ASSERT(bytes_ >= waiting.bytes + bytes_per_receiver);
  bytes_ -= bytes_per_receiver;
  if (!waiting.receivers.empty()) return;
  bytes_ -= waiting.bytes;
  waiting_.erase(number);
}

void ForwardLog::drop(std::uint64_t number) {
  for (const auto peer : std::vector{waiting_.at(number).receivers}) release(number, peer);
}

void ForwardLog::compact() {
  const auto newest =
      std::ranges::max(waiting_ | std::views::values | std::views::transform(&Waiting::newest));
  std::vector segment_ends{last_cut_end(newest), last_cut_end(newest, limits::round_cuts)};
  for (auto& [peer, link] : links_) {
    segment_ends.push_back(link.segment.end);
    if (link.queue.empty()) continue;
    link.coalesced_from.try_emplace(core::end_of(core::cut_of(newest)), *link.queue.begin());
  }
  std::ranges::sort(segment_ends);
  std::map<core::NodeId, std::vector<std::uint64_t>> by_origin;
  for (const auto& [number, waiting] : waiting_ | std::views::reverse) {
    if (waiting.origin) by_origin[waiting.origin].push_back(number);
  }
  const auto before = bytes_;
  for (const auto& numbers : std::views::values(by_origin)) {
    for (SuccessorSearch search; const auto number : numbers) search.visit(waiting_.at(number));
    Waiting* later = nullptr;
    for (const auto number : numbers) {
      auto& waiting = waiting_.at(number);
      waiting.remove_overwritten(segment_ends);
      bytes_ -= std::exchange(waiting.bytes, size_of(Rumours{.records = waiting.records}));
      bytes_ += waiting.bytes;
      if (!waiting.records->empty()) {
        later = &waiting;
        continue;
      }
      if (later != nullptr && later->follows == waiting.newest) later->absorb(waiting);
      drop(number);
    }
  }
  compaction_.on_compacted(before, bytes_);
}

// ---- links --------------------------------------------------------------------------------------

std::optional<Rumours> ForwardLog::take(core::NodeId peer, core::Instant now,
                                        std::optional<core::Hlc> segment_end) {
  const auto found = links_.find(peer);
  if (found == links_.end() || is_window_full(peer)) return std::nullopt;
  auto& link = found->second;
  if (segment_end && link.segment.left.empty()) begin_segment(peer, link, *segment_end);
  while (!link.segment.left.empty() || (!segment_end && !link.queue.empty())) {
    if (auto message = pack(peer, link, now)) return message;
  }
  return std::nullopt;
}

void ForwardLog::coalesce_backlog(core::NodeId peer, core::Hlc segment_end) {
  const auto found = links_.find(peer);
  if (found != links_.end() && found->second.segment.left.empty())
    begin_segment(peer, found->second, segment_end);
}

void ForwardLog::begin_segment(core::NodeId peer, Link& link, core::Hlc end) {
  STARLING_ASSERT(link.segment.left.empty());
  // Messages that the last segment has left to a later cut need no second look before that cut.
  auto number =
      link.segment.end == end ? link.queue.upper_bound(link.segment.seen) : link.queue.begin();
  auto& segment = link.segment = {.end = end, .first = numbers_, .seen = numbers_, .oldest = end};
  if (auto& coalesced = link.coalesced_from; !coalesced.empty()) {
    segment.first = coalesced.begin()->second;
    coalesced.erase(coalesced.begin(), coalesced.upper_bound(end));
  }
  while (number != link.queue.end()) {
    const auto& waiting = waiting_.at(*number);
    if (waiting.oldest > end) {
      ++number;
      continue;
    }
    // Records that a repair has brought are forwarded just in case. A full link has no capacity for
    // that.
    if (waiting.route == Route::repair) {
      release(*number++, peer);
      continue;
    }
    segment.first = std::min(segment.first, *number);
    segment.oldest = std::min(segment.oldest, waiting.oldest);
    segment.left.emplace(waiting.origin, *number);
    number = link.queue.erase(number);
  }
  link.oldest_queued = std::max(link.oldest_queued, end);
  std::map<core::NodeId, SuccessorSearch> searches;
  for (const auto& [origin, of_segment] : segment.left | std::views::reverse) {
    searches[origin].visit(waiting_.at(of_segment));
  }
}

std::optional<Rumours> ForwardLog::pack(core::NodeId peer, Link& link, core::Instant now) {
  const auto& left = link.segment.left;
  STARLING_ASSERT(!left.empty() || !link.queue.empty());
  std::vector numbers{left.empty() ? *link.queue.begin() : left.begin()->second};
  const auto& first = waiting_.at(numbers.front());
  RumourPacker packer{left.empty() ? core::Hlc{} : link.segment.end};
  packer.add(first);
  for (const auto& [origin, number] : left | std::views::drop(1)) {
    const auto& next = waiting_.at(number);
    if (origin != first.origin || next.route != first.route || !packer.add(next)) break;
    numbers.push_back(number);
  }
  std::optional<Rumours> message;
  if (!packer.is_empty()) {
    message = packer.message();
    message->first_sequence = numbers.back();
    message->route = first.route;
    message->origin = first.origin;
    if (link.on_its_way.empty()) link.moved_at = now;
    link.on_its_way.push_back({numbers.back(), size_of(*message), first.oldest});
    link.bytes_on_its_way += link.on_its_way.back().bytes;
  }
  for (const auto number : numbers) release(number, peer);
  return message;
}

void ForwardLog::on_ack(core::NodeId peer, std::uint64_t through, core::Instant now) {
  const auto found = links_.find(peer);
  if (found == links_.end()) return;
  auto& link = found->second;
  link.moved_at = now;
  while (!link.on_its_way.empty() && link.on_its_way.front().number <= through) {
    link.bytes_on_its_way -= link.on_its_way.front().bytes;
    link.on_its_way.pop_front();
  }
}

void ForwardLog::on_complete(core::NodeId peer, core::Hlc bound) {
  const auto found = links_.find(peer);
  if (found == links_.end() || bound <= found->second.segment.oldest) return;
  auto& link = found->second;
  auto& segment = link.segment;
  segment.oldest = bound;
  if (link.oldest_queued < bound) {
    link.oldest_queued = bound;
    for (const auto number : std::set{link.queue}) {
      if (waiting_.at(number).newest <= bound) release(number, peer);
    }
  }
  for (const auto& [origin, number] : std::set{segment.left}) {
    if (waiting_.at(number).newest <= bound) release(number, peer);
  }
}

void ForwardLog::on_link_moved(core::NodeId peer, core::Instant now) {
  if (const auto found = links_.find(peer); found != links_.end()) found->second.moved_at = now;
}

void ForwardLog::on_link_ended(core::NodeId peer) {
  const auto found = links_.find(peer);
  if (found == links_.end()) return;
  const auto& link = found->second;
  while (!link.segment.left.empty()) release(link.segment.left.begin()->second, peer);
  while (!link.queue.empty()) release(*link.queue.begin(), peer);
  links_.erase(found);
}

void ForwardLog::give_up_if_silent(core::NodeId peer, core::Instant bound) {
  const auto found = links_.find(peer);
  if (found == links_.end()) return;
  if (!found->second.on_its_way.empty() && found->second.moved_at < bound) on_link_ended(peer);
}

// ---- what is known ------------------------------------------------------------------------------

bool ForwardLog::is_window_full(core::NodeId peer) const {
  const auto found = links_.find(peer);
  return found != links_.end() &&
         found->second.bytes_on_its_way >= core::limits::rumour_window_bytes;
}

bool ForwardLog::has_unsent(core::NodeId peer, std::uint64_t number) const {
  const auto found = links_.find(peer);
  if (found == links_.end()) return false;
  const auto& link = found->second;
  return (!link.segment.left.empty() && link.segment.first <= number) ||
         (!link.coalesced_from.empty() && link.coalesced_from.begin()->second <= number) ||
         (!link.queue.empty() && *link.queue.begin() <= number);
}

std::optional<core::Hlc> ForwardLog::oldest_unsent(core::NodeId peer) const {
  const auto found = links_.find(peer);
  if (found == links_.end()) return std::nullopt;
  const auto& link = found->second;
  if (!link.segment.left.empty()) return std::min(link.segment.oldest, link.oldest_queued);
  return link.queue.empty() ? std::nullopt : std::optional{link.oldest_queued};
}

std::size_t ForwardLog::unsent_messages(core::NodeId peer) const {
  const auto found = links_.find(peer);
  return found == links_.end() ? 0 : found->second.segment.left.size() + found->second.queue.size();
}

bool ForwardLog::has_long_queue(core::NodeId peer) const {
  const auto found = links_.find(peer);
  return found != links_.end() && found->second.queue.size() * links_.size() * bytes_per_receiver >=
                                      limits::rumour_log_bytes_max / 4;
}

bool ForwardLog::is_behind(core::NodeId peer, core::Hlc bound) const {
  const auto found = links_.find(peer);
  if (found == links_.end()) return false;
  const auto& link = found->second;
  return (!link.on_its_way.empty() && link.on_its_way.front().oldest <= bound) ||
         (!link.segment.left.empty() && link.segment.oldest <= bound) ||
         (!link.queue.empty() && waiting_.at(*link.queue.begin()).oldest <= bound);
}

}
