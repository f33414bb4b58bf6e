#pragma once
// Parses the command line into an `Invocation`, a help text, or a usage error.

#include <variant>

#include "tools/starling/aliases.h"
#include "tools/starling/commands/invocation.h"

namespace starling::cli {

struct HelpText {
  std::string text;
};

using Parsed = std::variant<Invocation, HelpText, AliasSteps>;

Outcome<Parsed> parse_command_line(int argc, const char* const* argv);

}
