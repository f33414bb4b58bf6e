#pragma once
// Asks for confirmation before a destructive command: a prompt on a terminal, or --yes in scripts.

#include <string>

#include "tools/starling/format/failure.h"

namespace starling::cli {

// Returns true immediately if `has_yes`. On a terminal, asks on stderr and returns whether the
// answer was "yes". Without a terminal, fails with a message that shows `command` with --yes.
Outcome<bool> agreed(bool has_yes, const std::string& question, const std::string& command);

}
