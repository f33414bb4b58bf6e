#include "replica/state/pending_reads.h"

#include <algorithm>
#include <map>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {

std::vector<core::Bytes> PendingReads::admit(std::vector<core::Bytes> keys, ports::Want want,
                                             std::size_t bytes, Operation operation) {
  // An operation stands only once in the queue of each key.
  if (!std::ranges::is_sorted(keys)) std::ranges::sort(keys);
  const auto repeated = std::ranges::unique(keys);
  keys.erase(repeated.begin(), repeated.end());

  std::vector<RecordTable::Pin> pins;
  pins.reserve(keys.size());
  for (const auto& key : keys) {
    if (queues_.contains(key)) continue;
    if (const auto pin = records_.pin(key, want)) pins.push_back(*pin);
  }
  const bool must_wait = pins.size() < keys.size();
  if (must_wait) return enqueue(std::move(keys), want, bytes, std::move(operation));
  operation();
  for (const auto pin : pins) records_.unpin(pin);
  return {};
}

// Keys that are in memory have been pinned by the caller. Otherwise they could be evicted before
// the other keys are fetched.
std::vector<core::Bytes> PendingReads::enqueue(std::vector<core::Bytes> keys, ports::Want want,
                                               std::size_t bytes, Operation operation) {
  std::vector<core::Bytes> to_fetch;
  auto waiting = std::make_shared<Waiting>(std::move(keys), want, 0, bytes, std::move(operation));
  for (const auto& key : waiting->keys) {
    auto [entry, is_first] = queues_.try_emplace(key);
    entry->second.queue.push_back(waiting);
    if (is_first) {
      entry->second.is_fetched = entry->second.is_held = records_.is_at_hand(key, want);
      if (entry->second.is_fetched) continue;
      to_fetch.push_back(key);
    }
    ++waiting->missing;  // The key must be fetched, or earlier operations use it first.
  }
  ++operations_;
  bytes_ += bytes;
  return to_fetch;
}

std::vector<core::Bytes> PendingReads::on_fetched(const core::Bytes& key,
                                                  ports::ReadResult result) {
  const auto found = queues_.find(key);
  if (found == queues_.end() || found->second.is_fetched) return {};
  found->second.is_fetched = true;
  records_.pin(key, std::move(result));
  if (std::exchange(found->second.is_held, true)) records_.unpin(key);
  if (--found->second.queue.front()->missing > 0) return {};
  return settle({key});
}

// Runs every operation that is first in the queues of all its keys. Each operation that has run
// makes the next one in its queues the first.
std::vector<core::Bytes> PendingReads::settle(std::vector<core::Bytes> keys) {
  std::vector<core::Bytes> to_fetch;
  while (!keys.empty()) {
    const auto key = std::move(keys.back());
    keys.pop_back();
    const auto found = queues_.find(key);
    if (found == queues_.end()) continue;
    const auto waiting = found->second.queue.front();
    if (waiting->missing > 0) continue;

    waiting->operation();
    --operations_;
    bytes_ -= waiting->bytes;
    for (const auto& used : waiting->keys) {
      const auto entry = queues_.find(used);
      STARLING_ASSERT(entry != queues_.end() && entry->second.queue.front() == waiting);
      entry->second.queue.erase(entry->second.queue.begin());
      if (entry->second.queue.empty()) {
        records_.unpin(used);
        queues_.erase(entry);
      } else if (records_.is_at_hand(used, entry->second.queue.front()->want)) {
        --entry->second.queue.front()->missing;
        keys.push_back(used);
      } else {
        entry->second.is_fetched = false;
        to_fetch.push_back(used);
      }
    }
  }
  return to_fetch;
}

std::vector<std::vector<core::Bytes>> PendingReads::by_operation(
    std::vector<core::Bytes> keys) const {
  std::vector<std::vector<core::Bytes>> groups;
  std::map<const Waiting*, std::size_t> group_of;
  for (auto& key : keys) {
    const auto [group, is_new] =
        group_of.try_emplace(queues_.at(key).queue.front().get(), groups.size());
    if (is_new) groups.emplace_back();
    groups[group->second].push_back(std::move(key));
  }
  return groups;
}

bool PendingReads::is_full() const {
  return operations_ >= core::limits::pending_operations_max || bytes_ >= limits::pending_bytes_max;
}

}
