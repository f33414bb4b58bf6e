#pragma once
// Removes tombstones and expired records that the horizon has passed. They are first removed from
// the Merkle tree in several parts, during which no root is sent. They are then deleted from the
// store at a limited rate, but only up to this node's completeness.
//
//   new horizon ─▶ preparing ─▶ passing part by part ─▶ stepped ─▶ purging pass by pass ─▶ idle
//                  └────────── is_stepping ─────────┘
//
// The store lists the candidates (ListPurgeable). A record that changed after the listing is a
// different version and is kept. The horizon itself is set by node/horizon/horizon_tracker.h.

#include <cstdint>
#include <optional>

#include "core/stamp.h"
#include "core/time.h"
#include "ports/store.h"
#include "replica/jobs/expiry_watch.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/sweeper.h"

namespace starling::replica {

class Purger {
 public:
  // Must be constructed before the index is loaded, because loading leaves out the records that the
  // persisted horizon has passed.
  Purger(Storage& storage, Clock& clock, Sweeper& sweeper, const ExpiryWatch& expiry_watch);

  // The store may purge up to `purge_bound`, which is min(horizon, completeness) and may fall. The
  // caller has persisted both.
  void set_purge_bound(core::Hlc purge_bound);
  // The tree is between two horizons: no root may be sent or compared.
  bool is_stepping() const { return stepped_ < horizon(); }
  // Whether a step to `horizon` would remove a record from the tree. Gives a false positive if the
  // oldest purgeable record has been overwritten; the next step corrects that.
  bool has_purgeable_at(core::Hlc horizon) const;

  // Starts a listing: see Storage::list.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

 private:
  core::Hlc horizon() const;
  bool must_wait() const;
  void ask_for_step();
  void on_step_listed(core::Hlc up_to, ports::PurgeListing listing);
  // A record below the bound may have arrived since the store was purged.
  void look_for_late_ones();
  // Begins the next pass when its time has come.
  void renew_quota();
  void ask_for_purge();
  void on_purge_listed(core::PurgePoint after, core::Hlc up_to, ports::PurgeListing listing);

  Storage& storage_;
  Clock& clock_;
  Sweeper& sweeper_;
  const ExpiryWatch& expiry_watch_;
  core::Hlc stepped_;  // The horizon of the tree.
  core::Hlc purge_bound_;
  core::PurgePoint purge_after_;  // The store is purged up to here.
  bool is_purged_ = true;
  std::uint64_t passed_left_ = 0;  // Passed records in the store when it was purged, or fewer.
  bool has_left_some_ = false;     // Records were skipped, so the store is walked once more.
  std::uint64_t quota_ = 0;        // Records that may still be purged in this pass.
  core::Instant next_pass_{};
};

}
