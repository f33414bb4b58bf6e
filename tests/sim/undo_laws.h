#pragma once
// The laws of an undo. They bound its result from both sides, by the writes that must count and
// those that may, and share no code with the planner.

#include <set>
#include <string>

#include "history/query.h"
#include "sim/version_log.h"

namespace starling::sim {

// What is known about one key and its undo.
struct UndoneKey {
  // An undoing host, before it began.
  struct Host {
    Chains received;
    std::set<core::Stamp> shown{};  // The changes that its records or its history still name.
  };

  core::BytesView key;
  history::Selection selection;
  std::vector<Host> hosts;
  std::set<history::Outcome> outcomes;  // As the hosts have reported them.
  std::uint64_t now_ms;
  std::uint64_t began_ms = now_ms;
};

// Empty: the undo may turn `before` into `after`. Otherwise the law that this breaks.
std::string fault_of_undo(const UndoneKey& undone, const KeyView& before, const KeyView& after);

}
