#include "core/age_histogram.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"

namespace starling::core {

// Buckets are aligned powers of two. So when they grow older, they only merge, and never split.
Cut AgeHistogram::last_of_bucket(Cut cut) const {
  constexpr std::uint64_t age_per_width = 8;
  for (std::uint64_t width = 2;; width *= 2) {
    const auto last = cut.second | (width - 1);
    if (last + age_per_width * width > present_.second) return cut;
    cut = {last};
  }
}

void AgeHistogram::add(Cut cut, std::uint64_t bytes) {
  if (bytes == 0) return;
  const auto last = last_of_bucket(cut);
  auto at = std::ranges::lower_bound(buckets_, last, {}, &Bucket::last);
  if (at == buckets_.end() || at->last != last) at = buckets_.insert(at, Bucket{last});
  at->bytes += bytes;
  total_ += bytes;
  if (buckets_.size() > buckets_max) merge_old_buckets();
}

void AgeHistogram::remove(Cut cut, std::uint64_t bytes) {
  if (bytes == 0) return;
  const auto last = last_of_bucket(cut);
  const auto at = std::ranges::lower_bound(buckets_, last, {}, &Bucket::last);
  if (at == buckets_.end() || at->last != last) return;
  bytes = std::min(bytes, at->bytes);
  at->bytes -= bytes;
  total_ -= bytes;
  if (at->bytes == 0) buckets_.erase(at);
}

void AgeHistogram::merge_old_buckets() {
  present_ = std::max(present_, buckets_.back().last);
  for (const auto& bucket : std::exchange(buckets_, {})) {
    const auto last = last_of_bucket(bucket.last);
    if (buckets_.empty() || buckets_.back().last != last) buckets_.push_back({last});
    buckets_.back().bytes += bucket.bytes;
  }
  STARLING_ASSERT(buckets_.size() < buckets_max);
}

}
