#pragma once
// Decides which member is probed next: all members in a random order, then in a new random order.
// Every member is probed within two rounds, which bounds how long a crash can go unnoticed. The
// random order also keeps nodes from probing the same member at the same time.

#include <optional>
#include <vector>

#include "core/ids.h"
#include "core/prng.h"
#include "membership/member_table.h"

namespace starling::membership {

class ProbeOrder {
 public:
  explicit ProbeOrder(core::Prng prng) : prng_{prng} {}

  // Adds a new member to the current round, at a random place among the members still to come.
  void insert(core::NodeId id);
  // The next member that is not dead or left; none when there is no such member.
  std::optional<core::NodeId> next(const MemberTable& table);
  // Up to `count` different random members in state alive, without `except`. Those that this node
  // reaches only through others come last.
  std::vector<core::NodeId> pick(const MemberTable& table, std::size_t count, core::NodeId except);

 private:
  void shuffle(std::vector<core::NodeId>& ids);

  core::Prng prng_;
  std::vector<core::NodeId> left_;  // Still to come in this round; the last is next.
};

}
