#pragma once
// Remembers the addresses of hubs that were removed as absent, and dials them while this node is
// isolated. A removed host normally returns by connecting to a member, but a hub cannot connect to
// hosts behind NAT. If the other hubs are down, they have to call it. The refusal of its old id
// tells it of its removal, and the next attempt admits its new one.

#include <set>
#include <utility>
#include <vector>

#include "membership/roster.h"
#include "node/context/links.h"

namespace starling::node {

class AbsentHubs {
 public:
  using Hub = std::pair<core::NodeId, membership::Address>;

  // `links` outlives this.
  explicit AbsentHubs(Links& links) : links_{links} {}

  // Call it for a hub that is being removed, for whatever reason.
  void add(core::NodeId id, const membership::Address& address);
  // Drops the hubs that have returned, or may not return on their old keys.
  void on_roster(const membership::Roster& roster);
  // Call it in each turn.
  void set_dialling(bool is_dialling);

  const std::vector<Hub>& all() const { return hubs_; }

 private:
  Links& links_;
  std::vector<Hub> hubs_;  // The one that was added last is last.
  std::set<membership::Address> dialled_;
};

}
