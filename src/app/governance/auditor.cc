#include "app/governance/auditor.h"

#include <algorithm>
#include <cmath>
#include <ranges>

#include "reports/catalogue.h"

namespace starling::app {
namespace {

using policy::hour_ms;

// A longer pause, as that of a suspended host, leaves a gap in the metrics.
constexpr std::int64_t sample_pause_ms_max = 120'000;

// Metrics of the catalogue. Ratios and durations are kept in thousandths.
struct HourlyMetric {
  enum class Fold { least, most, sum, last };
  const char* name;
  Fold fold;
};

constexpr HourlyMetric hourly_metrics[] = {{"rules_score", HourlyMetric::Fold::least},
                                           {"members_alive", HourlyMetric::Fold::least},
                                           {"members_equal", HourlyMetric::Fold::least},
                                           {"record_lag_p99", HourlyMetric::Fold::most},
                                           {"clock_offset_max", HourlyMetric::Fold::most},
                                           {"conflicts", HourlyMetric::Fold::sum},
                                           {"peer_bytes_out", HourlyMetric::Fold::sum},
                                           {"disk_used_bytes", HourlyMetric::Fold::last},
                                           {"keys", HourlyMetric::Fold::last},
                                           {"tombstone_bytes", HourlyMetric::Fold::last}};

}

core::Result<void> Auditor::begin(const ports::Snapshot& store, core::WallTime now) {
  using enum policy::AuditKind;
  first_start_ = now;
  log_.add({event, now, "start", "the daemon started"});
  policy::Observations past;
  for (const auto kind : {metrics, event}) {
    STARLING_TRY(past.read(store, kind, {}));
  }
  // Other events can concern a time before this node, such as an hour in which witnesses differ.
  for (const auto& [ms, id] : past.events | std::views::keys) {
    if (id == "start") first_start_.ms = std::min(first_start_.ms, ms);
  }
  for (const auto& one : past.hours | std::views::values) {
    first_start_.ms = std::min(first_start_.ms, one.from.ms);
    if (one.until.ms <= now.ms) add_to_series(one);
  }
  return recent_.read(store, violation, {now.ms - 24 * hour_ms});
}

void Auditor::on_time(const reports::Measurements& measured, core::Now now) {
  if (!measured.node.is_serving()) return;
  note_enforcer(now.wall);
  sample(measured, now.wall);
  look_ahead(measured, now);
}

void Auditor::note_hour() {
  if (!hour_.values.empty()) log_.add(entry_of(hour_));
}

void Auditor::fill(reports::Measurements& measured) const {
  measured.daemon.outlook = &outlook_;
  measured.daemon.checks[policy::Check::history] =
      policy::measure_history(measured.node, first_start_);
}

void Auditor::note_enforcer(core::WallTime now) {
  auto before = std::exchange(noted_, {});
  const auto note = [&](const policy::AuditEntry& entry) {
    const auto key = change_of(entry).key;
    noted_[key] = entry.text;
    if (before[key] == entry.text) return;
    log_.add(entry);
    if (entry.kind == policy::AuditKind::violation) recent_.add(entry);
  };
  for (const auto& violation : enforcer_.violations()) note(entry_of(violation, now));
  for (const auto& correction : enforcer_.journal()) note(entry_of(correction));
  recent_.drop_before({now.ms - 24 * hour_ms});
}

void Auditor::sample(const reports::Measurements& measured, core::WallTime now) {
  using enum HourlyMetric::Fold;
  if (now.ms / hour_ms != hour_.from.ms / hour_ms ||
      std::abs(now.ms - hour_.until.ms) > sample_pause_ms_max) {
    note_hour();
    add_to_series(std::exchange(hour_, {now}));
  }
  hour_.until = now;
  for (const auto& [name, fold] : hourly_metrics) {
    const auto& metric = reports::metric_called(name);
    const auto read = metric.read(measured);
    if (!read) continue;
    const bool is_whole =
        metric.unit == reports::Unit::count || metric.unit == reports::Unit::bytes;
    const std::int64_t value = std::llround(is_whole ? *read : *read * 1000);
    auto& kept = hour_.values.try_emplace(name, fold == sum ? 0 : value).first->second;
    kept = fold == least  ? std::min(kept, value)
           : fold == most ? std::max(kept, value)
           : fold == sum  ? kept + value - std::exchange(totals_[name], value)
                          : value;
  }
}

void Auditor::add_to_series(const policy::HourMetrics& metrics) {
  const auto end = metrics.from.ms / hour_ms + 1;
  if (metrics.until.ms + sample_pause_ms_max < end * hour_ms) return;
  for (const auto& [name, fold] : hourly_metrics) {
    if (fold != HourlyMetric::Fold::last || !metrics.values.contains(name)) continue;
    auto& series = series_[name];
    series[end] = metrics.values.at(name);
    if (std::ssize(series) > policy::series_hours) series.erase(series.begin());
  }
}

void Auditor::look_ahead(const reports::Measurements& measured, core::Now now) {
  // Scoring reads the values of ten days. Within a minute, only the present value changes.
  const auto minute = now.wall.ms / 60'000;
  const bool is_scored = std::exchange(scored_minute_, minute) == minute;
  const auto forecast = [&](const char* name, policy::Forecast last) {
    const auto present = hour_.values.contains(name) ? hour_.values.at(name) : 0;
    if (!is_scored) return policy::forecast(series_[name], present, now.wall);
    last.in_an_hour = std::max<std::int64_t>(last.in_an_hour + present - last.present, 0);
    last.present = present;
    return last;
  };
  const auto before = std::exchange(outlook_, {});
  outlook_.disk_used = forecast("disk_used_bytes", before.disk_used);
  outlook_.keys = forecast("keys", before.keys);
  outlook_.deletes = forecast("tombstone_bytes", before.deletes);
  const auto& disk = series_["disk_used_bytes"];
  const auto used = outlook_.disk_used.present;
  outlook_.knows_disk_slope = policy::daily_change(disk, used, now.wall, 3).has_value();
  outlook_.disk_full_in = policy::hours_until(
      disk, used, now.wall, static_cast<std::int64_t>(measured.node.disk_total_bytes));
  if (measured.node.held_by)
    outlook_.deletes_per_day =
        policy::daily_change(series_["tombstone_bytes"], outlook_.deletes.present, now.wall, 1);

  for (const auto& [id, standing] : enforcer_.standings()) {
    outlook_.standings.push_back(
        {standing, enforcer_.judged_for(id),
         judge_in_an_hour(standing, measured.facts(now.wall), outlook_.disk_used, recent_)});
  }
  outlook_.violations = recent_.violations.size();
  for (const auto& one : recent_.violations | std::views::values) {
    if (one.until && one.was_corrected) ++outlook_.violations_corrected;
  }
}

}
