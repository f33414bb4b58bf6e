#include "tools/starling/client/daemon.h"

#include <pwd.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <filesystem>

namespace starling::cli {

std::string daemon_program() {
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  const auto here = self.parent_path() / "starlingd";
  return !error && std::filesystem::exists(here, error) ? here.string() : "starlingd";
}

Ran run_program(const std::vector<std::string>& words) {
  std::string command = "exec 2>&1";
  for (const auto& word : words) {
    command += " '";
    for (const char byte : word) command += byte == '\'' ? "'\\''" : std::string{byte};
    command += "'";
  }
  Ran ran;
  FILE* const pipe = popen(command.c_str(), "r");
  if (pipe == nullptr) return ran;
  std::array<char, 4096> part;
  while (const auto size = std::fread(part.data(), 1, part.size(), pipe)) {
    ran.output.append(part.data(), size);
  }
  const int status = pclose(pipe);
  ran.exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  return ran;
}

std::optional<int> exit_code_of(const std::vector<std::string>& words) {
  std::vector<char*> arguments;
  for (const auto& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  pid_t child = 0;
  const int error = posix_spawnp(&child, arguments[0], nullptr, nullptr, arguments.data(), environ);
  int status = 0;
  if (error != 0 || waitpid(child, &status, 0) != child || !WIFEXITED(status)) return std::nullopt;
  return WEXITSTATUS(status);
}

// "listen = ["127.0.0.1:7379"]   # starling.toml:9" under [resp]
Settings settings_in(const std::string& config) {
  const auto printed = run_program({daemon_program(), "--config", config, "--print-config"}).output;
  Settings settings;
  std::string section;
  for (std::size_t at = 0; at < printed.size();) {
    const auto end = std::min(printed.find('\n', at), printed.size());
    auto line = printed.substr(at, end - at);
    at = end + 1;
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
