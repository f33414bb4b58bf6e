#pragma once
// Runs an Enforcer once per cycle and converts its corrections into node events. Shared by the
// daemon and the simulator.

#include <functional>
#include <optional>
#include <utility>

#include "node/api/conflict_watch.h"
#include "node/api/event.h"
#include "policy/documents.h"
#include "policy/enforcer.h"

namespace starling::policy {

class Corrector {
 public:
  // `submit` gives an event to the node, which must not answer after this object is destroyed.
  explicit Corrector(std::function<void(node::Event)> submit) : submit_{std::move(submit)} {}
  Corrector(const Corrector&) = delete;

  // The node tries the newest version of each document at the next on_time(). After a restart it
  // goes on with the versions in `before`. These must not come from a record: any member can write
  // that.
  void set_documents(const Documents& documents, const MemberReport& before);
  // Call at least once per cycle. Adds the damage of the last hour to `facts`. Returns the
  // corrections that it has begun, or none if the next evaluation is not due yet.
  std::optional<std::vector<CorrectionEntry>> on_time(Facts& facts, core::Instant now);

  const Enforcer& enforcer() const { return enforcer_; }

 private:
  void perform(const CorrectionEntry& act);
  void verify(core::Range range);

  std::function<void(node::Event)> submit_;
  Enforcer enforcer_;
  node::ConflictWatch damage_{0};  // Counts damage instead of conflicts.
  std::optional<core::Instant> judged_at_;
  bool is_verifying_ = false;
};

}
