#pragma once
// The metric catalogue. Every metric has one row with its name, unit and description. JSON reports,
// INFO, /metrics and `starling node metrics` are all generated from it. To add a metric, add a row
// to catalogue.cc.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "reports/measurements.h"

namespace starling::reports {

enum class Unit : std::uint8_t {
  count,
  bytes,
  ratio,     // 0 to 1.
  duration,  // Seconds; JSON and INFO give whole milliseconds, under a name that ends in "_ms".
  time,      // Seconds since 1970.
  flag,      // 0 or 1; JSON gives false or true.
};

struct Metric {
  std::string_view name;
  bool is_counter;  // Starts at zero with the process and only grows.
  Unit unit;
  // A short description. If empty, the metric shares the family and description of the previous
  // row, and differs only in its label.
  std::string_view help;
  // The metrics of one family differ in one label: family "rumours", label "result=sent". A metric
  // without a label is a family by itself, and `family` is empty.
  std::string_view family;
  std::string_view label;
  // Returns nullopt if the value is unknown or does not currently apply.
  std::optional<double> (*read)(const Measurements&);

  // Only the status of a satellite has the metrics about an upstream and about uploads.
  bool applies_to(const Measurements& from) const {
    if (name.starts_with("upload_")) return from.node.uploads.has_value();
    return from.node.satellite || !name.starts_with("upstream_");
  }
  // "uptime_ms", "counters.rumours_sent": where to find the metric in the JSON of STARLING STATUS.
  std::string path() const;
  // "starling_uptime_seconds", "starling_rumours_total"
  std::string family_name() const;
  // As INFO shows it: a whole number, in milliseconds for a duration. Empty: none.
  std::string text(const Measurements& from) const;
};

// Metrics of one family are adjacent.
std::span<const Metric> catalogue();
// The metric must exist.
const Metric& metric_called(std::string_view name);

}
