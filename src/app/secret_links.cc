#include "app/secret_links.h"

#include <filesystem>
#include <memory>
#include <system_error>
#include <utility>

#include "app/runtime/submit_job.h"

namespace starling::app {

SecretLinks::SecretLinks(const config::Settings& settings, std::function<void()> on_switched)
    : settings_{settings}, on_switched_{std::move(on_switched)} {
  targets_ = configured();
  resolve(targets_);
}

void SecretLinks::poll(net::WorkerPool& workers) {
  const auto targets = std::make_shared<Targets>(configured());  // Updated by the worker.
  if (is_resolving_ || targets->empty()) return;
  is_resolving_ = submit_job(
      workers, [targets] { return resolve(*targets); },
      [this, targets](bool has_switched) {
        is_resolving_ = false;
        targets_ = *targets;
        if (has_switched) on_switched_();
      });
}

SecretLinks::Targets SecretLinks::configured() const {
  const auto& resp = settings_.resp;
  Targets targets;
  for (const auto& path :
       {resp.password_file, resp.acl_file, resp.certificate_file, resp.key_file}) {
    if (!path.empty()) targets[path] = targets_.contains(path) ? targets_.at(path) : "";
  }
  return targets;
}

bool SecretLinks::resolve(Targets& targets) {
  bool has_switched = false;
  for (auto& [path, target] : targets) {
    std::error_code error;
    auto found = std::filesystem::canonical(path, error).string();
    if (error) continue;
    has_switched |= !target.empty() && found != target;
    target = std::move(found);
  }
  return has_switched;
}

}
