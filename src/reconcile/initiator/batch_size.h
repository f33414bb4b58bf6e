#pragma once
// Adapts the batch size for one direction to about one second of the link's throughput. This lets a
// slow link deliver some records even during a brief connection, and keeps replies frequent enough
// to show that the peer is alive.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "core/limits.h"
#include "core/time.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

class BatchSize {
 public:
  std::size_t bytes() const { return bytes_; }

  // Call both for every batch.
  void on_begun(core::Instant now) {
    if (in_flight_++ > 0) return;
    since_ = now;
    includes_round_trip_ = true;
  }
  void on_done(std::size_t bytes, core::Duration round_trip, core::Instant now) {
    if (in_flight_ > 0) --in_flight_;
    const auto took = std::max<core::Duration>(now - since_, std::chrono::microseconds{1});
    since_ = now;
    // Several batches may arrive together, so a single measurement is unreliable.
    const auto least = std::max(bytes_ / 2, limits::batch_bytes_least);
    const auto most = std::min(bytes_ * 2, core::limits::batch_bytes_max);
    // A smaller batch would not shorten the round trip.
    core::Duration target = std::chrono::seconds{1};
    if (std::exchange(includes_round_trip_, false)) target += round_trip;
    const auto fitting =
        bytes * static_cast<std::size_t>(target.count()) / static_cast<std::size_t>(took.count());
    bytes_ = std::clamp(fitting, least, most);
  }

 private:
  std::size_t bytes_ = 4 * limits::batch_bytes_least;
  std::uint32_t in_flight_ = 0;
  bool includes_round_trip_ = false;  // The time from `since_` to the next arrival does.
  core::Instant since_{};             // The last batch arrived, or the first one was sent.
};

}
