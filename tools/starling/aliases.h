#pragma once
// Expands aliases such as `init_edge_sync` into ordinary commands. Pure.

#include <string>
#include <string_view>
#include <vector>

#include "tools/starling/format/failure.h"

namespace starling::cli {

struct AliasSteps {
  std::vector<std::vector<std::string>> commands;  // Each runs if the one before has succeeded.
  std::string remark{};
  std::vector<std::string> options{};  // For each command, such as --addr and its value.
};

std::vector<std::string> alias_names();
// `name` is one of these. `words`: all other arguments.
Outcome<AliasSteps> expand_alias(std::string_view name, const std::vector<std::string>& words);
std::string alias_help(std::string_view name);
// "starling policy spec apply ID"
std::string command_text(const std::vector<std::string>& command);

}
