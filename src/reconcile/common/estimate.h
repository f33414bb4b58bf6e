#pragma once
// Estimates how many records differ between two sets, using their sketch tallies (merkle/sketch.h).

#include <cstdint>

#include "merkle/sketch.h"

namespace starling::reconcile {

// Takes merkle::difference_of(theirs, ours). The estimate is unbiased. The root mean square of its
// relative error is below 20 % from a hundred differences on, and below 13 % from a thousand on.
// Millions of differences are all estimated at about 1,400,000.
std::uint64_t estimate_differences(const merkle::SketchTallies& difference);

}
