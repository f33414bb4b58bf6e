#pragma once
// Decides how to merge a peer's record with the stored record for the same key (last writer wins).
// The function is pure; Merger::merge_record applies the decision.

#include <cstdint>
#include <functional>

#include "core/siblings.h"
#include "ports/store.h"
#include "stability/stability.h"

namespace starling::replica {

struct MergeFacts {
  const core::Record& incoming;
  const ports::ReadResult& stored;
  core::Writes siblings;  // The siblings of the stored record.
  const stability::Stability& stability;
  // Whether the horizon has taken such a record of this key out of the tree.
  std::function<bool(const core::RecordHead&)> has_passed;
  std::uint64_t now_ms;         // For TTLs.
  bool is_no_conflict = false;  // The loser is dead, or has no data that the winner lacks.
};

struct MergeDecision {
  bool wins = false;                // The incoming record replaces the stored one.
  bool journals_loser = false;      // The two are a conflict.
  bool keeps_loser = false;         // The loser stays as a sibling of the winner.
  bool needs_stored_value = false;  // The stored head is not enough to carry this out.

  friend bool operator==(const MergeDecision&, const MergeDecision&) = default;
};

MergeDecision decide_merge(const MergeFacts& facts);

// Whether a write under a conflict rule replaces this sibling by a mark that proves nothing here.
bool may_be_unseen(const stability::Stability& stability, const core::Record& winner,
                   const core::Stamp& sibling);

}
