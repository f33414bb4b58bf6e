#include "merkle/counting.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "core/key.h"
#include "merkle/boundary.h"

namespace starling::merkle {
namespace {

// The listed records, updated with what has changed since; in key order.
std::vector<KeyHead> merge(std::span<const KeyHead> listed, const core::Range& range,
                           const Watch::Changes& changes, const core::PurgePoint& passed) {
  std::vector<KeyHead> merged;
  merged.reserve(listed.size());
  const auto add = [&](core::BytesView key, const core::RecordHead& head) {
    if (!passed.has_passed(key, head)) merged.push_back({core::Bytes{key}, head});
  };
  auto change = changes.lower_bound(range.begin);
  const auto end = changes.lower_bound(range.end);
  for (const auto& [key, head] : listed) {
    for (; change != end && change->first < key; ++change) {
      if (change->second) add(change->first, *change->second);
    }
    if (change == end || change->first != key) add(key, head);
  }
  for (; change != end; ++change) {
    if (change->second) add(change->first, *change->second);
  }
  return merged;
}

}

Counting::Counting(LeafIndex& tree, const DigestKey& key)
    : tree_{tree}, key_{key}, left_{{core::Bytes{core::keys_begin}, core::Bytes{core::keys_end}}} {}

void Counting::add(const core::Range& range) {
  auto next = left_.lower_bound(range.begin);
  if (next != left_.begin() && std::prev(next)->second == range.begin) {
    next = std::prev(next);
    next->second = range.end;
  } else {
    next = left_.emplace_hint(next, range.begin, range.end);
  }
  const auto after = std::next(next);
  if (after == left_.end() || after->first != range.end) return;
  next->second = after->second;
  left_.erase(after);
}

bool Counting::is_left(core::BytesView key) const {
  if (left_.empty()) return false;
  const auto after = left_.upper_bound(key);
  return after != left_.begin() && key < std::prev(after)->second;
}

bool Counting::is_left_before(core::BytesView boundary) const {
  const auto after = left_.lower_bound(boundary);
  return after != left_.begin() && std::prev(after)->second == boundary;
}

void Counting::on_change(core::BytesView key, const std::optional<core::RecordHead>& now) {
  if (watch_.is_on() && asked_.contains(key)) watch_.on_change(key, now);
}

std::optional<core::Range> Counting::take_request() {
  if (is_done() || watch_.is_on()) return std::nullopt;
  watch_.begin();
  asked_ = {left_.begin()->first, left_.begin()->second};
  return asked_;
}

void Counting::on_listed(core::BytesView covered_end, std::span<const KeyHead> records,
                         const core::PurgePoint& passed) {
  const auto changes = watch_.end();
  if (!changes) return;  // Too much has changed: the range is requested again.
  const core::Range covered{asked_.begin,
                            core::Bytes{std::min(covered_end, core::BytesView{asked_.end})}};
  const auto merged = merge(records, covered, *changes, passed);
  join_stale(covered, merged);
  for (const auto& record : merged) append(record);
  flush();
  // Meanwhile the range may have grown to the left.
  const auto part = left_.extract(std::prev(left_.upper_bound(covered.begin)));
  if (part.key() < covered.begin) left_.emplace(part.key(), covered.begin);
  if (covered.end < part.mapped()) left_.emplace(covered.end, part.mapped());
}

// Joins leaves whose boundary key no longer exists.
void Counting::join_stale(const core::Range& range, std::span<const KeyHead> records) {
  std::vector<core::Bytes> stale;
  for (auto at = range.begin; at < range.end;) {
    auto leaf = tree_.leaf_of(at);
    const bool begins_here = leaf.begin >= range.begin && leaf.begin != core::keys_begin;
    const auto found = std::ranges::lower_bound(records, leaf.begin, {}, &KeyHead::key);
    const bool is_there = found != records.end() && found->key == leaf.begin;
    if (begins_here && !is_there) stale.push_back(std::move(leaf.begin));
    at = std::move(leaf.end);
  }
  for (const auto& boundary : stale) tree_.join(boundary);
}

void Counting::append(const KeyHead& record) {
  const auto hash = key_.key_hash(record.key);
  if (boundary_level(hash) != no_boundary) {
    flush();
    if (!tree_.has_leaf_at(record.key)) tree_.split(record.key, hash, {});
  }
  if (placing_.empty()) placing_ = record.key;
  placed_ += key_.item(record.key, record.head);
}

void Counting::flush() {
  if (placing_.empty()) return;
  tree_.add(placing_, std::exchange(placed_, {}));
  placing_.clear();
}

void Counting::finish() {
  flush();
  left_.clear();
}

}
