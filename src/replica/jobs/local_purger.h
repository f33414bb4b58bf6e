#pragma once
// Removes the dead records of a satellite's own keys a minute after their death. No other node has
// these records, so no horizon is needed. That of the upstream stands still during an outage.
//
//   new bound ─▶ sweeping: the keys whose TTLs it has passed ─▶ removing ─▶ idle
//
// Both phases walk the purge index, and skip the mirrored records in it. No position is persisted,
// so the first walk of a process starts at the beginning.

#include <cstdint>
#include <optional>

#include "core/purge_point.h"
#include "core/time.h"
#include "ports/store.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/sweeper.h"

namespace starling::replica {

class LocalPurger {
 public:
  // The references must outlive this object.
  LocalPurger(Storage& storage, const Clock& clock, Sweeper& sweeper)
      : storage_{storage}, clock_{clock}, sweeper_{sweeper} {}

  // Starts a listing: see Storage::list. Does nothing on a member.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

 private:
  enum class Phase : std::uint8_t { idle, sweeping, removing };

  void begin_step();
  bool must_wait() const;
  void on_listed(ports::PurgeListing listing);
  void sweep(const ports::PurgeListing& listing);
  // Returns whether it has removed all own records of the listing.
  bool remove(const ports::PurgeListing& listing, const merkle::Watch::Changes& touched);

  Storage& storage_;
  const Clock& clock_;
  Sweeper& sweeper_;
  Phase phase_ = Phase::idle;
  core::PurgePoint removed_;  // No own record up to here is left.
  core::PurgePoint after_;    // The position of the present phase.
  bool has_left_some_ = false;
  core::Instant next_step_at_{};
};

}
