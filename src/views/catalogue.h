#pragma once
// The catalogue of metrics: every number that a daemon measures has one row here, with its name,
// its unit and what it means. JSON reports, INFO, /metrics and `starling node metrics` are made
// from it. To add a metric, add a row to catalogue.cc.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "views/measurements.h"

namespace starling::views {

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
  // The meaning, in one sentence. Empty: the metric belongs to the same family as the metric before
  // it, and has the same meaning but for its label.
  std::string_view help;
  // The metrics of one family differ in one label: family "rumours", label "result=sent". A metric
  // without a label is a family by itself, and `family` is empty.
  std::string_view family;
  std::string_view label;
  // None: unknown, or there is no such thing at present.
  std::optional<double> (*read)(const Measurements&);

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
