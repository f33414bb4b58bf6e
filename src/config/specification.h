#pragma once
// Parses a policy specification written in TOML. See deploy/specs/ for examples.

#include <string>
#include <string_view>

#include "core/result.h"
#include "policy/specification.h"

namespace starling::config {

inline constexpr std::size_t specification_bytes_max = 64 * 1024;

// The error names `file`, the line, and what is allowed there.
core::Result<policy::Specification> parse_specification(std::string_view text,
                                                        const std::string& file);

}
