#include "policy/audit.h"

#include <algorithm>
#include <bit>
#include <ranges>

#include "core/little_endian.h"

namespace starling::policy {
namespace {

constexpr std::size_t audit_prefix_bytes = 9;

core::Bytes audit_prefix(AuditKind kind, std::int64_t ms) {
  const auto time = static_cast<std::uint64_t>(std::max<std::int64_t>(ms, 0));
  return static_cast<char>(kind) + core::little_endian(std::byteswap(time));
}

}

ports::TableChange change_of(const AuditEntry& entry) {
  return {ports::Table::audit, audit_prefix(entry.kind, entry.at.ms) + entry.id, entry.text};
}

core::Result<std::vector<AuditEntry>> read_audit(const ports::Snapshot& store, AuditKind kind,
                                                 core::WallTime since) {
  std::vector<AuditEntry> entries;
  STARLING_TRY(store.walk(
      ports::Table::audit, audit_prefix(kind, since.ms),
      [&](core::BytesView key, core::BytesView text) {
        if (key.size() < audit_prefix_bytes || AuditKind{key[0]} != kind) return false;
        const auto ms = static_cast<std::int64_t>(core::big_endian_at(key, 1));
        entries.push_back(
            {kind, {ms}, std::string{key.substr(audit_prefix_bytes)}, core::Bytes{text}});
        return true;
      }));
  return entries;
}

core::Result<std::vector<ports::TableChange>> trim_audit(const ports::Snapshot& store,
                                                         core::WallTime now) {
  using enum AuditKind;
  const auto oldest_ms = now.ms - std::chrono::milliseconds{audit_kept_for}.count();
  std::vector<ports::TableChange> changes;
  for (const auto kind : {violation, correction, metrics, attendance, coherence, event}) {
    const auto entries = STARLING_TRY(read_audit(store, kind));
    std::size_t bytes = 0;
    bool is_told = false;
    for (const auto& entry : entries | std::views::reverse) {
      bytes += audit_prefix_bytes + entry.id.size() + entry.text.size();
      if (entry.at.ms >= oldest_ms && bytes <= audit_kind_bytes_max) continue;
      changes.push_back({ports::Table::audit, change_of(entry).key, std::nullopt});
      if (entry.at.ms < oldest_ms || std::exchange(is_told, true)) continue;
      changes.push_back(
          change_of({event,
                     {entry.at.ms + 1},
                     "full",
                     "the audit log was full, so some earlier entries were dropped"}));
    }
  }
  return changes;
}

}
