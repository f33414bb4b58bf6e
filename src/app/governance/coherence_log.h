#pragma once
// Saves the node's hourly coherence metrics in the audit log, so that a restart cannot make them
// look better. Regressions are saved immediately, other changes once a minute.

#include "app/governance/audit_log.h"
#include "node/api/pairing.h"

namespace starling::app {

class CoherenceLog {
 public:
  // Blocks. Returns the newest hours that earlier processes have saved.
  core::Result<node::CoherenceHours> load(const ports::Snapshot& store);
  // About once a second.
  void save(const node::CoherenceHours& hours, core::Instant now, bool is_stopping,
            AuditLog& audit);

 private:
  node::CoherenceHours saved_;
  core::Instant due_at_{};
};

}
