#pragma once
// Makes some ranges of a satellite's keys equal to the upstream's, one chunk of differences at a
// time. It compares three ranges of the tree in turn. The base records come first, because one
// tombstone among them can end a million elements.
//
// The upstream keeps no state. A comparison that loses its link starts again, and the tree skips
// what has already arrived.

#include <deque>
#include <optional>
#include <vector>

#include "core/range.h"
#include "diff/delta_stream.h"
#include "satellite/download.h"
#include "satellite/intake.h"

namespace starling::satellite {

class Comparison {
 public:
  // `keys` are ranges of base records within the scope, in order. With `held`, this compares only
  // their siblings and elements, for an Intake. The other arguments must outlive this object.
  Comparison(Download& download, const std::vector<core::Range>& keys, HeldKeys* held = nullptr);

  // Takes the next step, if one is due. Returns true once the store has all changes. Requires that
  // the diff::Host is ready.
  bool advance();

 private:
  Download& download_;
  HeldKeys* const held_;
  std::deque<std::vector<core::Range>> spaces_;  // Not begun yet.
  std::optional<diff::DeltaStream> deltas_;
  std::optional<Intake> intake_;
};

}
