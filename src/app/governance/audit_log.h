#pragma once
// Writes the audit log (policy/audit.h) on a worker thread and enforces its size and age limits.

#include <functional>
#include <map>

#include "net/worker_pool.h"
#include "policy/audit.h"

namespace starling::app {

class AuditLog {
 public:
  // The references outlive this. `give_up` gets a final error of the store.
  AuditLog(net::WorkerPool& workers, ports::Store& store,
           std::function<void(const core::Error&)> give_up)
      : workers_{workers}, store_{store}, give_up_{std::move(give_up)} {}

  // The entry is durable soon after the next on_time(). While the disk is full, a bounded number
  // waits in memory.
  void add(const policy::AuditEntry& entry);
  // About once a second. `trusted_now`: zero while the clock may be wrong, so that no entry ages.
  void on_time(core::Instant now, core::WallTime trusted_now, bool is_disk_full);
  bool is_writing() const { return is_writing_; }
  // The entries that may not have reached the store yet, by key.
  const std::map<core::Bytes, policy::AuditEntry>& unwritten() const { return unwritten_; }

 private:
  net::WorkerPool& workers_;
  ports::Store& store_;
  std::function<void(const core::Error&)> give_up_;
  std::map<core::Bytes, policy::AuditEntry> unwritten_;
  core::Instant trim_due_at_{};
  bool is_writing_ = false;
};

}
