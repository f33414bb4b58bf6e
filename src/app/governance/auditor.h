#pragma once
// Records violations, corrections and hourly metrics in the audit log, and maintains the forecasts
// based on them.

#include <map>
#include <string>

#include "app/governance/audit_log.h"
#include "policy/outlook.h"
#include "reports/measurements.h"

namespace starling::app {

class Auditor {
 public:
  // Both outlive this.
  Auditor(AuditLog& log, const policy::Enforcer& enforcer) : log_{log}, enforcer_{enforcer} {}

  // Blocks. Reads what earlier processes have noted.
  core::Result<void> begin(const ports::Snapshot& store, core::WallTime now);
  // About once a second, after the enforcer.
  void on_time(const reports::Measurements& measured, core::Now now);
  // Notes the metrics of the running hour, as for a report or before a stop.
  void note_hour();
  // Adds the outlook, which lives as long as this object, and the check `history`.
  void fill(reports::Measurements& measured) const;

 private:
  void note_enforcer(core::WallTime now);
  void sample(const reports::Measurements& measured, core::WallTime now);
  void add_to_series(const policy::HourMetrics& metrics);
  void look_ahead(const reports::Measurements& measured, core::Now now);

  AuditLog& log_;
  const policy::Enforcer& enforcer_;
  core::WallTime first_start_{};
  std::map<core::Bytes, core::Bytes> noted_;  // The enforcer's entries, as last logged.
  policy::Observations recent_;               // The violations of 24 hours.
  policy::HourMetrics hour_;
  std::map<std::string, std::int64_t> totals_;  // Of counters, at the last sample.
  std::map<std::string, policy::HourlySeries> series_;
  policy::Outlook outlook_;
  std::optional<std::int64_t> scored_minute_;  // Of its forecasts.
};

}
