#include "tools/starling/commands/command.h"

#include <fmt/core.h>

#include <algorithm>

#include "text/numbers.h"

namespace starling::cli {

std::string Option::name() const {
  auto text = syntax.substr(0, syntax.find(' '));
  std::erase_if(text, [](char byte) { return byte == '[' || byte == ']' || byte == '.'; });
  return text.substr(text.find(',') + 1);
}

Outcome<void> Option::read(const std::string&, bool& into) const {
  into = true;
  return {};
}

Outcome<void> Option::read(const std::string& text, std::string& into) const {
  into = text;
  return {};
}

Outcome<void> Option::read(const std::string& text, std::vector<std::string>& into) const {
  into.push_back(text);
  return {};
}

Outcome<void> Option::read(const std::string& text, Milliseconds& into) const {
  const auto duration = parse_duration(text, duration_max);
  if (!duration) {
    return failure(name() + " " + escaped(text) + ": expected a duration with a unit, up to " +
                       std::to_string(duration_max.count()) + "d",
                   name() + " 30s, " + name() + " 2m or " + name() + " 1h");
  }
  into = *duration;
  return {};
}

Outcome<std::uint64_t> Option::read_number(const std::string& text) const {
  const auto number = text::parse_number(text);
  const auto [least, most] = range;
  if (number && *number >= least && *number <= most) return *number;
  return failure(
      name() + " " + escaped(text) + ": expected a whole number" +
      (most == UINT64_MAX ? "" : fmt::format(" from {} to {}", grouped(least), grouped(most))));
}

Option& Command::add(const char* syntax, std::string text) {
  auto& added = options.emplace_back(syntax, std::move(text));
  added.is_required = added.is_positional() && !added.syntax.starts_with('[');
  return added;
}

void Command::add_limit(std::optional<std::size_t>& into) {
  add("--limit N", into, "Show at most N rows (default: 20, or all with --json or --plain)");
}

void Command::add_moment(const char* syntax, std::optional<std::string>& into,
                         const std::string& text) {
  add(syntax, into, text + ": 10m (ago), 15:00 or 2027-03-01T15:00 (UTC), or a restore point");
}

const Option* Command::option(std::string_view wanted) const {
  const auto found = std::ranges::find_if(options, [&](const Option& one) {
    return one.name() == wanted || one.syntax.starts_with(std::string{wanted} + ",");
  });
  return found == options.end() ? nullptr : &*found;
}

const Command* Command::subcommand(std::string_view wanted) const {
  const auto found = std::ranges::find(subcommands, wanted, &Command::name);
  return found == subcommands.end() ? nullptr : &*found;
}

}
