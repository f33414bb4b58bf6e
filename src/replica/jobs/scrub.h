#pragma once
// Reads the whole store leaf by leaf, checking each value against its hash and each Merkle leaf
// against its records. The scrub runs slowly in the background once per period, and on demand for a
// range that an operator specifies (`starling node verify`). An incorrect leaf is recounted, and an
// unreadable record is treated as missing from then on.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "core/range.h"
#include "core/time.h"
#include "merkle/summary.h"
#include "ports/store.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"

namespace starling::replica {

// The result of a check. Leaves are always checked whole, even if the range ends within one.
struct Verified {
  std::uint64_t leaves = 0;
  std::uint64_t leaves_wrong = 0;
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;    // Total size of the values.
  std::uint64_t corrupt = 0;  // Unreadable records; they count as missing from now on.
  std::uint64_t counts = 0;   // Keys whose elements were counted.
  std::uint64_t counts_wrong = 0;
  core::Range rest{};  // Still to be checked; empty at the end of the range.
};

class Scrub {
 public:
  Scrub(Storage& storage, Clock& clock) : storage_{storage}, clock_{clock} {}

  using OnVerified = std::move_only_function<void(Verified)>;
  // Immediately checks a bounded part of `range` for an operator. If `repairs` is set, incorrect
  // leaves are recounted. Returns false and does nothing if such a check is already running. For
  // key metadata ranges, see metadata_check.h.
  bool verify(core::Range range, bool repairs, OnVerified done);
  // Ends the operator's check; its `done` does not run.
  void cancel();
  // When the background check has last reached the end of the store; none: not since the start.
  std::optional<core::Instant> completed_at() const { return completed_at_; }
  // Starts a listing: see Storage::list.
  void end_turn();

 private:
  // The leaf that is being checked.
  struct Job {
    core::Range leaf;
    merkle::Summary expected;       // The tree's summary when the check began.
    core::Bytes next = leaf.begin;  // The next part to read begins here.
    merkle::Summary found{};
    bool is_asked = false;         // A part of the leaf is being listed.
    bool is_for_operator = false;  // For the operator's check.
    Verified result{.leaves = 1};
  };
  // The operator's check.
  struct Verification {
    core::Range range;  // Still to be checked.
    bool repairs;
    OnVerified done;
    Verified result;
    std::shared_ptr<void> metadata_check{};
  };

  void begin(core::BytesView key, bool is_for_operator);
  // Whether the next leaf is due. If so, that one counts as begun.
  bool take_due();
  void read_on();
  void begin_metadata_check();
  void on_listed(const ports::Listing& listing);
  bool is_wrong(const Job& job) const;
  void mend(const Job& job);
  void report(const Job& job);

  Storage& storage_;
  Clock& clock_;
  std::optional<Job> job_;
  std::optional<Verification> verification_;
  core::Bytes next_{core::keys_begin};  // The background check continues at this key's leaf.
  std::optional<core::Instant> completed_at_;
  core::Instant looked_at_;
  // Time passed multiplied by the number of leaves. One leaf is due for each period in it, so that
  // all leaves are checked once per period.
  core::Duration owed_{};
};

}
