#pragma once
// Runs a command or a transaction in parts, if a removal or copy in it is too large for one run.
// The node locks the keys and finishes the parts after a crash: see node/calls/split_call.h. So
// unlike slices.h, this is atomic for other clients.
//
// A part runs as many commands as fit, but ends with a command that has taken several. If it
// exceeds a limit, it is tried again with one command, then with less room. If that fails, too, the
// command's reply is the error.

#include <span>
#include <vector>

#include "resp/dispatch/command.h"

namespace starling::resp {

// A command of a transaction. `made` is its reply if it does not access records: then EXEC has run
// it at once.
struct QueuedCommand {
  Request request{};
  core::Bytes made{};
};
bool touches_records(const Request& request);
// The KEYS of a script; empty for other commands.
std::span<const core::Bytes> declared_keys(const Request& request);

// Whether the call must run in parts, after a run that had this room. Elements with many shares
// take more than their room shows.
inline bool needs_split(const PartRoom& room, node::RecordAccess& records) {
  return room.has_more || (room.bytes > limits::part_bytes && records.is_too_large());
}

node::SplitPlan plan_parts(Service& service, Request request);
node::SplitPlan plan_parts(Service& service, std::vector<QueuedCommand> transaction);
// The body of the plan with this description. Its answer has no use.
node::PartBody body_of_parts(Service& service, core::BytesView description);

}
