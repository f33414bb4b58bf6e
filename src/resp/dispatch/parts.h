#pragma once
// Splits a command or transaction into parts when it removes or copies too much for a single run.
// The node locks the keys and completes the remaining parts after a crash
// (node/calls/split_call.h), so unlike slices.h, this appears atomic to other clients.
//
// Each part runs as many commands as fit, but stops after a command that spanned several parts. A
// part that exceeds a limit is retried with a single command, then with a smaller budget. If that
// also fails, the command replies with the error.

#include <span>
#include <vector>

#include "resp/dispatch/command.h"

namespace starling::resp {

// A command of a transaction. `made` is its reply if it does not access records: then EXEC has run
// it immediately.
struct QueuedCommand {
  Request request{};
  core::Bytes made{};
};
bool touches_records(const Request& request);
// The KEYS of a script; empty for other commands.
std::span<const core::Bytes> declared_keys(const Request& request);

// Whether the call must be split, given the budget left after a run. Elements with many counter
// shares cost more than the budget accounts for.
inline bool needs_split(const PartBudget& budget, node::RecordAccess& records) {
  return budget.has_more || (budget.bytes > limits::part_bytes && records.is_too_large());
}

node::SplitPlan plan_parts(Service& service, Request request);
node::SplitPlan plan_parts(Service& service, std::vector<QueuedCommand> transaction);
// Rebuilds the body of a split call from its stored description. Its reply is discarded.
node::PartBody body_of_parts(Service& service, core::BytesView description);

}
