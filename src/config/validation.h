#pragma once
// Rules between settings, and the files that settings name.

#include <map>
#include <span>
#include <string>
#include <vector>

#include "config/settings.h"
#include "config/written.h"
#include "core/result.h"

namespace starling::config {

// Checks the rules and fills in secret and password from their files. `assignments` says where each
// setting comes from, in the order of the catalogue. Returns warnings to log at every start.
core::Result<std::vector<std::string>> validate(
    Settings& settings, std::span<const Assignment> assignments,
    const std::map<std::string, std::string>& environment);

}
