#include "node/horizon/horizon_watch.h"

#include <doctest/doctest.h>

#include "core/limits.h"

namespace starling::node::horizon_watch_test {
namespace {

using namespace std::chrono_literals;

constexpr core::Instant noon{std::chrono::hours{12}};
constexpr std::uint64_t newest = 1000;
constexpr std::uint64_t late = newest - core::limits::cuts_kept - 1;

// This node is 1. Members 2 and 3 have the given frontier and acknowledgement.
HorizonWatch::Observation observation(HorizonWatch::Member two, HorizonWatch::Member three) {
  return {.self = {1},
          .is_waited_for = true,
          .newest = {newest},
          .members = {{{1}, {newest}, {newest}}, two, three}};
}
HorizonWatch::Member member(std::uint64_t id, std::uint64_t frontier, std::uint64_t acknowledged) {
  return {{id}, {frontier}, {acknowledged}};
}

std::uint64_t holder_of(const HorizonWatch::Observation& observation) {
  HorizonWatch watch;
  watch.look(observation, noon);
  return watch.held() ? watch.held()->by.value : 0;
}

}

TEST_CASE("a member that lags by no more than the kept cuts does not hold the horizon back") {
  const auto edge = late + 1;
  CHECK(holder_of(observation(member(2, edge, edge), member(3, newest, newest))) == 0);
  CHECK(holder_of(observation(member(2, late, edge), member(3, newest, newest))) == 2);
  CHECK(holder_of(observation(member(2, edge, late), member(3, newest, newest))) == 2);
}

TEST_CASE("the watch names the member whose data is missing, not the members that also lack it") {
  // 3 is away. 2 has acknowledged even less, because it also lacks the data of 3.
  CHECK(holder_of(observation(member(2, newest, late - 5), member(3, late, late))) == 3);
  // This node holds the data of all members, but 3 lacks something.
  CHECK(holder_of(observation(member(2, newest, newest), member(3, newest, late))) == 3);
}

TEST_CASE("a frozen node holds the horizon back itself") {
  auto frozen = observation(member(2, late, late), member(3, late, late));
  frozen.is_frozen = true;
  CHECK(holder_of(frozen) == 1);
}

TEST_CASE("nothing is held back if nothing can be purged or the node is alone") {
  auto idle = observation(member(2, late, late), member(3, late, late));
  idle.is_waited_for = false;
  CHECK(holder_of(idle) == 0);
  auto alone = idle;
  alone.is_waited_for = true;
  alone.members.resize(1);
  alone.members[0].acknowledged = {0};
  CHECK(holder_of(alone) == 0);
}

TEST_CASE("the operator is told after ten minutes, and then once an hour") {
  const auto held = observation(member(2, late, late), member(3, newest, newest));
  HorizonWatch watch;
  watch.look(held, noon);
  watch.look(held, noon + 1min);  // This does not change `since`.
  CHECK(watch.held()->since == noon);
  CHECK(watch.held()->acknowledged == core::Cut{late});
  CHECK_FALSE(watch.take_due(noon + 10min - 1ns));
  CHECK(watch.take_due(noon + 10min));
  CHECK_FALSE(watch.take_due(noon + 10min + 1h - 1ns));
  CHECK(watch.take_due(noon + 10min + 1h));
}

TEST_CASE("when the horizon moves again the watch starts over") {
  const auto held = observation(member(2, late, late), member(3, newest, newest));
  HorizonWatch watch;
  watch.look(held, noon);
  CHECK(watch.take_due(noon + 10min));
  watch.look(observation(member(2, newest, newest), member(3, newest, newest)), noon + 11min);
  CHECK_FALSE(watch.held());
  CHECK_FALSE(watch.take_due(noon + 5h));
  watch.look(held, noon + 6h);
  CHECK(watch.held()->since == noon + 6h);
  CHECK(watch.take_due(noon + 6h + 10min));
}

}
