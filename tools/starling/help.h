#pragma once
// Formats the --help text of a command. The man page, the shell completion and the manual's
// reference page are generated from this text.

#include <string>

#include "tools/starling/commands/command.h"

namespace starling::cli {

// `path` is the full name of the command, such as "starling node verify".
std::string help_text(const Command& command, const std::string& path);

}
