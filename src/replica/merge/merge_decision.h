#pragma once
// Decides how to merge a peer's record with the stored record for the same key (last writer wins).
// The function is pure; Merger::merge_record applies the decision.

#include <cstddef>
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

// A signed document has a format byte, a public key and a signature before its text.
inline constexpr std::size_t signed_document_header_bytes = 1 + 1952 + 3309;

// Whether this is the key of a specification or a conflict rule (policy/documents.h).
bool is_signed_document(core::BytesView key);
// Every member that sees a vote pass writes the result, with its own signature or its own selection
// of votes. Such copies are not a conflict. False for a signed document whose value was not read.
bool are_copies_of_document(core::BytesView key, core::BytesView one, core::BytesView other);

// Whether a write under a conflict rule replaces this sibling by a mark that proves nothing here.
bool may_be_unseen(const stability::Stability& stability, const core::Record& winner,
                   const core::Stamp& sibling);

}
