// forecast and tuning: what a node expects, and what it adjusts by itself.

#include <cmath>

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"

namespace starling::cli {
namespace {

std::string forecast_score(const Json& forecast) {
  const auto& error = part(forecast, "error");
  if (!error.is_number())
    return "not scored yet: " + grouped(number_field(forecast, "days_scored")) + " of 7 days";
  if (error >= 1) return "no better than \"no change\"";
  return "error " + Json(std::ceil(error.get<double>() * 100) / 100).dump() +
         " × that of \"no change\"";
}

std::string disk_trend(const Json& disk) {
  if (!disk.contains("full_in_hours_min"))
    return is_true(disk, "slope_known") ? "not growing" : "needs 3 days of data";
  const auto least = number_field(disk, "full_in_hours_min");
  if (least > 365 * 24) return "not full within a year";
  const std::uint64_t step = least < 48 ? 1 : 24;
  const std::string unit = step == 1 ? " hours" : " days";
  const auto begin = "full in " + grouped(least / step);
  if (!disk.contains("full_in_hours_max")) return begin + unit + " or later";
  return begin + " to " + grouped(number_field(disk, "full_in_hours_max") / step + 1) + unit;
}

std::string deletes_trend(const Json& deletes) {
  if (!deletes.contains("held_by")) return "–";
  return size_text(number_field(deletes, "per_day")) + " more per day while " +
         escaped(text_field(deletes, "held_by")) + " blocks purging";
}

std::string tuned_text(const Json& row, const char* name) {
  if (part(row, name).is_string()) return escaped(text_field(row, name));
  if (!part(row, name).is_number()) return "–";
  const auto unit = escaped(text_field(row, "unit"));
  const auto number = number_field(row, name);
  return unit.starts_with("bytes") ? size_text(number) + unit.substr(5)
                                   : grouped(number) + " " + unit;
}

Outcome<Exit> show_forecast(Context context) {
  const auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "FORECAST"}));
  if (context.output.is_json()) {
    context.output.line(asked.text);
    return Exit::yes;
  }
  const auto& disk = part(asked.object, "disk");
  const auto share_of_disk = [&](std::uint64_t bytes) {
    const auto total = number_field(disk, "total");
    return total == 0 ? "?" : share_text(static_cast<double>(bytes) / static_cast<double>(total));
  };
  const auto row_of = [&](const char* name, const auto& text_of,
                          const std::string& trend) -> std::vector<std::string> {
    const auto& one = part(asked.object, name);
    const bool is_good = part(one, "error").is_number() && part(one, "error") < 1;
    return {name, text_of(number_field(one, "now")),
            is_good ? text_of(number_field(one, "in_an_hour")) : "no change", forecast_score(one),
            trend};
  };
  context.output.table(
      {"METRIC", "NOW", "IN AN HOUR", "ACCURACY", "TREND"},
      {row_of("disk", share_of_disk, disk_trend(disk)), row_of("keys", grouped, "–"),
       row_of("deletes", size_text, deletes_trend(part(asked.object, "deletes")))});
  if (!part(asked.object, "specifications").empty())
    context.output.next("starling health --spec --in 1h");
  return Exit::yes;
}

Outcome<Exit> show_tuning(Context context) {
  const auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "TUNING"}));
  if (context.output.is_json()) {
    context.output.line(asked.text);
    return Exit::yes;
  }
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : part(asked.object, "values")) {
    auto& cells = rows.emplace_back();
    for (const auto* name : {"name", "value", "min", "max", "cause", "setting"})
      cells.push_back(tuned_text(one, name));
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
