#pragma once
// Splits a command with many keys into several calls, so that the event loop can serve other
// clients in between. The command is not atomic, because another client can write between two
// slices.

#include <memory>

#include "resp/dispatch/command.h"

namespace starling::resp {

// Whether the request has more keys than one call may handle, and may be split.
bool needs_slices(const Request& request);

// The answers of the calls are added up, or joined if they are lists.
std::unique_ptr<Operation> run_in_slices(Caller caller, Request request);

}
