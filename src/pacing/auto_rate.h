#pragma once
// An adaptive rate limit for background work. The rate rises while there are no clients, and falls
// when event loop turns grow long enough to delay them. It doubles and halves much like TCP's
// congestion window (slow start, then additive increase and multiplicative decrease; Jacobson
// 1988).
//
//   no clients ─────────▶ double     clients, longest turn    up to 2 ms:  a quarter more
//                                                              up to 4 ms:  stay (hysteresis)
//                                                              longer:      half

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "core/time.h"

namespace starling::pacing {

class AutoRate {
 public:
  // Rates are in units per second. The minimum, `least`, ensures that the work eventually finishes.
  AutoRate(std::uint64_t least, std::uint64_t start, std::uint64_t most)
      : least_{least}, most_{most}, per_second_{start} {}

  // Call at regular intervals while there is work. `longest_turn` is the longest turn of the event
  // loop in the interval; a client may have waited that long. `has_clients` is true if a client was
  // served in the interval.
  void on_measured(core::Duration longest_turn, bool has_clients) {
    using namespace std::chrono_literals;
    if (!has_clients) {
      per_second_ *= 2;
    } else if (longest_turn > 4ms) {
      per_second_ /= 2;
    } else if (longest_turn <= 2ms) {
      per_second_ += per_second_ / 4;
    }
    per_second_ = std::clamp(per_second_, least_, most_);
  }

  std::uint64_t per_second() const { return per_second_; }

 private:
  std::uint64_t least_;
  std::uint64_t most_;
  std::uint64_t per_second_;
};

}
