#pragma once
// Combines concurrent writes into one value, according to a conflict rule.

#include <cstddef>
#include <optional>

#include "core/conflict_rules.h"

namespace starling::reports {

// See core::ConflictRules::Combine. Values that do not fit the rule are ignored as long as at least
// one does. If none fits, or a union or merge would be too expensive, the newest write is returned;
// the others are kept until a later write supersedes them. Merged JSON is serialised without
// whitespace and with sorted keys. Numbers keep their original digits.
std::optional<core::Record> combine(const core::ConflictRule& rule, core::Writes writes);

// The union or merge of these writes, given newest first. None if the rule does not merge values,
// or cannot merge these.
std::optional<core::Bytes> merge_of(const core::ConflictRule& rule, core::Writes writes);

// Limits on the total size and the nesting depth of the values in a union or merge. Combining them
// blocks the event loop.
inline constexpr std::size_t combined_bytes_max = 256 * 1024;
inline constexpr std::size_t json_depth_max = 64;

// Returns whether the JSON nests at most `json_depth_max` levels deep. Call this before parsing
// JSON from a client or peer, because the library recurses when it copies or prints a value.
bool is_flat_enough(core::BytesView text);

}
