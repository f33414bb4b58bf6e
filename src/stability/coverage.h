#pragma once
// Proves that two nodes *cover* each other at a cut without requiring equal roots: each durably
// holds every record the other held at that cut, or a successor. Under a steady write load the
// roots may never match, because a repair transfers only the newest version of each key. See
// "Coverage" in README.md.

#include <optional>
#include <utility>
#include <vector>

#include "core/guards.h"
#include "core/stamp.h"

namespace starling::stability {

// A repair that has compared all keys under one horizon and roster, and has moved the newest
// version of each that differed. Neither side has refused a record, and both have synced.
struct FinishedRepair {
  core::Cut cut;                    // The first cut. Some keys may be compared at later ones.
  core::Cut ended;                  // Contains all that either side held at its end.
  std::vector<core::Cut> frontier;  // The peer's Stability::frontier_at(cut) at the start.
  // Since that cut, a side has removed an element or a sibling, or a merge made a sibling.
  // These deletes and siblings are in the cut `ended`, but may be on one side only.
  bool is_partial = false;
};

// The finished repairs with one peer.
class Coverage {
 public:
  // Returns the repair whose cut is covered now, if any: this one, or an earlier one that was
  // partial.
  std::optional<FinishedRepair> on_finished(FinishedRepair repair) {
    if (core::meets(core::Guard::cover_after_removal, !repair.is_partial)) {
      partial_.reset();
      return repair;
    }
    if (partial_ && repair.cut < partial_->ended) return std::nullopt;
    if (partial_) partial_->ended = repair.ended;
    return std::exchange(partial_, std::move(repair));
  }

 private:
  std::optional<FinishedRepair> partial_;
};

}
