#pragma once
// The entry point of config/. Turns flags, the environment and the file into validated settings,
// or into a one-line error that says what is wrong, where, and what is allowed.
//
//   defaults < file < environment < flags ──▶ catalogue ──▶ validation ──▶ Settings

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "config/settings.h"
#include "config/written.h"
#include "core/result.h"

namespace starling::config {

struct Surroundings {
  std::vector<std::string> arguments;  // Without the program's name.
  std::map<std::string, std::string> environment;
  std::string version;  // The text that --version prints.
};

// Takes what main() receives; `environment` ends with a null pointer.
Surroundings surroundings_of(int argc, const char* const* argv, const char* const* environment,
                             std::string version);

struct StartOptions {
  // If set, print it and exit with 0 instead of running: the user asked for help, the version or
  // the settings (--print-config, check-config).
  std::optional<std::string> to_print;
  Settings settings;
  std::vector<std::string> warnings;    // Log them at every start.
  std::vector<Assignment> assignments;  // One for each setting, in the order of the catalogue.
};

// Reads only the files that the settings name. An error has the code `bad_setting` and one line of
// text for stderr.
core::Result<StartOptions> load(const Surroundings& surroundings);

// The titles of the settings that changed since the configuration was last read.
struct Changes {
  std::vector<std::string> applied;
  std::vector<std::string> need_restart;
};

// Copies from `fresh` into `running` the settings that can change while the daemon runs.
Changes reload(StartOptions& running, const StartOptions& fresh);

}
