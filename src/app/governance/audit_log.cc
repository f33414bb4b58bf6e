#include "app/governance/audit_log.h"

#include <memory>

#include "app/data_dir/identity.h"
#include "app/runtime/submit_job.h"

namespace starling::app {
namespace {

// About two days of corrections on a full disk.
constexpr std::size_t unwritten_entries_max = 4096;

}

void AuditLog::add(const policy::AuditEntry& entry) {
  auto key = change_of(entry).key;
  if (unwritten_.size() < unwritten_entries_max || unwritten_.contains(key)) {
    unwritten_.insert_or_assign(std::move(key), entry);
  } else if (unwritten_.size() == unwritten_entries_max) {
    const policy::AuditEntry loss{policy::AuditKind::event, entry.at, "disk",
                                  "the disk was full, so audit log entries are missing from this "
                                  "point until space was freed"};
    unwritten_.emplace(change_of(loss).key, loss);
  }
}

void AuditLog::on_time(core::Instant now, core::WallTime trusted_now, bool is_disk_full) {
  if (is_writing_ || is_disk_full || unwritten_.empty()) return;
  // Shared by the worker and the loop, which use it in turn.
  auto batch = std::make_shared<ports::Batch>();
  for (const auto& [key, entry] : unwritten_) batch->tables.push_back(change_of(entry));
  const bool trims = now >= trim_due_at_;
  if (trims) trim_due_at_ = now + std::chrono::hours{1};
  const auto write = [=, this]() -> core::Result<void> {
    if (trims) {
      const auto removals = STARLING_TRY(policy::trim_audit(*store_.snapshot(), trusted_now));
      batch->tables.insert(batch->tables.begin(), removals.begin(), removals.end());
    }
    return write_durably(store_, *batch);
  };
  is_writing_ = submit_job(workers_, write, [=, this](const core::Result<void>& result) {
    is_writing_ = false;
    if (!result) return give_up_(result.error());
    for (const auto& written : batch->tables) {
      const auto entry = unwritten_.find(written.key);
      if (entry != unwritten_.end() && entry->second.text == written.value) unwritten_.erase(entry);
    }
  });
}

}
