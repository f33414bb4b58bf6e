#pragma once
// Checks constraints that involve several settings, and the files that settings refer to.

#include <map>
#include <span>
#include <string>
#include <vector>

#include "config/settings.h"
#include "config/written.h"
#include "core/result.h"

namespace starling::config {

// Checks the constraints, and loads the password and certificate from their files. `assignments`
// gives the source of each setting, in catalogue order. Returns warnings to log at every start.
core::Result<std::vector<std::string>> validate(
    Settings& settings, std::span<const Assignment> assignments,
    const std::map<std::string, std::string>& environment);

}
