#include "reconcile/common/estimate.h"

#include <doctest/doctest.h>

#include <cmath>

#include "core/prng.h"

namespace starling::reconcile::estimate_test {
namespace {

// `stale` percent of the differences are two versions of a key, the others exist on one side only.
std::uint64_t estimate_of(std::size_t differences, std::size_t stale, std::uint64_t seed) {
  core::Prng prng{seed};
  merkle::Sketch sketch;
  for (std::size_t i = 0; i < differences; ++i) {
    const core::Hlc older{i * 100 < differences * stale ? prng.next() : 0};
    sketch.move(prng.next(), older, {prng.next()});
  }
  return estimate_differences(sketch.tallies);
}

struct Error {
  double mean;
  double root_mean_square;
};

// Relative errors over `sets` sets.
Error error_of(std::size_t differences, std::size_t stale, std::size_t sets) {
  double sum = 0;
  double squares = 0;
  for (std::size_t set = 0; set < sets; ++set) {
    const auto seed = (differences * 100 + stale) * 10'000 + set;
    const auto estimate = estimate_of(differences, stale, seed);
    const auto error = static_cast<double>(estimate) / static_cast<double>(differences) - 1;
    sum += error;
    squares += error * error;
  }
  const auto count = static_cast<double>(sets);
  return {sum / count, std::sqrt(squares / count)};
}

}

TEST_CASE("equal sets are estimated as equal") { CHECK(estimate_of(0, 0, 1) == 0); }

TEST_CASE("the estimate is unbiased and within its stated error for all kinds of differences") {
  struct Case {
    std::size_t differences;
    std::size_t sets;
    double error_max;
  };
  for (const std::size_t stale : {0, 50, 100}) {
    for (const auto& [differences, sets, error_max] :
         {Case{100, 2'000, 0.20}, {1'000, 1'000, 0.14}, {10'000, 300, 0.14}}) {
      CAPTURE(differences);
      CAPTURE(stale);
      const auto error = error_of(differences, stale, sets);
      const auto doubt = error_max * 4 / std::sqrt(static_cast<double>(sets));
      CHECK(std::abs(error.mean) < doubt);
      CHECK(error.root_mean_square < error_max + doubt / 2);
      CHECK(error.root_mean_square > 0.10);
    }
  }
}

TEST_CASE("differences that overflow the tallies are still estimated as many") {
  CHECK(estimate_of(3'000'000, 0, 1) > 500'000);
}

}
