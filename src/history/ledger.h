#pragma once
// Tracks what is missing from this node's history, and therefore which cuts can be read. The ledger
// is persisted in the same batch as the records that it describes.

#include <cstdint>
#include <vector>

#include "core/stamp.h"
#include "ports/history.h"

namespace starling::history {

inline constexpr std::uint64_t hour_seconds = 3600;
inline constexpr std::uint64_t day_seconds = 86'400;

// The half-open range of cuts [first, end).
struct Cuts {
  core::Cut first;
  core::Cut end;

  bool contains(core::Cut cut) const { return first <= cut && cut < end; }
  bool has_multiple_of(std::uint64_t seconds) const {
    return (first.second + seconds - 1) / seconds * seconds < end.second;
  }
  bool touches(const Cuts& other) const { return first <= other.end && other.first <= end; }
  friend bool operator==(const Cuts&, const Cuts&) = default;
};

// Under load, only the multiples of `step_seconds` among these cuts were kept.
struct Period {
  Cuts cuts;
  std::uint64_t step_seconds;
};

// Cuts at which versions may be missing because the writer overwrote them before they were sent.
struct Gap {
  core::NodeId writer;  // Zero: any other member.
  Cuts cuts;
};

// This node was stopped or cut off, so it may have missed versions without seeing a gap.
struct Outage {
  Cuts cuts;
  core::NodeId partner;  // The only other member at that time. Zero: there were several.
};

// The first cut of each family that can be read.
using Reach = std::array<core::Cut, ports::families>;

struct Ledger {
  static constexpr core::Cut never{core::Hlc::ms_max / 1000};

  core::Cut begun = never;  // Earlier cuts lack rows. `never`: rows are being left out.
  core::Hlc void_up_to{};  // Rows that end up to here may name records that this node has given up.
  std::uint64_t excluded = 0;     // A bit for each database that leaves no rows.
  std::vector<Period> periods{};  // Oldest first, and so are gaps and outages.
  std::vector<Gap> gaps{};
  std::vector<Outage> outages{};
  // Times around a restart or the end of a link. Usually no write was missed, but one may have
  // been.
  std::vector<Outage> interruptions{};
  // From this cut on, nothing shows yet that every write of the other members has arrived.
  core::Cut unproven_from = never;
  std::vector<core::Cut> points{};  // The restore points of which this node has heard in time.
  // For each writer, the timestamp up to which its gaps are noted. Origin zero: all other writers.
  std::vector<core::Stamp> heard{};
  // One bit per previously excluded database, and the first cut that is readable in all of them.
  std::uint64_t readmitted = 0;
  core::Cut readmitted_at{};
  core::Hlc purged{};  // Deletes up to here may have been purged without a row.

  // These return whether the ledger has changed.
  bool add(const Period& period);
  bool add(const Gap& gap);

  Reach reach(const ports::Dropped& dropped, core::Cut now) const;
  // No earlier cut of this database can be read, whatever the reach.
  core::Cut first_cut_of(core::Space database) const {
    return (readmitted >> database & 1) != 0 ? readmitted_at : core::Cut{};
  }
  // The coarsest family that serves one of these cuts.
  ports::Family family_of(const Cuts& cuts) const;
  std::uint64_t step_at(core::Cut cut) const;
  // Whether the rows of this cut were written, and are still there. Gaps are not considered.
  bool has_rows_of(core::Cut cut, const Reach& reach) const;
  // A gap of one of these writers that contains the cut. No writers means all. Null: there is none.
  const Gap* gap_at(core::Cut cut, const std::vector<core::NodeId>& writers = {}) const;

  core::Bytes encode() const;
  // Malformed input yields a ledger that has not begun.
  static Ledger decode(core::BytesView bytes);
};

}
