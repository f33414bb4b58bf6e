#pragma once
// The last step of a comparison: compares our records with a peer's as of one cut, key by key.

#include <cstdint>
#include <vector>

#include "core/range.h"
#include "reconcile/common/effects.h"
#include "reconcile/common/messages.h"
#include "reconcile/common/pairing.h"

namespace starling::reconcile {

// Returns every key of `range` for which `ours` and the records of `theirs` differ. Both inputs are
// in key order.
std::vector<Found> compare_records(std::uint64_t compare, const core::Range& range,
                                   std::vector<OurRecord> ours, const PullReply& theirs);

}
