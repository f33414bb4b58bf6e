#pragma once
// Tracks this node's runs. A run begins when the process starts, or when it resumes from a suspend
// or a memory snapshot. In each case, the store may be an old copy.
//
//   ──[ stamps of run 1 ]── gap ──[ stamps of run 2 ]── gap ──[ stamps of this run ]── unused ──▶
//
// Counters track each run separately (crdt/tally.h). The gaps are used to detect rollbacks: if a
// peer holds one of this node's stamps from within a gap, another copy of the store issued it.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "core/time.h"
#include "crdt/tally.h"

namespace starling::replica {

class Runs {
 public:
  // `seed` is random for each process. `lease` is the stored bound above all earlier stamps.
  // `saved` comes from take_unsaved(); it is ignored if it belongs to another node id.
  Runs(core::NodeId id, std::uint64_t seed, core::Hlc lease, core::BytesView saved);

  // Call before each event. Returns whether this is the first one, or the first after a resume.
  // A long stall or a step of the wall clock also counts as a resume, which is harmless.
  bool is_interrupted_at(core::Now now);
  // Begins a run. Requires that all later stamps lie at or above `timestamp`.
  void begin(core::Hlc timestamp);
  const crdt::RunId& current() const { return current_; }
  // A random number for this timestamp. A generator would repeat itself after a memory snapshot.
  std::uint64_t random_at(core::Hlc timestamp) const;

  // Call it for each stamp that this node issues.
  void on_issued(core::Hlc stamp) {
    if (is_gap_open()) gaps_.back().end = stamp;
    unused_from_ = {stamp.value + 1};
  }
  // False if this store has certainly never issued the stamp.
  bool may_have_issued(core::Hlc stamp) const;
  // The gaps, once for each run. Store them with the next lease, which would hide the newest gap.
  std::optional<core::Bytes> take_unsaved();

 private:
  struct Gap {
    core::Hlc begin;
    core::Hlc end;  // Exclusive.
  };

  // No stamp was issued after the newest gap.
  bool is_gap_open() const { return !gaps_.empty() && gaps_.back().end == unused_from_; }

  core::NodeId id_;
  std::uint64_t seed_;
  std::optional<core::Now> last_event_;
  crdt::RunId current_;
  std::vector<Gap> gaps_;  // Oldest first; at most limits::run_gaps_max.
  core::Hlc unused_from_;
  bool is_saved_ = true;
};

}
