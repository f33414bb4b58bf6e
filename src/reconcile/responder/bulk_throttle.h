#pragma once
// Spreads the load of bulk repairs in a large cluster. Without it, the first node to have the
// missing records would send a copy to every neighbour, even though they will soon have other
// sources. The node pauses after three copies, but only once, because some hosts cannot reach any
// other node.

#include <chrono>
#include <cstddef>

#include "core/time.h"

namespace starling::reconcile {

class BulkThrottle {
 public:
  bool is_pausing(core::Instant now) const {
    return copies_ == copies_per_burst && now < last_at_ + pause;
  }
  // A repair is about to give a peer many records. False: it must not do so now. It counts even if
  // the peer then ends it.
  bool begin_copy(core::Instant now) {
    if (is_pausing(now)) return false;
    copies_ = now < last_at_ + counted_for ? copies_ + 1 : 1;
    last_at_ = now;
    return true;
  }

 private:
  static constexpr std::size_t copies_per_burst = 3;
  static constexpr core::Duration pause = std::chrono::seconds{15};
  static constexpr core::Duration counted_for = std::chrono::minutes{5};  // After the last copy.

  std::size_t copies_ = 0;
  core::Instant last_at_{};
};

}
