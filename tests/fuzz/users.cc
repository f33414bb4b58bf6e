// A file of users. A line "!COMMAND ARGUMENT..." is no part of it: each user tries that command.

#include "resp/dispatch/users.h"

#include <string>

#include "fuzz/fuzzers.h"
#include "fuzz/input.h"
#include "resp/dispatch/permissions.h"
#include "resp/dispatch/service.h"

namespace starling::fuzz {

void fuzz_users(std::string_view input) {
  std::string file;
  std::string tried;
  for (const auto line : core::split(input, '\n'))
    (line.starts_with('!') ? tried.append(line.substr(1)) : file.append(line)) += '\n';
  const auto users = resp::Users::parse(file);
  if (!users) return expect(users.error().detail.starts_with("line "), "an error names its line");
  const resp::RespSettings settings;
  const auto commands = lines_of(tried);
  for (const auto& [name, user] : users->all()) {
    const auto again = resp::Users::parse(user->line());
    const auto copy = again ? again->find(name) : nullptr;
    expect(copy && copy->line() == user->line() && copy->commands == user->commands,
           "the printed rules give the same user", user->line());
    for (const auto& command : commands) {
      expect(resp::look_up(command.words, settings, user.get(), 0).denial ==
                 resp::look_up(command.words, settings, copy.get(), 0).denial,
             "the printed rules give the same rights", user->line());
    }
  }
}

}
