#pragma once
// Error texts for commands of Redis that Starling does not support. They give the reason, or name
// what to use instead.

#include <optional>
#include <string>

#include "core/bytes.h"

namespace starling::resp {

// The error text for a command name, ignoring case; none when there is no specific reason.
std::optional<std::string> why_unsupported(core::BytesView name);

}
