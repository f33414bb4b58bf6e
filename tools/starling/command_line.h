#pragma once
// The tree of commands, and the parser that turns arguments into an `Invocation`, a help text or a
// usage error.

#include <variant>

#include "tools/starling/aliases.h"
#include "tools/starling/commands/command.h"

namespace starling::cli {

struct HelpText {
  std::string text;
  // Set if the subcommand is missing: `starling backup $UNSET` must not appear to succeed.
  std::optional<Failure> error{};
};

using Parsed = std::variant<Invocation, HelpText, AliasSteps>;

Command command_tree();
// `words` does not include the name of the program.
Outcome<Parsed> parse_command_line(std::vector<std::string> words);

}
