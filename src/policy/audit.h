#pragma once
// The audit log, which stores a node's observations in a local table that survives restarts. Each
// kind of entry has its own size quota, so one kind cannot evict another.

#include <chrono>
#include <string>
#include <vector>

#include "core/time.h"
#include "ports/store.h"

namespace starling::policy {

// These letters are stored. The table has another user: see ports::Table.
enum class AuditKind : char {
  violation = 'v',
  correction = 'c',
  metrics = 'f',     // The values of an hour.
  attendance = 'a',  // For how many minutes each member was healthy.
  coherence = 'p',   // The writes that a second host has held in time.
  event = 'e',       // A sentence for the report, as about a decision or an anchor.
};

inline constexpr std::chrono::days audit_kept_for{32};
inline constexpr std::size_t audit_kind_bytes_max = 2560 * 1024;

struct AuditEntry {
  AuditKind kind;
  core::WallTime at;
  std::string id;  // An entry replaces the one with the same kind, time and id.
  core::Bytes text;
};

ports::TableChange change_of(const AuditEntry& entry);
// Blocks. The oldest entry comes first.
core::Result<std::vector<AuditEntry>> read_audit(const ports::Snapshot& store, AuditKind kind,
                                                 core::WallTime since = {});
// Removes expired entries, and the oldest entries of any kind that is over its quota. Quota
// evictions are recorded as an event. Blocks.
core::Result<std::vector<ports::TableChange>> trim_audit(const ports::Snapshot& store,
                                                         core::WallTime now);

}
