#pragma once
// The reply to STARLING TOKEN LIST. It contains no secret.

#include <cstdint>
#include <optional>
#include <string>

#include "membership/roster.h"

namespace starling::views {

// `configured`: the id of the token in this node's settings.
std::string tokens_json(const membership::Roster& roster, std::optional<std::uint64_t> configured);

}
