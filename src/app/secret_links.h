#pragma once
// Detects when the path of the client password, ACL, certificate or key file resolves to a
// different file. Kubernetes and certbot replace secrets by switching a symbolic link. In-place
// edits are ignored, because the file may be only partly written.

#include <functional>
#include <map>
#include <string>

#include "config/settings.h"
#include "net/worker_pool.h"

namespace starling::app {

class SecretLinks {
 public:
  // Blocks. `settings` outlives this.
  SecretLinks(const config::Settings& settings, std::function<void()> on_switched);

  // Resolves the paths on a worker, and then calls `on_switched` if one has a new target.
  void poll(net::WorkerPool& workers);

 private:
  using Targets = std::map<std::string, std::string>;  // By path; empty while unknown.

  Targets configured() const;
  // Blocks. True if a known target has changed. A path that leads nowhere keeps its last target.
  static bool resolve(Targets& targets);

  const config::Settings& settings_;
  std::function<void()> on_switched_;
  Targets targets_;
  bool is_resolving_ = false;
};

}
