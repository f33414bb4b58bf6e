#include "replica/write/runs.h"

#include <doctest/doctest.h>

#include "replica/limits.h"
#include "support/bare_replica.h"

namespace starling::replica::runs_test {

using namespace std::chrono_literals;

TEST_CASE("a jump of either clock counts as a resume, and a late timer does not") {
  Runs runs{{1}, 0, {}, {}};
  auto now = starling::testing::noon_now;
  CHECK(runs.is_interrupted_at(now));
  now = starling::testing::after(now, 2s);
  CHECK_FALSE(runs.is_interrupted_at(now));
  SUBCASE("the time since boot") { now.instant += 2001ms; }
  SUBCASE("the wall clock") { now.wall.ms += 2001; }
  SUBCASE("the wall clock, backwards") { now.wall.ms -= 2001; }
  CHECK(runs.is_interrupted_at(now));
  CHECK_FALSE(runs.is_interrupted_at(now));
}

TEST_CASE("a store remembers the gaps between its last thousand runs, under one id") {
  Runs runs{{1}, 0, {}, {}};
  for (std::uint64_t run = 1; run <= limits::run_gaps_max + 1; ++run) {
    runs.begin({100 * run});
    runs.on_issued({100 * run + 10});
    runs.on_issued({100 * run + 20});
  }
  const auto saved = runs.take_unsaved().value();
  CHECK_FALSE(runs.take_unsaved().has_value());

  const core::Hlc lease{1'000'000};
  const Runs restarted{{1}, 0, lease, saved};
  for (const auto stamp : {50U, 110U, 120U, 210U}) CHECK(restarted.may_have_issued({stamp}));
  for (const auto stamp : {121U, 209U, 1'000'000U}) CHECK_FALSE(restarted.may_have_issued({stamp}));
  CHECK(Runs{{2}, 0, lease, saved}.may_have_issued({121}));
}

}
