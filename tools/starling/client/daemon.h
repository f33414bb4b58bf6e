#pragma once
// Finds and runs the local starlingd, and reads its configuration.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/format/failure.h"

namespace starling::cli {

inline constexpr const char* standard_config = "/etc/starling/starling.toml";

// The starlingd in the directory of this program, or else the one on the PATH.
std::string daemon_program();

struct Ran {
  int exit_code = -1;  // 127: there is no such program.
  std::string output;  // Both stdout and stderr.
};
Ran run_program(const std::vector<std::string>& words);
// Runs a program without capturing its output. It is killed if this process dies.
// 127: there is no such program. None: it could not start, or was killed.
std::optional<int> exit_code_of(const std::vector<std::string>& words);

// A private daemon that serves a backup on a unix socket for the lifetime of this object. It does
// not use the network or modify the backup.
class BackupDaemon {
 public:
  BackupDaemon() = default;
  BackupDaemon(const BackupDaemon&) = delete;
  BackupDaemon& operator=(const BackupDaemon&) = delete;
  ~BackupDaemon();

  // Returns the path of the socket. Call it once.
  Outcome<std::string> start(const std::string& folder);

 private:
  std::optional<int> process_;
};

// "data_dir", "resp.listen" and so on, as starlingd --print-config shows them.
using Settings = std::map<std::string, std::string>;
// The result has no "name" entry if the configuration is invalid.
Settings settings_in(const std::string& config);
// "[\"127.0.0.1:7379\", \"10.0.0.1:7379\"]" → its addresses
std::vector<std::string> addresses_in(const std::string& list);

// True if the package is installed, but has no configuration file yet.
bool is_unconfigured();

}
