#pragma once
// Converts violations, corrections and hourly metrics to and from audit log entries.

#include <map>
#include <string>
#include <tuple>

#include "policy/audit.h"
#include "policy/enforcer.h"

namespace starling::policy {

// The metrics of the part of an hour that one process has seen.
struct HourMetrics {
  core::WallTime from{};
  core::WallTime until{};
  std::map<std::string, std::int64_t> values{};  // Those that were never known are missing.
};

// A violation that goes on gets a new entry each hour, so that it does not age out of the log.
AuditEntry entry_of(const Violation& violation, core::WallTime now);
AuditEntry entry_of(const CorrectionEntry& correction);
AuditEntry entry_of(const HourMetrics& metrics);

// The contents of entries, in the order of their times.
struct Observations {
  using Key = std::tuple<std::int64_t, std::string>;  // A time in ms, and the id of the entry.
  struct Noted : Violation {
    core::WallTime noted_at{};
    // Without `until`, it has lasted at most up to here, unless the process that noted it still
    // runs.
    std::int64_t end_ms() const;
  };

  std::map<Key, Noted> violations;
  std::map<Key, CorrectionEntry> corrections;
  std::map<Key, HourMetrics> hours;
  std::map<Key, std::string> events;

  // Ignores an entry that it cannot read: a newer version may have written it.
  void add(const AuditEntry& entry);
  // Blocks. Adds the stored entries that may concern the time since then.
  core::Result<void> read(const ports::Snapshot& store, AuditKind kind, core::WallTime since);
  void drop_before(core::WallTime since);
};

}
