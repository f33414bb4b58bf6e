#include "tools/starling/help.h"

#include <fmt/core.h>

#include <algorithm>
#include <sstream>

#include "text/words.h"
#include "tools/starling/aliases.h"

namespace starling::cli {
namespace {

constexpr std::size_t help_columns = 100;

// Prints `label`, and wraps `text` in a column that starts after `indent` characters.
std::string help_row(std::string label, std::size_t indent, const std::string& text) {
  std::string rows;
  auto line = std::move(label);
  line.resize(std::max(line.size(), indent - 1), ' ');
  std::istringstream words{text};
  for (std::string word; words >> word; line += " " + word) {
    if (line.size() + word.size() < help_columns) continue;
    rows += line + "\n";
    line.assign(indent - 1, ' ');
  }
  return rows + line + "\n";
}

std::string option_rows(const Command& command, bool are_positional) {
  std::string rows;
  for (const auto& option : command.options) {
    if (option.is_hidden || option.is_positional() != are_positional) continue;
    auto text = option.help;
    if (!option.choices.empty()) text += ": " + text::join(option.choices);
    if (!are_positional && option.is_required) text += " (required)";
    if (!are_positional && option.is_repeatable) text += " (repeatable)";
    if (!option.default_value.empty()) text += " (default: " + option.default_value + ")";
    if (!option.variable.empty()) text += " [$" + option.variable + "]";
    rows += help_row("  " + (are_positional ? option.name() : option.syntax) + " ", 24, text);
  }
  return rows;
}

std::string usage_line(const Command& command, const std::string& path) {
  auto line = path + " [OPTIONS]";
  for (const auto& option : command.options) {
    if (option.is_positional() || option.is_required) line += " " + option.syntax;
  }
  return line + (command.subcommands.empty() ? "\n" : " COMMAND\n");
}

std::string command_rows(const Command& group) {
  std::string rows;
  for (const auto& one : group.subcommands) {
    const bool is_first = rows.empty();
    if (is_first || !one.heading.empty())
      rows += "\n" + (one.heading.empty() ? "Commands" : one.heading) + ":\n";
    rows += help_row("  " + one.name, 14,
                     one.summary + (is_first && group.has_default ? " (default)" : ""));
  }
  return rows;
}

}

std::string help_text(const Command& command, const std::string& path) {
  const auto& runs = command.has_default ? command.subcommands.front() : command;
  const bool is_root = path == command.name;
  auto text = fmt::format("{}\n\nExamples:{}\nUsage: {}", command.summary, command.help,
                          usage_line(command, path));
  if (command.has_default) text += "       " + usage_line(runs, path);
  text += command_rows(command);
  if (is_root)
    text += "\n" +
            help_row("Aliases:", 9,
                     text::join(alias_names()) +
                         ". Each runs one or more of the commands above; see starling help ALIAS.");
  if (const auto rows = option_rows(runs, true); !rows.empty()) text += "\nArguments:\n" + rows;
  return text + "\nOptions:\n" + option_rows(runs, false) +
         help_row("  -h,--help", 24,
                  is_root
                      ? "Show help for any command"
                      : "Show this help. For global options such as --json, see starling --help");
}

}
