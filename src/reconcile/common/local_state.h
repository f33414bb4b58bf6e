#pragma once
// The conditions under which this node's roots can currently be compared. Both sides of a repair
// must have the same roster and horizon.

#include <cstdint>

#include "core/stamp.h"
#include "stability/repair_terms.h"

namespace starling::reconcile {

struct LocalState {
  bool is_ready = false;   // The index is filled and its stamps are below its cut: roots are valid.
  bool is_frozen = false;  // This node neither opens nor answers repairs.
  bool has_free_space = true;  // If not, the disk is low on space, and `space_for_backlog` applies.
  core::Hlc horizon{};
  std::uint64_t roster_hash = 0;
  bool is_current = false;  // Holds all records at or below the horizon (stability/rules.h).
  bool is_large = false;    // The cluster has ten members or more.
  // The bytes of new records that still fit. See Reconcile::set_space_for_backlog.
  std::uint64_t space_for_backlog = 0;
  // Counts the purges that have begun later than their horizon. They end all repairs, as a new
  // horizon does: a deleted value may still be on its way.
  std::uint64_t late_purges = 0;
  // This node is behind, and needs a purge to make space. Its repairs therefore fetch even what it
  // cannot store, to find every record that one of its tombstones ends.
  bool must_compare_all = false;
  // This node holds expired elements whose TTL the members may have changed. Until it knows, it
  // sends a current peer nothing: see "Hosts that return" in stability/README.md.
  bool must_fetch_first = false;
  const stability::MembershipHistory* history = nullptr;  // See RepairTerms.
  bool are_all_upgraded = false;

  stability::RepairTerms terms_with(bool is_peer_current) const {
    return {.horizon = horizon,
            .are_we_current = is_current,
            .is_peer_current = is_peer_current,
            .history = history,
            .are_all_upgraded = are_all_upgraded};
  }
  friend bool operator==(const LocalState&, const LocalState&) = default;
};

}
