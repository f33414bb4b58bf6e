#pragma once
// Finds the records that have expired, about once a second, so that they count as dead
// (replica/state/dead_records.h). It has their keys swept, which does the same for their elements.
// It needs no deadline, because a node has a turn in each second.

#include <cstdint>
#include <optional>

#include "ports/store.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/sweeper.h"

namespace starling::replica {

class ExpiryCounter {
 public:
  // `next_end_ms`: see Persisted.
  ExpiryCounter(Storage& storage, const Clock& clock, Sweeper& sweeper, std::uint64_t next_end_ms)
      : storage_{storage}, clock_{clock}, sweeper_{sweeper}, sweep_from_ms_{next_end_ms} {}

  // Starts a listing: see Storage::list.
  void end_turn();
  // A start counts all expired records again. True until that is done, but for 10 s at most: sweeps
  // can hold it up.
  bool is_recounting() const;

 private:
  void on_listed(const ports::PurgeListing& listing);

  Storage& storage_;
  const Clock& clock_;
  Sweeper& sweeper_;
  std::uint64_t sweep_from_ms_;  // Earlier processes have swept the keys that ended before.
  bool is_recounting_ = storage_.records.dead().needs_listing({});
  std::optional<core::Instant> started_at_;
};

}
