#pragma once
// An adaptive rate limit for background work. The rate rises while no client is served. It falls
// when the turns of the event loop become long, because clients wait for them.
// Doubles and halves like the congestion window of TCP (slow start, then additive increase and
// multiplicative decrease; Jacobson 1988).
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
  // The rate never falls below `least`, so that the work ends some day. All in units per second.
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
