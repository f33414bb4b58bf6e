#pragma once
// What a satellite stores beside its records, in ports::Meta::satellite. It changes in the same
// batches as the records that it describes.

#include <memory>
#include <set>

#include "core/bytes.h"
#include "core/stamp.h"
#include "satellite/scope.h"

namespace starling::satellite {

struct SavedState {
  std::shared_ptr<const Scope> scope{};  // Null until the first link.
  // These two hold encoded prefixes: see core::begin_of_user_keys.
  std::set<core::Bytes> loaded{};   // Parts of the scope whose first download has ended.
  std::set<core::Bytes> erasing{};  // They have left the scope, and may still have records.
  Databases own_databases{};        // Those that were ever local. Their keys are never erased.
  // The highest values that any upstream has reported: see Watermarks.
  core::Hlc horizon{};
  core::Hlc latest_join{};
  core::Hlc in_sync_at{};     // Zero: never.
  core::Hlc taken_back_at{};  // See MirrorStatus::taken_back_ago. Zero: never.
  // It may hold old records of a joiner that only some of the members know.
  bool has_open_join = false;

  core::Bytes encode() const;
  // Empty or invalid bytes give a satellite that has never had a link. It keeps its records.
  static SavedState decode(core::BytesView bytes);
};

}
