#include "sim/votes.h"

#include <doctest/doctest.h>

#include "support/guards.h"

namespace starling::sim::votes_test {

TEST_CASE("votes keep their promises against a lying voter") {
  std::size_t decisions = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    const auto outcome = play_votes(seed);
    CHECK_MESSAGE(outcome.broken.empty(), "tools/dev sim --votes --seed ", seed);
    decisions += outcome.decisions;
  }
  CHECK(decisions >= 30);
}

TEST_CASE("votes break a promise without each of their rules") {
  using enum core::Guard;
  const std::pair<core::Guard, std::string> needs[] = {
      {voters_named, "an honest person has approved"},
      {persons_first, "an honest person has approved"},
      {one_vote_per_number, "one decision for each number"},
      {under_signed_lists, "all end with the same decision"},
      {ballot_durable, "one decision for each number"},
      {decision_durable, "no node goes back"}};
  for (const auto& need : needs) {
    core::left_out = need.first;
    bool is_broken = false;
    for (std::uint64_t seed = 1; seed <= 500 && !is_broken; ++seed)
      is_broken = play_votes(seed).broken.contains(need.second);
    core::left_out = none;
    CHECK_MESSAGE(is_broken, "guard ", static_cast<int>(need.first));
  }
}

}
