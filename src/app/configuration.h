#pragma once
// The daemon's current settings and users, and the component options derived from them.

#include <string>
#include <utility>
#include <vector>

#include "app/data_dir/credentials.h"
#include "app/runtime/memory_split.h"
#include "app/runtime/process.h"
#include "config/load.h"
#include "node/api/options.h"
#include "resp/dispatch/service.h"
#include "store/rocks_store.h"

namespace starling::app {

class Configuration {
 public:
  // Raises the limit of open files.
  Configuration(config::Surroundings surroundings, config::StartOptions start_options)
      : surroundings_{std::move(surroundings)}, start_options_{std::move(start_options)} {}
  Configuration(const Configuration&) = delete;

  // Both block, and change nothing on error. The second reads settings and users.
  core::Result<void> load_users();
  core::Result<config::Changes> read_again();

  // The reference stays valid across read_again().
  const config::Settings& settings() const { return settings_; }
  const std::string& version() const { return surroundings_.version; }
  const MemorySplit& memory() const { return memory_; }

  store::RocksOptions store_options() const;
  // Without address and seed.
  node::NodeOptions node_options(const Credentials& credentials) const;
  resp::RespSettings resp_settings() const;
  std::size_t silent_connections_max() const;
  std::size_t satellite_links_max() const { return descriptors_.satellites; }
  // Returns notices to log about mismatches between the settings and this host.
  std::vector<core::Notice> check_against_host() const;

 private:
  const config::Surroundings surroundings_;
  config::StartOptions start_options_;
  const config::Settings& settings_ = start_options_.settings;
  const MemorySplit memory_ = split_memory(settings_.memory_bytes);
  const DescriptorSplit descriptors_ = split_descriptors(raise_descriptor_limit());
  resp::Users users_;
};

}
