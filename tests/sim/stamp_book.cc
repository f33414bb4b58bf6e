#include "sim/stamp_book.h"

#include <algorithm>
#include <format>

#include "core/key.h"
#include "support/writes.h"

namespace starling::sim {
namespace {

// The record that a stamp was issued for: its key and its head.
core::Bytes content_of(const core::Bytes& key, const core::RecordHead& head) {
  if (core::is_share(key)) return key;  // A join changes its value, and issues no stamp.
  return key + std::format("/{}/{}/{}", head.value_hash, head.tombstone, head.expiry_ms);
}

}

void StampBook::on_batch(std::size_t host, core::NodeId id, std::uint64_t batch,
                         const ports::Batch& changes) {
  // The changes within one batch are not sorted by stamp.
  auto newest = newest_[host];
  for (const auto& change : testing::writes_of(changes)) {
    const auto& head = change.after.head;
    // A stub keeps the head of its record, and may later become a tombstone with the same stamp.
    // Neither is issued. TypeBook checks that such a tombstone has a reason.
    if (!change.is_ours && change.before == head) continue;
    if (core::is_element(change.key)) {
      // Every node computes a reinstated TTL record itself, and its amendment has no origin.
      if (head.kind == core::ChangeKind::ttl_limit) continue;
      if (!head.tombstone) elements_.insert({head.stamp, change.key});
      if (head.tombstone && elements_.contains({head.stamp, change.key})) continue;
    }
    const Issued issued{batch, head.made(), content_of(change.key, head)};
    if (head.made().origin != id || (shared_.contains(id) && !change.is_ours)) {
      on_seen_elsewhere(issued);
      continue;
    }
    if (core::is_share(change.key) && !change.is_ours) continue;
    // A peer may return a record that this host wrote and lost in a crash.
    if (known_.contains(head.made())) {
      check_content(issued.stamp, issued.content);
      continue;
    }
    if (head.made() <= newest_[host]) {
      violations_.push_back(
          {Invariant::stamps_rise,
           stamp_text(head.made()) + " was issued after " + stamp_text(newest_[host])});
    }
    newest = std::max(newest, head.made());
    first_.try_emplace(host, head.made());
    first_[host] = std::min(first_[host], head.made());
    unsynced_[host].push_back(issued);
  }
  newest_[host] = newest;
}

void StampBook::on_seen_elsewhere(const Issued& issued) {
  check_content(issued.stamp, issued.content);
  auto& told = newest_told_[issued.stamp.origin];
  told = std::max(told, issued.stamp);
  const auto vanished = vanished_.find({issued.stamp, issued.content});
  if (vanished == vanished_.end()) return;
  // The origin lost this record, but had sent it before: its stamps since then must be larger.
  const auto host = vanished->second;
  vanished_.erase(vanished);
  if (const auto first = first_.find(host); first != first_.end() && first->second < issued.stamp) {
    violations_.push_back(
        {Invariant::stamps_rise, stamp_text(first->second) + " was issued after " +
                                     stamp_text(issued.stamp) + ", which other hosts had seen"});
  }
  newest_[host] = std::max(newest_[host], issued.stamp);
}

void StampBook::check_content(const core::Stamp& stamp, const core::Bytes& content) {
  const auto [known, is_new] = known_.try_emplace(stamp, content);
  if (!is_new && known->second != content) {
    violations_.push_back({Invariant::stamps_unique, stamp_text(stamp) + " stands for two records",
                           excuse_if(shared_.contains(stamp.origin), Exemption::stamp_of_copies)});
  }
}

void StampBook::on_rumour(std::size_t host, const core::Stamp& stamp, std::uint64_t batches) {
  const auto may_be_lost = [&](const Issued& issued) {
    return issued.stamp == stamp && issued.batch > batches;
  };
  if (std::ranges::none_of(unsynced_[host], may_be_lost)) return;
  violations_.push_back(
      {Invariant::rumours_are_durable, stamp_text(stamp) + " was sent before its sync"});
}

void StampBook::on_synced(std::size_t host, std::uint64_t batches) {
  auto& unsynced = unsynced_[host];
  while (!unsynced.empty() && unsynced.front().batch <= batches) {
    check_content(unsynced.front().stamp, unsynced.front().content);
    newest_synced_[host] = std::max(newest_synced_[host], unsynced.front().stamp);
    unsynced.pop_front();
  }
}

void StampBook::on_new_disk(std::size_t host) {
  unsynced_.erase(host);
  newest_.erase(host);
  newest_synced_.erase(host);
  first_.erase(host);
}

void StampBook::on_down(std::size_t host, core::NodeId id, std::uint64_t batches_left,
                        bool has_lost_power) {
  auto& unsynced = unsynced_[host];
  first_.erase(host);
  while (!unsynced.empty() && unsynced.back().batch > batches_left) {
    const auto& lost = unsynced.back();
    if (!known_.contains(lost.stamp)) vanished_[{lost.stamp, lost.content}] = host;
    unsynced.pop_back();
  }
  if (has_lost_power) on_synced(host, batches_left);
  newest_[host] = newest_synced_[host];
  // If two hosts share the id, the newest stamp that others have seen may be from the other host.
  if (!shared_.contains(id)) newest_[host] = std::max(newest_[host], newest_told_[id]);
  for (const auto& issued : unsynced) newest_[host] = std::max(newest_[host], issued.stamp);
}

}
