#pragma once
// Makes each host a witness whenever the world looks at its past, with hours of ten seconds.
// The table of leaves lies on a second disk, so that signing does not shift the run of a seed. That
// disk loses power after each pass, and in the middle of some.

#include <map>
#include <tuple>
#include <vector>

#include "anchors/pass.h"
#include "sim/history.h"
#include "sim/version_log.h"
#include "support/memory_store.h"

namespace starling::sim {

class Witnesses {
 public:
  explicit Witnesses(core::Prng prng) : prng_{prng} {}

  struct Look {
    std::size_t host;
    const ports::Snapshot& store;
    const history::Circumstances& node;
    const VersionLog& log;
  };
  std::vector<Violation> look_at(const Look& look);

  std::uint64_t keys_compared = 0;
  std::uint64_t roots_found = 0;

 private:
  void compare(const Look& look, const Versions& received, core::Cut hour);
  void sign(const Look& look, core::Cut hour);
  void find_roots(const Look& look);
  store::Disk& disk_of(std::size_t host) { return disks_.try_emplace(host, prng_).first->second; }

  core::Prng prng_;
  identity::NodeKey key_ = identity::NodeKey::make().value();
  std::map<std::size_t, store::Disk> disks_;
  std::map<std::size_t, std::vector<core::Cut>> signed_;
  // By key, and what lasts of it by the received versions: the first such host, and its items.
  std::map<std::tuple<core::Bytes, crdt::Type, std::map<core::Bytes, Writes>>,
           std::pair<std::size_t, std::string>>
      items_;
  std::vector<Violation> broken_;
};

}
