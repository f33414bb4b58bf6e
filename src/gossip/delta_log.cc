#include "gossip/delta_log.h"

#include <algorithm>
#include <ranges>

#include "core/limits.h"
#include "gossip/coalescing.h"
#include "gossip/limits.h"

namespace starling::gossip {
namespace {

std::size_t memory_of(core::BytesView key, core::BytesView value) {
  return key.size() + value.size() + limits::delta_entry_overhead_bytes;
}

}

void DeltaLog::start(core::Hlc newest) {
  if (!is_running()) complete_from_ = {newest.value + 1};
}

void DeltaLog::on_stored(std::span<const ports::Change> changes, core::Hlc now) {
  if (!is_running()) return;
  for (const auto& change : changes) on_change(change, now);
}

void DeltaLog::on_change(const ports::Change& change, core::Hlc now) {
  using Kind = ports::Change::Kind;
  // The record that has ended this one was stored, too, and has the same effect on the peer.
  if (change.kind == Kind::removal || change.kind == Kind::withdrawn) return erase(change.key);
  // A stub is no new version. But it may overwrite one in the same batch, so that must be logged.
  if (!change.is_write() || change.is_stubbing) return;

  erase(change.key);
  const auto stored_at = std::max(now, change.after.made().hlc);
  // No delta could contain it, so none may span this moment.
  if (change.value.size() > core::limits::batch_bytes_max) return forget_up_to(stored_at);
  bytes_ += memory_of(change.key, change.value);
  entries_.emplace(change.key, Entry{change.record(), stored_at, change.is_ours});
  if (bytes_ <= limits::delta_log_bytes_max) return;

  std::vector<core::Hlc> times;
  for (const auto& entry : std::views::values(entries_)) times.push_back(entry.stored_at);
  const auto median = times.begin() + std::ssize(times) / 2;
  std::ranges::nth_element(times, median);
  forget_up_to(*median);
}

void DeltaLog::erase(core::BytesView key) {
  const auto found = entries_.find(key);
  if (found == entries_.end()) return;
  bytes_ -= memory_of(key, found->second.record.value);
  entries_.erase(found);
}

void DeltaLog::forget_up_to(core::Hlc bound) {
  complete_from_ = std::max(*complete_from_, core::Hlc{bound.value + 1});
  std::erase_if(entries_, [&](const auto& one) {
    const auto& [key, entry] = one;
    if (entry.stored_at > bound) return false;
    bytes_ -= memory_of(key, entry.record.value);
    return true;
  });
}

std::vector<merkle::KeyHead> DeltaLog::heads_of(std::span<const ports::KeyedRecord> records) const {
  std::vector<merkle::KeyHead> heads;
  if (!is_running()) return heads;
  for (const auto& [key, record] : records) heads.push_back({key, record.head});
  return heads;
}

void DeltaLog::on_held_by(core::NodeId peer, std::span<const merkle::KeyHead> heads) {
  for (const auto& [key, head] : heads) {
    const auto found = entries_.find(key);
    if (found != entries_.end() && found->second.record.head == head) found->second.holder = peer;
  }
}

std::optional<std::vector<ports::KeyedRecord>> DeltaLog::delta_for(core::NodeId peer,
                                                                   core::Hlc from,
                                                                   core::Hlc own_held) const {
  if (!is_running() || from < *complete_from_) return std::nullopt;
  std::vector<ports::KeyedRecord> records;
  std::size_t bytes = 0;
  for (const auto& [key, entry] : entries_) {
    if (entry.stored_at < from || entry.holder == peer) continue;
    if (entry.is_ours && entry.record.head.made().hlc <= own_held) continue;
    bytes += size_of(records.emplace_back(key, entry.record));
    if (bytes > core::limits::batch_bytes_max || records.size() > core::limits::batch_records_max)
      return std::nullopt;
  }
  return records;
}

}
