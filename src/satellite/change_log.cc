#include "satellite/change_log.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <set>

#include "core/assert.h"
#include "core/key.h"
#include "satellite/limits.h"

namespace starling::satellite {
namespace {

std::size_t bytes_of_entry(const ChangeLog::Entry& entry) {
  return sizeof(entry) + entry.key.size();
}

}

const ChangeLog::Topic& ChangeLog::follow(const core::Bytes& prefix) {
  const auto [at, is_new] = topics_.try_emplace(prefix);
  auto& topic = at->second;
  if (is_new) {
    // Changes were not logged until now, so no earlier position may count for this topic.
    topic.complete_after_ = topic.newest_ = ++end_;
    topic.prefix_ = at->first;
    are_topics_linked_ = false;
  }
  ++topic.followers_;
  return topic;
}

void ChangeLog::unfollow(const Topic& followed) {
  auto& topic = topics_.find(followed.prefix_)->second;
  STARLING_ASSERT(topic.followers_ > 0);
  --topic.followers_;
  topic.left_at_ = end_;
}

const LogPosition& ChangeLog::watch(const core::Bytes& prefix) {
  const auto [at, is_new] = overwritten_at_.try_emplace(prefix);
  if (is_new) at->second = ++end_;
  return at->second;
}

void ChangeLog::note_upload(core::Hlc after, core::Hlc up_to) {
  if (!overwritten_at_.empty()) uploads_.emplace_back(after, up_to);
}

// This node's writes are in the order of their stamps.
void ChangeLog::note_overwrites(std::span<const ports::Change> changes) {
  for (const auto& change : changes) {
    if (!change.is_write() || change.is_stubbing) continue;
    if (const auto made = change.after.made().hlc; change.is_ours) {
      while (!uploads_.empty() && uploads_.front().second < made) uploads_.pop_front();
      if (!uploads_.empty() && uploads_.front().first < made) continue;
    }
    const auto base = core::key_for_users(change.key);
    const auto behind = overwritten_at_.upper_bound(base);
    if (behind == overwritten_at_.begin()) continue;
    if (auto& [prefix, position] = *std::prev(behind); base.starts_with(prefix)) position = ++end_;
  }
}

void ChangeLog::on_stored(std::span<const ports::Change> changes) {
  if (!overwritten_at_.empty()) note_overwrites(changes);
  if (topics_.empty()) return;
  if (!std::exchange(are_topics_linked_, true)) link_topics();
  // A stub is no change. But it may have overwritten its own record, which is then logged instead.
  const bool has_stubs = std::ranges::any_of(changes, &ports::Change::is_stubbing);
  for (const auto& change : changes) {
    if (!change.is_write() || change.is_stubbing) continue;
    if (change.is_ours) own_writes_up_to_ = change.after.made().hlc;
    if (!change.is_overwritten || has_stubs) add(change);
  }
  if (bytes_ > limits::log_bytes_max) make_space();
  if (!std::exchange(has_useless_topic_, false)) return;
  // No satellite can resume such a topic, so writes need not pay for it any longer.
  std::erase_if(topics_, [this](const auto& one) {
    const auto& topic = one.second;
    if (topic.followers_ > 0 || !topic.has_gap_after(topic.left_at_)) return false;
    bytes_ -= topic.bytes_;
    return true;
  });
  are_topics_linked_ = false;
}

// Every topic that has the key is the last one that sorts before it, or an outer topic of that one.
void ChangeLog::add(const ports::Change& change) {
  const auto base = core::key_for_users(change.key);
  const auto behind = topics_.upper_bound(base);
  if (behind == topics_.begin()) return;
  for (auto* topic = &std::prev(behind)->second; topic != nullptr; topic = topic->outer_) {
    if (!base.starts_with(topic->prefix_)) continue;
    topic->newest_ = ++end_;
    const auto& entry =
        topic->entries_.emplace_back(end_, change.after.made(), core::Bytes{change.key});
    topic->bytes_ += bytes_of_entry(entry);
    bytes_ += bytes_of_entry(entry);
    if (topic->entries_.size() > limits::topic_entries_max) drop_oldest(*topic);
  }
}

void ChangeLog::link_topics() {
  Topic* outer = nullptr;
  for (auto& [prefix, topic] : topics_) {
    while (outer != nullptr && !prefix.starts_with(outer->prefix_)) outer = outer->outer_;
    topic.outer_ = std::exchange(outer, &topic);
  }
}

void ChangeLog::drop_oldest(Topic& topic) {
  const auto& oldest = topic.entries_.front();
  topic.complete_after_ = oldest.position;
  topic.bytes_ -= bytes_of_entry(oldest);
  bytes_ -= bytes_of_entry(oldest);
  topic.entries_.pop_front();
  has_useless_topic_ |= topic.followers_ == 0 && topic.has_gap_after(topic.left_at_);
}

// Shortens the largest topics. It visits all topics, so it frees enough for many writes.
void ChangeLog::make_space() {
  while (bytes_ > limits::log_bytes_max / 8 * 7) {
    std::size_t largest = 0;
    for (const auto& topic : std::views::values(topics_)) largest = std::max(largest, topic.bytes_);
    for (auto& topic : std::views::values(topics_)) {
      while (topic.bytes_ > largest / 4 * 3) drop_oldest(topic);
    }
  }
}

void ChangeLog::clear() {
  ++end_;
  for (auto& topic : std::views::values(topics_)) {
    topic.entries_.clear();
    topic.bytes_ = 0;
    topic.complete_after_ = topic.newest_ = end_;
  }
  for (auto& position : std::views::values(overwritten_at_)) position = end_;
  bytes_ = 0;
}

std::vector<const ChangeLog::Entry*> ChangeLog::last_entries(LogPosition after, LogPosition up_to,
                                                             std::span<const Topic* const> topics) {
  std::vector<const Entry*> found;
  std::set<core::BytesView> seen;
  for (const auto* const topic : topics) {
    const auto behind = [&](LogPosition position) {
      return std::ranges::upper_bound(topic->entries_, position, {}, &Entry::position);
    };
    for (const auto& entry :
         std::views::reverse(std::ranges::subrange{behind(after), behind(up_to)})) {
      if (seen.insert(entry.key).second) found.push_back(&entry);
    }
  }
  std::ranges::sort(found, {}, &Entry::position);
  return found;
}

}
