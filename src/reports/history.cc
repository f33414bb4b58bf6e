#include "reports/history.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <string_view>

#include "reports/catalogue.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

constexpr std::int64_t minute_ms = 60'000;
constexpr float unknown = std::numeric_limits<float>::quiet_NaN();

// The series, and the metrics of the catalogue that they sum up.
struct Kept {
  std::string_view name;
  std::vector<std::string_view> metrics;
};

const std::vector<Kept>& kept() {
  static const std::vector<Kept> all{
      {"record_lag_p50_ms", {"record_lag_p50"}},
      {"record_lag_p99_ms", {"record_lag_p99"}},
      {"members_alive", {"members_alive"}},
      {"members_equal", {"members_equal"}},
      {"oldest_unacknowledged_write_ms", {"oldest_unacknowledged_write"}},
      {"clock_offset_max_ms", {"clock_offset_max"}},
      {"peer_bytes_in", {"peer_bytes_in"}},
      {"peer_bytes_out", {"peer_bytes_out"}},
      {"commands", {"commands"}},
      {"sessions", {"sessions_equal", "sessions_repaired", "sessions_failed"}},
      {"conflicts", {"conflicts"}},
      {"resident_bytes", {"resident_bytes"}},
      {"score", {"rules_score"}}};
  return all;
}

std::size_t slot_of(std::int64_t minute) {
  return static_cast<std::size_t>(minute) % History::minutes;
}

// Three digits are enough for a chart, and keep the page small.
Json rounded(float value) {
  if (std::isnan(value)) return {};
  if (std::abs(value) >= 100 || value == std::round(value)) return std::llround(value);
  return std::round(static_cast<double>(value) * 1000) / 1000;
}

}

History::History() : series_(kept().size()) {
  for (auto& series : series_) series.values.assign(minutes, unknown);
}

void History::sample(const Measurements& from, core::WallTime now) {
  const auto minute = std::max<std::int64_t>(now.ms, 0) / minute_ms;
  if (minute == last_) return;
  const bool is_first = last_ == 0 || minute < last_;  // The clock was set back: begin anew.
  const bool has_gap = minute > last_ + 1;
  for (std::size_t at = 0; at < series_.size(); ++at) {
    auto& [values, total] = series_[at];
    if (is_first) std::ranges::fill(values, unknown);
    const auto gap_end = std::min(minute, last_ + static_cast<std::int64_t>(minutes));
    for (auto gone = last_ + 1; !is_first && gone < gap_end; ++gone) {
      values[slot_of(gone)] = unknown;
    }
    double sum = 0;
    bool is_known = true;
    bool is_counter = false;
    for (const auto name : kept()[at].metrics) {
      const auto& metric = metric_called(name);
      const auto value = metric.read(from);
      is_known = is_known && value.has_value();
      is_counter = metric.is_counter;
      sum += value.value_or(0) * (metric.unit == Unit::duration ? 1000 : 1);
    }
    auto& value = values[slot_of(minute)];
    value = is_known ? static_cast<float>(sum) : unknown;
    if (is_counter) {
      const auto seconds = static_cast<double>(now.ms - last_ms_) / 1000;
      value = is_first || has_gap ? unknown : static_cast<float>((sum - total) / seconds);
      total = sum;
    }
  }
  if (is_first) first_ = minute;
  last_ = minute;
  last_ms_ = now.ms;
}

std::string History::json(std::size_t newest) const {
  const auto begin = std::max(first_, last_ + 1 - static_cast<std::int64_t>(newest));
  Json all = Json::object();
  for (std::size_t at = 0; at < series_.size(); ++at) {
    auto values = Json::array();
    for (auto minute = begin; last_ != 0 && minute <= last_; ++minute) {
      values.push_back(rounded(series_[at].values[slot_of(minute)]));
    }
    all[kept()[at].name] = std::move(values);
  }
  return dump({{"type", "history"},
               {"step_s", minute_ms / 1000},
               {"end_s", last_ * minute_ms / 1000},
               {"series", std::move(all)}});
}

std::size_t History::bytes() const { return series_.size() * minutes * sizeof(float); }

}
