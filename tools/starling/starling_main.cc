// The command line client: parses the command line, runs one command, returns its exit code.
//   0 success · 1 a negative answer (not equal, not found, not ready) · 2 an error

#include <csignal>
#include <cstdio>

#include "tools/starling/command_line.h"

int main(int argc, char** argv) {
  using namespace starling::cli;
  // Report a closed pipe or connection as an error. Not SIG_IGN: the command of `watch` would
  // inherit that.
  std::signal(SIGPIPE, [](int) {});
  hide_passwords_in({argv, argv + argc});
  auto parsed = parse_command_line(argc, argv);
  if (!parsed) {
    complain(parsed.error());
    return static_cast<int>(Exit::trouble);
  }
  if (const auto* help = std::get_if<HelpText>(&*parsed)) {
    std::fputs(help->text.c_str(), stdout);
    return static_cast<int>(Exit::yes);
  }
  const auto& invocation = std::get<Invocation>(*parsed);
  Output output{invocation.look};
  const auto result = std::visit(
      [&](const auto& command) { return run(command, Context{invocation.access, output}); },
      invocation.command);
  output.end_progress();
  output.flush();
  if (!result) complain(result.error());
  return static_cast<int>(result ? *result : Exit::trouble);
}
