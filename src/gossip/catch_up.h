#pragma once
// Tracks whether rumours delayed by a network partition are still being sent or received. Roots
// differ until they have all arrived, but a repair would only duplicate records already in transit.
//
// Each of these is a sign of delayed rumours: a link comes up, a record or acknowledgement arrives
// late, or a reachable peer has no link yet. Catch-up ends after limits::catch_up_quiet without a
// sign, or after limits::catch_up_max in total. After that, a root mismatch triggers a repair.

#include <optional>

#include "core/time.h"
#include "gossip/limits.h"

namespace starling::gossip {

class CatchUp {
 public:
  void on_sign(core::Instant now) {
    if (is_quiet(now)) first_ = now;
    last_ = now;
  }
  bool is_on(core::Instant now) const {
    return !is_quiet(now) && now - *first_ < limits::catch_up_max;
  }

 private:
  bool is_quiet(core::Instant now) const {
    return !last_ || now - *last_ >= limits::catch_up_quiet;
  }

  std::optional<core::Instant> first_;  // The first sign after a quiet time.
  std::optional<core::Instant> last_;
};

}
