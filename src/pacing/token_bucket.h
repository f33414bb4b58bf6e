#pragma once
// A token bucket. Tokens arrive at `per_second` up to `burst`, and every action costs tokens.
// Integer arithmetic keeps the rate exact, whatever the pattern of calls.
//
// A full bucket grants a request larger than `burst` by going into debt. This lets a single large
// record through while preserving the average rate.

#include <cstdint>

#include "core/time.h"

namespace starling::pacing {

struct BucketOptions {
  std::uint64_t per_second;  // Above zero.
  std::uint64_t burst;       // Above zero. Like per_second and every cost, below 2^62.
};

class TokenBucket {
 public:
  // The bucket is full at `now`.
  TokenBucket(BucketOptions options, core::Instant now);

  // Changes the refill rate as of `now`.
  void set_rate(std::uint64_t per_second, core::Instant now) {
    fill(now);
    options_.per_second = per_second;
  }

  // Takes `cost` tokens and returns true, or takes nothing and returns false. Time never goes back:
  // an earlier `now` counts as the latest one seen.
  bool take(std::uint64_t cost, core::Instant now);

  // The first moment at which take(cost) will return true if nothing else is taken before.
  core::Instant when(std::uint64_t cost, core::Instant now);

 private:
  void fill(core::Instant now);
  std::int64_t needed(std::uint64_t cost) const;

  BucketOptions options_;
  std::int64_t level_;            // Negative: a debt.
  std::uint64_t billionths_ = 0;  // The fraction of a token that has arrived.
  core::Instant filled_at_;
};

}
