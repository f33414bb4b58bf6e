#pragma once
// The replies to STARLING FORECAST and STARLING TUNING.

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "api/fields.h"
#include "api/rules.h"

namespace starling::api {

// The compliance with a specification that is expected in an hour.
struct ExpectedCompliance {
  Flat<Compliance> compliance{};
  std::string text{};  // The scores now, in the last hour and in an hour.
  STARLING_FIELDS(compliance, text)
};

struct MetricForecast {
  std::int64_t now = 0;
  std::int64_t in_an_hour = 0;
  std::int64_t days_scored = 0;
  // Relative to the error of assuming no change. Empty while too few days are scored.
  std::optional<double> error{};
  STARLING_FIELDS(now, in_an_hour, days_scored, error)
};

struct DiskForecast {
  Flat<MetricForecast> used{};  // In bytes, like `total`.
  std::uint64_t total = 0;
  bool slope_known = false;
  Omittable<std::int64_t> full_in_hours_min{};  // Left out unless usage is growing.
  Omittable<std::int64_t> full_in_hours_max{};
  STARLING_FIELDS(used, total, slope_known, full_in_hours_min, full_in_hours_max)
};

struct DeletesForecast {
  Flat<MetricForecast> bytes{};
  Omittable<std::string> held_by{};   // The member that blocks purging.
  Omittable<std::int64_t> per_day{};  // The growth in bytes while it does.
  STARLING_FIELDS(bytes, held_by, per_day)
};

// The metrics are left out if the node makes no forecasts.
struct Forecast {
  std::string type = "forecast";
  std::vector<Verbatim<ExpectedCompliance>> specifications{};
  Omittable<DiskForecast> disk{};
  Omittable<MetricForecast> keys{};
  Omittable<DeletesForecast> deletes{};
  STARLING_FIELDS(type, specifications, disk, keys, deletes)
};

// A value that the node adjusts by itself.
struct TunedValue {
  using Value = std::optional<std::variant<std::uint64_t, std::string>>;

  std::string name{};
  std::string unit{};
  Value value{};  // Empty if there is none at present.
  std::optional<std::uint64_t> min{};
  std::optional<std::uint64_t> max{};
  std::string cause{};
  std::optional<std::string> setting{};  // The setting that overrides it.
  STARLING_FIELDS(name, unit, value, min, max, cause, setting)
};

struct Tuning {
  std::string type = "tuning";
  std::vector<TunedValue> values{};
  STARLING_FIELDS(type, values)
};

}
