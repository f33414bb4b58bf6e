#pragma once
// Runs a command with many keys as several calls, a part of the keys in each, so that the loop
// serves other clients in between. So it is not atomic: a write of another client may come between
// two parts.

#include <cstdint>
#include <memory>

#include "resp/dispatch/command.h"

namespace starling::resp {

// Whether the request has more keys than one call may handle, and may be split.
bool needs_slices(const Request& request);

// The answers of the calls are added up, or joined if they are lists.
std::unique_ptr<Operation> run_in_slices(Caller caller, Request request);

}
