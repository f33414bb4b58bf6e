#include "tools/starling/client/daemon.h"

#include <fcntl.h>
#include <pwd.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <filesystem>

#include "text/words.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::vector<char*> argv_of(const std::vector<std::string>& words) {
  std::vector<char*> arguments;
  for (const auto& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  return arguments;
}

// Uses no shell, because the container image has none. `output` replaces stdout and stderr.
std::optional<pid_t> start_program(const std::vector<std::string>& words, int output) {
  const auto arguments = argv_of(words);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
  pid_t child = 0;
  const int error =
      posix_spawnp(&child, arguments[0], &actions, nullptr, arguments.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  return error == 0 ? std::optional{child} : std::nullopt;
}

std::optional<int> await_exit_code(pid_t child) {
  int status = 0;
  if (waitpid(child, &status, 0) != child || !WIFEXITED(status)) return std::nullopt;
  return WEXITSTATUS(status);
}

}

std::string daemon_program() {
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  const auto here = self.parent_path() / "starlingd";
  return !error && std::filesystem::exists(here, error) ? here.string() : "starlingd";
}

Ran run_program(const std::vector<std::string>& words) {
  Ran ran;
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return ran;
  const auto child = start_program(words, ends[1]);
  close(ends[1]);
  std::array<char, 4096> piece;
  for (ssize_t size = 0; (size = read(ends[0], piece.data(), piece.size())) > 0;) {
    ran.output.append(piece.data(), static_cast<std::size_t>(size));
  }
  close(ends[0]);
  if (!child) return {127, "cannot run " + words.front() + "\n"};
  ran.exit_code = await_exit_code(*child).value_or(-1);
  return ran;
}

std::optional<int> exit_code_of(const std::vector<std::string>& words) {
  const auto arguments = argv_of(words);
  const auto parent = getpid();
  const auto child = fork();
  if (child != 0) return child < 0 ? std::nullopt : await_exit_code(child);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() == parent) execvp(arguments[0], arguments.data());
  _exit(127);
}

BackupDaemon::~BackupDaemon() {
  if (!process_) return;
  kill(*process_, SIGTERM);
  await_exit_code(*process_);
}

Outcome<std::string> BackupDaemon::start(const std::string& folder) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return failure("cannot create a pipe");
  process_ = start_program({daemon_program(), "read-backup", folder}, ends[1]);
  close(ends[1]);
  std::string line;  // The path, or an error.
  for (char byte = 0; read(ends[0], &byte, 1) == 1 && byte != '\n';) line += byte;
  close(ends[0]);
  if (!process_) return failure("reading a backup requires starlingd, which is not on the PATH");
  if (line.starts_with('/')) return line;
  return failure(
      "cannot read the backup " + escaped(folder) + ": " + escaped(line.substr(line.find(' ') + 1)),
      "a directory written by starling backup create, as a user with permission to read it");
}

// "listen = ["127.0.0.1:7379"]   # starling.toml:9" under [resp]
Settings settings_in(const std::string& config) {
  const auto printed = run_program({daemon_program(), "--config", config, "--print-config"}).output;
  Settings settings;
  std::string section;
  for (const auto piece : text::split(printed, '\n')) {
    const std::string line{piece};
    if (line.starts_with('[')) section = line.substr(1, line.find(']') - 1) + ".";
    const auto equals = line.find(" = ");
    if (equals == std::string::npos) continue;
    auto value = line.substr(equals + 3, line.rfind(" # ") - equals - 3);
    value.resize(value.find_last_not_of(' ') + 1);
    if (value.size() >= 2 && value.starts_with('"')) value = value.substr(1, value.size() - 2);
    settings[section + line.substr(0, equals)] = value;
  }
  return settings;
}

std::vector<std::string> addresses_in(const std::string& list) {
  std::vector<std::string> found;
  for (auto begin = list.find('"'); begin != std::string::npos; begin = list.find('"', begin + 1)) {
    const auto end = list.find('"', begin + 1);
    if (end == std::string::npos) break;
    found.push_back(list.substr(begin + 1, end - begin - 1));
    begin = end;
  }
  if (found.empty() && list.contains(':')) found.push_back(list);
  return found;
}

bool is_unconfigured() {
  std::error_code error;
  return getpwnam("starling") != nullptr && !std::filesystem::exists(standard_config, error) &&
         !error;
}

}
