#pragma once
// Forecasts a metric from its past hourly values, and backtests the forecast on the same data. It
// applies the seasonal naive method to hourly changes, and is scored by relative mean absolute
// error (Hyndman and Koehler 2006).

#include <cstdint>
#include <map>
#include <optional>

#include "core/time.h"

namespace starling::policy {

inline constexpr std::int64_t hour_ms = 3'600'000;
inline constexpr std::int64_t days_scored_min = 7;
// The oldest scored hour needs the three days before it.
inline constexpr std::int64_t series_hours = (days_scored_min + 3) * 24 + 1;

// By hours since 1970. Hours at which the node was off are missing.
using HourlySeries = std::map<std::int64_t, std::int64_t>;

struct Forecast {
  std::int64_t present = 0;
  std::int64_t in_an_hour = 0;   // `present`, unless the method has beaten "no change".
  std::int64_t days_scored = 0;  // Back to the oldest scored hour of the last seven days.
  // In thousandths of the error of "no change". None: too few days are scored.
  std::optional<std::int64_t> error{};
};

// Adds the median change at this hour of the last three days.
Forecast forecast(const HourlySeries& series, std::int64_t present, core::WallTime now);

// The mean change per day over at least this many days, and less than one more. None: there is no
// value of that day.
std::optional<std::int64_t> daily_change(const HourlySeries& series, std::int64_t present,
                                         core::WallTime now, std::int64_t days);

struct HoursLeft {
  std::int64_t least = 0;
  std::optional<std::int64_t> most{};  // None: only one slope is known, or rises.
};

// Estimates when the metric will reach `limit`, from its three-day and seven-day trends. Returns
// none if no known trend is rising.
std::optional<HoursLeft> hours_until(const HourlySeries& series, std::int64_t present,
                                     core::WallTime now, std::int64_t limit);

}
