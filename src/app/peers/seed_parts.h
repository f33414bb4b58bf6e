#pragma once
// What SeedService and its CallerService use of the daemon.

#include <functional>
#include <string>

#include "app/peers/join_service.h"
#include "config/settings.h"

namespace starling::app {

// All outlive the services.
struct SeedParts {
  net::EventLoop& loop;
  node::Node& node;
  Driver& driver;
  SecurePeers& peers;
  JoinService& joins;
  const config::Settings& settings;
  std::function<wire::Hello()> hello;
  std::function<void(const core::Notice&)> notice;
  std::function<void(const std::string& address)> retry_link;  // See LinkPool::retry_refused.
};

}
