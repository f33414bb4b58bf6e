#include "node/replication/lag_meter.h"

#include <doctest/doctest.h>

#include <chrono>

namespace starling::node::lag_meter_test {
namespace {

using namespace std::chrono_literals;

const core::Instant start{1h};

}

TEST_CASE("quantiles are exact for short lags, and at most an eighth too large for others") {
  LagMeter meter;
  CHECK_FALSE(meter.quantile(500, start));
  for (std::uint64_t lag = 1; lag <= 100; ++lag) meter.add(lag, start);
  CHECK(meter.quantile(10, start) == 1ms);
  CHECK(meter.quantile(150, start) == 15ms);
  const auto median = *meter.quantile(500, start);
  CHECK(median >= 50ms);
  CHECK(median <= 57ms);
  CHECK(*meter.quantile(1000, start) >= 100ms);

  meter.add(~std::uint64_t{0}, start);  // From a clock that is decades off.
  CHECK(*meter.quantile(1000, start) > 24h);
}

TEST_CASE("a record counts for one to two minutes") {
  LagMeter meter;
  meter.add(10, start);
  CHECK(meter.quantile(500, start + 59s) == 10ms);
  meter.add(12, start + 61s);
  CHECK(meter.quantile(1, start + 62s) == 10ms);
  CHECK(meter.quantile(1, start + 122s) == 12ms);
  CHECK_FALSE(meter.quantile(500, start + 5min));
  meter.add(14, start + 5min);
  CHECK(meter.quantile(1, start + 5min) == 14ms);
}

}
