#pragma once
// Finds expired records about once a second so that they are counted as dead
// (replica/state/dead_records.h). It also schedules sweeps of their keys, which do the same for
// elements. It needs no timer, because a node runs at least one turn per second.

#include <cstdint>
#include <optional>

#include "ports/store.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/local_writer.h"
#include "replica/write/sweeper.h"

namespace starling::replica {

class ExpiryCounter {
 public:
  // `next_end_ms`: see Persisted.
  ExpiryCounter(Storage& storage, const Clock& clock, LocalWriter& writer, Sweeper& sweeper,
                std::uint64_t next_end_ms)
      : storage_{storage},
        clock_{clock},
        writer_{writer},
        sweeper_{sweeper},
        sweep_from_ms_{next_end_ms} {}

  // Starts a listing: see Storage::list.
  void end_turn();
  // True while expired records are being recounted after startup. This is capped at 10 s, because
  // sweeps can delay the recount.
  bool is_recounting() const;
  // It has yet to reach records that expired long ago.
  bool has_backlog() const { return has_backlog_; }

 private:
  void on_listed(const ports::PurgeListing& listing);

  Storage& storage_;
  const Clock& clock_;
  LocalWriter& writer_;
  Sweeper& sweeper_;
  std::uint64_t sweep_from_ms_;  // Earlier processes have swept the keys that ended before.
  bool is_recounting_ = storage_.records.dead().needs_listing({});
  std::optional<core::Instant> started_at_;
  bool has_backlog_ = false;
};

}
