// forecast and tuning: what a node expects, and what it adjusts by itself.

#include "api/forecast.h"

#include <fmt/core.h>

#include <algorithm>
#include <cmath>

#include "api/json.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// An extrapolation can be negative, but an amount cannot.
std::uint64_t forecast_amount(std::int64_t value) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(value, 0));
}

std::string forecast_score(const api::MetricForecast& forecast) {
  if (!forecast.error) return fmt::format("not scored yet: {} of 7 days", forecast.days_scored);
  if (*forecast.error >= 1) return "no better than \"no change\"";
  return fmt::format("error {} × that of \"no change\"",
                     api::dump(std::ceil(*forecast.error * 100) / 100));
}

std::string disk_trend(const api::DiskForecast& disk) {
  if (!disk.full_in_hours_min) return disk.slope_known ? "not growing" : "needs 3 days of data";
  const auto least = forecast_amount(*disk.full_in_hours_min);
  if (least > 365 * 24) return "not full within a year";
  const std::uint64_t step = least < 48 ? 1 : 24;
  const auto* const unit = step == 1 ? "hours" : "days";
  if (!disk.full_in_hours_max) return fmt::format("full in {} {} or later", least / step, unit);
  const auto most = forecast_amount(*disk.full_in_hours_max);
  return fmt::format("full in {} to {} {}", least / step, grouped(most / step + 1), unit);
}

std::string deletes_trend(const api::DeletesForecast& deletes) {
  if (!deletes.held_by) return "–";
  return fmt::format("{} more per day while {} blocks purging",
                     size_text(forecast_amount(deletes.per_day.value_or(0))),
                     escaped(*deletes.held_by));
}

std::string tuned_text(const api::TunedValue::Value& value, const std::string& unit) {
  if (!value) return "–";
  if (const auto* const name = std::get_if<std::string>(&*value)) return escaped(*name);
  const auto number = std::get<std::uint64_t>(*value);
  return unit.starts_with("bytes") ? size_text(number) + unit.substr(5)
                                   : grouped(number) + " " + unit;
}

Outcome<Exit> show_forecast(Context context) {
  const auto forecast = STARLING_TRY(call<api::Forecast>(context.access, {"STARLING", "FORECAST"}));
  if (context.output.printed_json(forecast.line)) return Exit::yes;
  const auto disk = forecast.disk.value_or(api::DiskForecast{});
  const auto keys = forecast.keys.value_or(api::MetricForecast{});
  const auto deletes = forecast.deletes.value_or(api::DeletesForecast{});
  const auto share_of_disk = [&](std::uint64_t bytes) {
    return disk.total == 0
               ? "?"
               : share_text(static_cast<double>(bytes) / static_cast<double>(disk.total));
  };
  const auto row_of = [](const char* name, const api::MetricForecast& one, const auto& text_of,
                         const std::string& trend) -> std::vector<std::string> {
    const bool is_good = one.error && *one.error < 1;
    return {name, text_of(forecast_amount(one.now)),
            is_good ? text_of(forecast_amount(one.in_an_hour)) : "no change", forecast_score(one),
            trend};
  };
  context.output.table({"METRIC", "NOW", "IN AN HOUR", "ACCURACY", "TREND"},
                       {row_of("disk", disk.used, share_of_disk, disk_trend(disk)),
                        row_of("keys", keys, grouped, "–"),
                        row_of("deletes", deletes.bytes, size_text, deletes_trend(deletes))});
  if (!forecast.specifications.empty()) context.output.next("starling health --spec --in 1h");
  return Exit::yes;
}

Outcome<Exit> show_tuning(Context context) {
  const auto tuning = STARLING_TRY(call<api::Tuning>(context.access, {"STARLING", "TUNING"}));
  if (context.output.printed_json(tuning.line)) return Exit::yes;
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : tuning.values) {
    const auto unit = escaped(one.unit);
    rows.push_back({escaped(one.name), tuned_text(one.value, unit), tuned_text(one.min, unit),
                    tuned_text(one.max, unit), escaped(one.cause), tuned_text(one.setting, unit)});
  }
  context.output.table({"PARAMETER", "NOW", "MIN", "MAX", "REASON", "OVERRIDE WITH"}, rows);
  return Exit::yes;
}

}

Command declare_forecast() {
  Command command{"forecast", "Forecast disk usage, keys and deletes, and rate each forecast", R"(
  starling node forecast

A forecast is shown only if it was more accurate than assuming no change over the last 7 days.
It needs 3 days of training before that. The disk trend is extrapolated from the last 3 and 7
days.
)"};
  command.run = show_forecast;
  return command;
}

Command declare_tuning() {
  Command command{"tuning", "List the values that this node tunes automatically, and why", R"(
  starling node tuning
)"};
  command.run = show_tuning;
  return command;
}

}
