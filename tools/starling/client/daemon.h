#pragma once
// The daemon of this host: its program, its configuration, and the service of the package.

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace starling::cli {

inline constexpr const char* standard_config = "/etc/starling/starling.toml";

// The starlingd in the directory of this program, or else the one on the PATH.
std::string daemon_program();

struct Ran {
  int exit_code = -1;  // 127: there is no such program.
  std::string output;  // Both stdout and stderr.
};
Ran run_program(const std::vector<std::string>& words);
// Runs a program without capturing its output. None: it could not run, or was killed.
std::optional<int> exit_code_of(const std::vector<std::string>& words);

// "data_dir", "resp.listen" and so on, as starlingd --print-config shows them.
using Settings = std::map<std::string, std::string>;
// The result lacks "name" if the configuration is not valid.
Settings settings_in(const std::string& config);
// "[\"127.0.0.1:7379\", \"10.0.0.1:7379\"]" → its addresses
std::vector<std::string> addresses_in(const std::string& list);

// True if the package is installed, but has no configuration file yet.
bool is_unconfigured();

}
