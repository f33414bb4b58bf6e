#pragma once
// Replaces expired values by stubs (crdt/stub.h), the oldest first, while dead data exceeds its
// budget or the disk is low on space. Two cursors walk the purge index:
//
//   ── stubs ──│── only elements are whole ──│── all values are whole ──│
//          elements                       strings                      now
//
// A record with an expiry of its own is replaced here. At a TTL record, the job has the key swept
// (KeySweep::stub_some). No cursor is persisted: walking over stubs reads only the purge index and
// key metadata. The job needs no timer, because a node runs at least one turn per second.
//
// While the disk has ample space, the stubs of elements yield to a heavy load of writes, and catch
// up afterwards. Otherwise the writes wait for them: see write/sweeper.h.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/purge_point.h"
#include "core/time.h"
#include "ports/store.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/sweeper.h"
#include "replica/write/transaction.h"
#include "replica/write/working_set.h"

namespace starling::replica {

class StubJob {
 public:
  StubJob(Storage& storage, Clock& clock, Transaction& transaction, Sweeper& sweeper)
      : storage_{storage}, clock_{clock}, transaction_{transaction}, sweeper_{sweeper} {}

  // Starts a listing: see Storage::list.
  void end_turn();
  // A write of a client or peer has been stored.
  void on_write();
  // More elements are due to become stubs than one part could handle, and they cannot wait.
  bool has_backlog() const { return !elements_.has_caught_up && is_needed() && !has_ample_space(); }

 private:
  struct Cursor {
    core::PurgePoint after{};
    std::optional<core::Hlc> next{};    // No work after the cursor is older. None: there is none.
    std::optional<core::Hlc> missed{};  // The oldest value that has arrived behind the cursor.
    bool has_caught_up = true;
    core::Instant next_rewind{};

    void note_value(std::optional<core::Hlc> expired);
    // Goes back to the values that it has missed, if that is due.
    void rewind(core::Instant now);
    bool has_work(core::Hlc up_to) const { return next && *next <= up_to; }
  };

  void collect_candidates();
  bool is_needed() const;
  bool has_ample_space() const;
  bool must_wait() const;
  bool must_yield() const;
  std::uint64_t present_ms() const;
  core::Hlc string_bound() const;
  core::Hlc element_bound() const;
  void list(Cursor& cursor, core::Hlc up_to);
  void on_listed(Cursor& cursor, core::Hlc up_to, const ports::PurgeListing& listing);
  void stub_string(const core::Bytes& key, std::uint64_t expired_by_ms);
  // Ends the part, once it has read all that it needs.
  void stub_elements(std::vector<core::Bytes> keys, std::uint64_t expired_by_ms,
                     WorkingSet working_set);
  void sweep_if_needed(const core::Bytes& metadata_key, std::uint64_t expired_by_ms);

  Storage& storage_;
  Clock& clock_;
  Transaction& transaction_;
  Sweeper& sweeper_;
  Cursor strings_;
  Cursor elements_;
  DeadRecords::StubCandidates unwritten_;  // The store may not have these yet.
  bool is_busy_ = false;                   // A part is being listed or read.
  core::Instant yields_until_{};
};

}
