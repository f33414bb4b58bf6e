#pragma once
// Redis-compatible glob patterns for KEYS, SCAN MATCH and CONFIG GET:
//
//   *  ?  [a-z]  [^a]  \x

#include <cstddef>
#include <optional>

#include "core/bytes.h"

namespace starling::resp {

// Takes at most pattern length times text length steps, because clients choose the pattern.
bool matches_glob(core::BytesView pattern, core::BytesView text);
// The same, but none if it takes more than `steps`. Subtracts the steps that it has taken.
std::optional<bool> matches_glob_within(core::BytesView pattern, core::BytesView text,
                                        std::size_t& steps);

// The prefix that every match of `pattern` has; a scan can skip all other keys.
core::Bytes literal_prefix(core::BytesView pattern);

}
