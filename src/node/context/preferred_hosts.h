#pragma once
// Applies the conflict rules to the replica, and lets `prefer` rules follow a host that returns
// under a new id after its removal as absent.
//
// Rules only decide what a read returns, so they cannot make replicas differ. Nodes that hold the
// same writes also read the same, because a node accepts a write only once its roster has the
// writer, whose entry names the former id.

#include <cstdint>
#include <memory>

#include "core/conflict_rules.h"
#include "replica/state/storage.h"

namespace starling::node {

class PreferredHosts {
 public:
  explicit PreferredHosts(replica::Storage& storage) : storage_{storage} {}

  // Both return whether the rules in force have changed. `rules` is not null.
  bool set_rules(std::shared_ptr<const core::ConflictRules> rules);
  // Call it in each turn.
  bool follow_roster();

 private:
  bool apply();

  replica::Storage& storage_;
  std::shared_ptr<const core::ConflictRules> declared_;
  std::uint64_t roster_hash_ = 0;
};

}
