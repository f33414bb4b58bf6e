#include "merkle/change_buckets.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>
#include <vector>

namespace starling::merkle {
namespace {

// A bucket is halved if it has more changes. That is checked after this many new ones, so a bucket
// of several keys never has more than three times as many.
constexpr std::size_t bucket_changes = 64;
// A key with more changes gets a bucket of its own, so that searches for other keys skip them.
constexpr std::size_t shared_key_changes_max = bucket_changes / 2;

core::Bytes successor_of(core::BytesView key) { return core::Bytes{key} + '\0'; }

// A node of the map, with its links, and the key.
std::size_t bytes_of_bucket(core::BytesView first_key) { return 112 + first_key.size(); }

}

ChangeBuckets::ChangeBuckets(ChangeLog& log) : log_{log} {
  buckets_.emplace(core::Bytes{}, Bucket{.chain = ChangeLog::nowhere, .free = bucket_changes});
}

void ChangeBuckets::take(ChangeLog::Offset& chain) {
  const auto offsets = log_.unchain(std::exchange(chain, ChangeLog::nowhere));
  // The oldest first: a join is cheapest if it adds the latest change.
  for (const auto offset : offsets | std::views::reverse) {
    const auto at = std::prev(buckets_.upper_bound(log_.key_at(offset)));
    auto& bucket = at->second;
    bucket.chain = log_.join(bucket.chain, offset);
    if (--bucket.free == 0) halve(at);
  }
}

void ChangeBuckets::halve(Buckets::iterator at) {
  auto& bucket = at->second;
  bucket.free = bucket_changes;
  const auto next = std::next(at);
  if (next != buckets_.end() && next->first == successor_of(at->first)) return;  // It has one key.
  std::vector<core::BytesView> keys;
  log_.visit_chain(bucket.chain, ChangeLog::nowhere,
                   [&](const Change& change, auto) { keys.push_back(change.key); });
  if (keys.size() <= bucket_changes) return;
  std::ranges::sort(keys);
  const auto median = keys[keys.size() / 2];
  divide_at(median);
  const auto same = std::ranges::equal_range(keys, median);
  if (same.size() > shared_key_changes_max) divide_at(successor_of(median));
}

void ChangeBuckets::divide_at(core::BytesView key) {
  const auto at = std::prev(buckets_.upper_bound(key));
  if (at->first == key) return;
  const Bucket second{.chain = log_.divide(at->second.chain, key), .free = bucket_changes};
  buckets_.emplace_hint(std::next(at), key, second);
  bytes_ += bytes_of_bucket(key);
}

ChangeLog::Offset ChangeBuckets::chain_of(core::BytesView key) const {
  return std::prev(buckets_.upper_bound(key))->second.chain;
}

void ChangeBuckets::visit_chains(const core::Range& range,
                                 const std::function<void(ChangeLog::Offset)>& visitor) const {
  auto at = std::prev(buckets_.upper_bound(range.begin));
  for (; at != buckets_.end() && at->first < range.end; ++at) visitor(at->second.chain);
}

// The range of a freed bucket falls to the one before it. That one must be empty too, or a key with
// many changes would share its bucket again.
void ChangeBuckets::drop_empty() {
  const auto is_empty = [this](auto at) { return !log_.is_kept(at->second.chain); };
  for (auto at = std::next(buckets_.begin()); at != buckets_.end();) {
    if (is_empty(at) && is_empty(std::prev(at))) {
      bytes_ -= bytes_of_bucket(at->first);
      at = buckets_.erase(at);
    } else {
      ++at;
    }
  }
}

}
