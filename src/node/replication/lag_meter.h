#pragma once
// Measures replication lag, from when another node accepts a write until it arrives here. Keeps a
// histogram of the last one to two minutes. The result includes any offset between the two clocks.

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <numeric>
#include <optional>

#include "core/time.h"

namespace starling::node {

class LagMeter {
 public:
  void add(std::uint64_t lag_ms, core::Instant now) {
    if (now - begun_at_ >= period) {
      const bool is_recent = now - begun_at_ < 2 * period;
      previous_ = is_recent ? current_ : Counts{};
      current_ = {};
      begun_at_ = now;
    }
    ++current_[bucket_of(lag_ms)];
  }

  // The lag that `per_thousand` of the records did not exceed, rounded up by at most an eighth.
  // None: no record has arrived lately.
  std::optional<core::Duration> quantile(std::uint64_t per_thousand, core::Instant now) const {
    auto counts = current_;
    if (now - begun_at_ >= 2 * period) return std::nullopt;
    if (now - begun_at_ < period) {
      std::ranges::transform(counts, previous_, counts.begin(), std::plus{});
    }
    const auto total = std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
    if (total == 0) return std::nullopt;
    const auto wanted = (total * per_thousand + 999) / 1000;
    std::uint64_t seen = 0;
    std::size_t bucket = 0;
    while (seen + counts[bucket] < wanted) seen += counts[bucket++];
    return std::chrono::milliseconds{largest_in(bucket)};
  }

 private:
  // Eight buckets for each power of two; lags below 16 ms have one each.
  static constexpr std::uint64_t lag_ms_max = (std::uint64_t{1} << 31) - 1;
  static constexpr std::size_t buckets = 240;
  static constexpr auto period = std::chrono::minutes{1};
  using Counts = std::array<std::uint64_t, buckets>;

  static constexpr std::size_t bucket_of(std::uint64_t lag_ms) {
    const auto lag = std::min(lag_ms, lag_ms_max);
    const auto shift = lag < 16 ? 0 : std::bit_width(lag) - 4;
    return static_cast<std::size_t>(shift) * 8 + (lag >> shift);
  }
  static constexpr std::int64_t largest_in(std::size_t bucket) {
    const auto shift = bucket < 16 ? 0 : bucket / 8 - 1;
    return static_cast<std::int64_t>(((bucket - shift * 8 + 1) << shift) - 1);
  }

  Counts current_{};
  Counts previous_{};
  core::Instant begun_at_{};
};

}
