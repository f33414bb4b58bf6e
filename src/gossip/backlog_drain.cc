#include "gossip/backlog_drain.h"

#include <chrono>
#include <utility>

#include "gossip/limits.h"

namespace starling::gossip {
namespace {

// Rounds alone cause a lag of one round, and their pauses for repairs up to three.
constexpr std::chrono::seconds drained_lag{limits::round_cuts};
constexpr auto drain_from_lag = 3 * drained_lag;
// The backlog must shrink in each period, so repairs never wait for ever.
constexpr std::chrono::seconds drain_period{15};
constexpr std::chrono::minutes drain_retried_after{2};

}

void BacklogDrain::observe(Backlog backlog, core::Instant now) {
  const auto [lag, size] = backlog;
  const bool was_disturbed = std::exchange(was_disturbed_, false);
  if (lag < drained_lag) return sample_.reset();
  if (!sample_) {
    if (lag > drain_from_lag && now >= retry_at_) sample_ = {size, now};
    return;
  }
  if (!was_disturbed && now < sample_->at + drain_period) return;
  if (was_disturbed || size < sample_->size) {
    sample_ = {size, now};
  } else {
    give_up(now);
  }
}

void BacklogDrain::give_up(core::Instant now) {
  sample_.reset();
  retry_at_ = now + drain_retried_after;
}

}
