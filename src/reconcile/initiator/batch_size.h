#pragma once
// Adapts the batch size for one direction to about one second of the link's throughput. This lets a
// slow link deliver some records even during a brief connection, and keeps replies frequent enough
// to show that the peer is alive.

#include <algorithm>
#include <chrono>
#include <cstddef>

#include "core/limits.h"
#include "core/time.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

class BatchSize {
 public:
  std::size_t bytes() const { return bytes_; }

  // Call both for every batch.
  void on_begun(core::Instant now) {
    if (in_flight_++ == 0) since_ = now;
  }
  void on_done(std::size_t bytes, core::Instant now) {
    if (in_flight_ > 0) --in_flight_;
    const auto took = std::max<core::Duration>(now - since_, std::chrono::microseconds{1});
    since_ = now;
    // Several batches may arrive together, so a single measurement is unreliable.
    const auto least = std::max(bytes_ / 2, limits::batch_bytes_least);
    const auto most = std::min(bytes_ * 2, core::limits::batch_bytes_max);
    constexpr core::Duration second = std::chrono::seconds{1};
    const auto in_a_second =
        bytes * static_cast<std::size_t>(second.count()) / static_cast<std::size_t>(took.count());
    bytes_ = std::clamp(in_a_second, least, most);
  }

 private:
  std::size_t bytes_ = 4 * limits::batch_bytes_least;
  std::size_t in_flight_ = 0;
  core::Instant since_{};  // The last batch arrived, or the first one was sent.
};

}
