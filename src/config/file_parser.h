#pragma once
// Parses a TOML configuration file into assignments, without checking that the settings exist.

#include <string>
#include <string_view>
#include <vector>

#include "config/written.h"
#include "core/result.h"

namespace starling::config {

// Returns the assignments in file order. Locations are reported as "FILE:12".
core::Result<std::vector<Assignment>> parse_file(std::string_view text, const std::string& file);

}
