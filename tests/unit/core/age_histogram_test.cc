#include "core/age_histogram.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "core/prng.h"

namespace starling::core::age_histogram_test {
namespace {

TEST_CASE("a histogram stays small and close to the truth, and gives back all that it took") {
  constexpr std::uint64_t now = Hlc::ms_max / 1000;
  Prng random{1};
  AgeHistogram histogram;
  std::vector<Cut> cuts;
  for (int i = 0; i < 5000; ++i) {
    histogram.add(cuts.emplace_back(now - random.below(now >> random.below(37))), 3);
    REQUIRE(histogram.buckets().size() <= AgeHistogram::buckets_max);
  }
  CHECK(histogram.total() == 3 * cuts.size());
  for (const auto cut : cuts) {
    const auto bucket =
        std::ranges::lower_bound(histogram.buckets(), cut, {}, &AgeHistogram::Bucket::last);
    REQUIRE(bucket != histogram.buckets().end());
    REQUIRE(bucket->last.second - cut.second <= (now - cut.second) / 8);
    histogram.remove(cut, 3);
  }
  CHECK(histogram.total() == 0);
  CHECK(histogram.buckets().empty());
}

TEST_CASE("a removal takes nothing from other buckets") {
  AgeHistogram histogram;
  histogram.add({5}, 10);
  histogram.add({7}, 10);
  histogram.remove({5}, 15);
  histogram.remove({6}, 15);
  CHECK(histogram.total() == 10);
}

}
}
