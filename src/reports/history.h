#pragma once
// Per-minute samples of selected metrics for the last 24 hours, in a fixed-size ring buffer.
// Minutes in which the daemon did not run are gaps. The buffer is in memory, so a restart clears
// it.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/time.h"
#include "reports/measurements.h"

namespace starling::reports {

class History {
 public:
  static constexpr std::size_t minutes = 24 * 60;

  History();

  // Call it at least once a minute. Only the first call of each minute takes a sample.
  void sample(const Measurements& from, core::WallTime now);

  // The `newest` minutes: {"type":"history","step_s":60,"end_s":…,"series":{name: [oldest, …]}}.
  // Counters are given as rates per second. null: no sample, or unknown.
  std::string json(std::size_t newest = minutes) const;
  std::size_t bytes() const;

 private:
  struct Series {
    std::vector<float> values;  // By minute modulo `minutes`; not a number: unknown.
    double total = 0;           // For a counter: its value at the last sample.
  };

  std::vector<Series> series_;
  std::int64_t first_ = 0;  // The minutes since 1970 of the first and of the last sample.
  std::int64_t last_ = 0;
  std::int64_t last_ms_ = 0;
};

}
