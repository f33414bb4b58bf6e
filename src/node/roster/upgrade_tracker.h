#pragma once
// Finds out when all members run release 0.5 or later: see membership::Roster::is_upgraded. A
// member's claims carry its release, but are not stored. This class remembers them across restarts,
// so that a host that was switched off after its upgrade holds nobody back.

#include <set>
#include <vector>

#include "core/ids.h"
#include "core/time.h"
#include "membership/membership.h"
#include "membership/roster.h"
#include "node/context/shared.h"

namespace starling::node {

class UpgradeTracker {
 public:
  // `shared` and `members` outlive this.
  UpgradeTracker(Shared& shared, const membership::Membership& members, const Persisted& persisted);

  // Notes the releases in the members' claims. Returns true if `roster` should now be marked as
  // upgraded. Cheap enough for every turn.
  [[nodiscard]] bool check(const membership::Roster& roster);
  // The members that are not known to be upgraded, in order of ids.
  std::vector<core::NodeId> awaited(const membership::Roster& roster) const;

 private:
  void save();

  Shared& shared_;
  const membership::Membership& members_;
  std::set<core::NodeId> upgraded_;
  core::Instant next_check_at_{};
};

}
