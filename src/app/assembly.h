#pragma once
// Builds the daemon's components from its settings, wires them together, and shuts them down in
// order. Contains no protocol logic.

#include <memory>

#include "config/load.h"
#include "core/result.h"
#include "telemetry/log_line.h"
#include "wire/hello.h"

namespace starling::app {

class Assembly {
 public:
  // Opens the store and all listening sockets. An error is one line for stderr that says what
  // failed, where, and what to do. `log` must outlive the assembly. On SIGHUP the configuration is
  // loaded again from `surroundings`.
  static core::Result<std::unique_ptr<Assembly>> build(config::Surroundings surroundings,
                                                       config::StartOptions start_options,
                                                       telemetry::Log& log,
                                                       wire::Versions spoken = {});
  ~Assembly();

  enum class End {
    // By SIGTERM or SIGINT. Running commands were answered and writes synced, unless that took
    // longer than 10 seconds.
    stopped,
    // Execute the program again: the node has a new id, or the next start must repair the store.
    restart_process
  };
  // Runs until the daemon stops. A second signal terminates the process immediately. Fails if
  // the invitation in `[peers] join` is refused.
  core::Result<End> run();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;

 public:
  // For build().
  explicit Assembly(std::unique_ptr<Impl> impl);
};

}
