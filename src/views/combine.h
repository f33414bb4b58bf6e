#pragma once
// Combines concurrent writes into one value, according to a conflict rule.

#include <cstddef>
#include <optional>

#include "core/conflict_rules.h"

namespace starling::views {

// See core::ConflictRules::Combine. Values that do not fit the rule are ignored as long as others
// fit. If none does, or if a union or merge would cost too much, the newest write is read; the
// others stay until a later write has seen them.
//
// JSON is written anew: without spaces, with sorted names, and numbers as 64 bits can hold them.
std::optional<core::Record> combine(const core::ConflictRule& rule, core::Writes writes);

// Limits on the total size and the nesting depth of the values in a union or merge. Combining them
// blocks the event loop.
inline constexpr std::size_t combined_bytes_max = 256 * 1024;
inline constexpr std::size_t json_depth_max = 64;

// Whether JSON nests at most `json_depth_max` deep. Ask before parsing JSON from a client or a
// peer: the library calls itself for each level when it copies or prints a value.
bool is_flat_enough(core::BytesView text);

}
