#include "reconcile/common/estimate.h"

namespace starling::reconcile {

std::uint64_t estimate_differences(const merkle::SketchTallies& difference) {
  std::uint64_t half = 0;
  for (const auto modulo : difference) {
    const auto tally = static_cast<std::int8_t>(modulo);
    half += static_cast<std::uint64_t>(tally * tally);
  }
  return 2 * half;
}

}
