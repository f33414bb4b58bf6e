// The command line client: parses the command line, runs one command, returns its exit code.
//   0 success · 1 a negative answer (not equal, not found, not ready) · 2 an error

#include <csignal>
#include <cstdio>

#include "tools/starling/client/ask.h"
#include "tools/starling/command_line.h"

namespace starling::cli {
namespace {

Outcome<Exit> perform(const Parsed& parsed);

Outcome<Exit> perform(const HelpText& help) {
  if (help.error) {
    std::fputs((help.text + "\n").c_str(), stderr);
    return std::unexpected(*help.error);
  }
  std::fputs(help.text.c_str(), stdout);
  return Exit::yes;
}

Outcome<Exit> perform(const Invocation& invocation) {
  Output output{invocation.look};
  const auto result = invocation.command.run({invocation.access, output});
  output.end_progress();
  if (!result && result.error().is_loading)
    return std::unexpected(with_loading_reason(result.error(), invocation.access));
  return result;
}

// No command runs unless all are well-formed.
Outcome<Exit> perform(const AliasSteps& steps) {
  std::vector<Parsed> all;
  for (const auto& command : steps.commands) {
    auto words = command;
    words.insert(words.end(), steps.options.begin(), steps.options.end());
    auto parsed = STARLING_TRY(parse_command_line(std::move(words)));
    if (!std::holds_alternative<Invocation>(parsed)) return perform(parsed);
    all.push_back(std::move(parsed));
  }
  const Output output{std::get<Invocation>(all.front()).look};
  if (!steps.remark.empty()) output.note(steps.remark);
  for (std::size_t at = 0; at < all.size(); ++at) {
    output.note("$ " + command_text(steps.commands[at]));
    if (auto result = perform(all[at]); !result || *result != Exit::yes) return result;
  }
  return Exit::yes;
}

Outcome<Exit> perform(const Parsed& parsed) {
  return std::visit([](const auto& one) { return perform(one); }, parsed);
}

}
}

int main(int argc, char** argv) {
  using namespace starling::cli;
  // Report a closed pipe or connection as an error. Not SIG_IGN: the command of `watch` would
  // inherit that.
  std::signal(SIGPIPE, [](int) {});
  hide_passwords_in({argv, argv + argc});

  const auto parsed = parse_command_line({argv + 1, argv + argc});
  const auto result = parsed ? perform(*parsed) : Outcome<Exit>{std::unexpected(parsed.error())};
  Output::flush();
  if (!result) print_error(result.error());
  return static_cast<int>(result ? *result : Exit::failure);
}
