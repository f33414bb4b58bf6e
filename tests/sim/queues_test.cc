#include "sim/queues.h"

#include <doctest/doctest.h>

#include "support/guards.h"

namespace starling::sim::queues_test {

TEST_CASE("lists and streams keep their promises") {
  std::size_t waits = 0;
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    const auto outcome = play_queues(seed);
    CHECK_MESSAGE(outcome.broken.empty(), "tools/dev sim --queues --seed ", seed);
    waits += outcome.waits_seen;
  }
  CHECK(waits > 0);
}

TEST_CASE("streams break a promise without each of their rules" * doctest::test_suite("mutants")) {
  using enum core::Guard;
  const std::pair<core::Guard, std::string> needs[] = {
      {id_on_arrival, "no entry is skipped"},
      {count_keeps_ids, "no entry is read twice"},
      {entry_waits, "entries come in their writer's order"},
      {frontier_ends_wait, "no entry waits for ever"},
      {trim_leaves_floor, "a trim takes only what was shown"}};
  for (const auto& need : needs) {
    if (!core::can_leave_out(need.first)) continue;
    core::left_out = need.first;
    bool is_broken = false;
    for (std::uint64_t seed = 1; seed <= 50 && !is_broken; ++seed)
      is_broken = play_queues(seed).broken.contains(need.second);
    core::left_out = none;
    CHECK_MESSAGE(is_broken, need.second);
  }
}

}
