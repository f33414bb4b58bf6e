#include "merkle/change_buckets.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>
#include <vector>

namespace starling::merkle {
namespace {

// A bucket holds up to twice this number of changes, and takes about as much memory as one of them.
constexpr std::size_t bucket_changes = 64;

// All changes of a key share a bucket. If they are many, it is examined only when it has doubled.
std::size_t free_beside(std::ptrdiff_t changes) {
  return std::max(static_cast<std::size_t>(changes), bucket_changes);
}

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
  std::vector<core::BytesView> keys;
  log_.visit_chain(bucket.chain, ChangeLog::nowhere,
                   [&](const Change& change, auto) { keys.push_back(change.key); });
  std::ranges::sort(keys);
  // The second half begins at the median, unless that would leave the first one empty.
  const auto same = std::ranges::equal_range(keys, keys[keys.size() / 2]);
  const auto middle = same.begin() == keys.begin() ? same.end() : same.begin();
  bucket.free = free_beside(middle - keys.begin());
  if (middle == keys.end()) return;
  const Bucket second{.chain = log_.divide(bucket.chain, *middle),
                      .free = free_beside(keys.end() - middle)};
  buckets_.emplace_hint(std::next(at), *middle, second);
}

ChangeLog::Offset ChangeBuckets::chain_of(core::BytesView key) const {
  return std::prev(buckets_.upper_bound(key))->second.chain;
}

void ChangeBuckets::visit_chains(const core::Range& range,
                                 const std::function<void(ChangeLog::Offset)>& visitor) const {
  auto at = std::prev(buckets_.upper_bound(range.begin));
  for (; at != buckets_.end() && at->first < range.end; ++at) visitor(at->second.chain);
}

// The range of a freed bucket falls to the one before it.
void ChangeBuckets::drop_empty() {
  std::erase_if(buckets_, [this](const auto& entry) {
    return !entry.first.empty() && !log_.is_kept(entry.second.chain);
  });
}

}
