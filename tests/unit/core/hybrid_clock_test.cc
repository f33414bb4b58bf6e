#include "core/hybrid_clock.h"

#include <doctest/doctest.h>

namespace starling::core::hybrid_clock_test {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t noon_ms = 1'700'000'000'000;

// Both clocks at `passed` after noon, with a wall clock that is ahead by `error`.
Now at(Duration passed, Duration error = {}) {
  return {Instant{passed}, {noon_ms + (passed + error) / 1ms}};
}

Hlc noon_plus(Duration passed) { return hlc_of(at(passed).wall); }

}

TEST_CASE("node time follows the wall clock forward, and reports a jump but not a suspend") {
  HybridClock clock{{}};
  clock.advance(at(0s));
  CHECK(clock.advance(at(48h)) == 0);
  CHECK(clock.reading() == noon_plus(48h));
  CHECK(clock.advance(at(49h, 20s)) == 20'000);
  CHECK(clock.reading() == noon_plus(49h + 20s));
}

TEST_CASE(
    "after a step back of 20 s, node time keeps running and loses its lead within six hours") {
  HybridClock clock{{}};
  clock.advance(at(0s, 20s));
  for (auto passed = 0us; passed <= 1s; passed += 100us) clock.advance(at(passed));
  CHECK(clock.reading() == noon_plus(20s + 999ms));
  clock.advance(at(5h));
  CHECK(clock.reading() == noon_plus(5h + 2s));
  clock.advance(at(6h));
  CHECK(clock.reading() == noon_plus(6h));
}

TEST_CASE("with a date before 1970, node time runs on from exactly where it resumed") {
  HybridClock clock{noon_plus(0s)};
  clock.advance({Instant{7s}, {-5}});
  CHECK(clock.reading() == noon_plus(0s));
  CHECK(clock.issue() > noon_plus(0s));
  clock.advance({Instant{17s}, {9'995}});
  CHECK(clock.reading() == noon_plus(9'990ms));
}

TEST_CASE("a peer's reading moves node time, and a stamp does not") {
  HybridClock clock{{}};
  clock.advance(at(0s));
  const Hlc stamp{noon_plus(1ms).value + 7};
  CHECK_FALSE(clock.observe(stamp));
  CHECK_FALSE(clock.issue(stamp));
  CHECK(clock.reading() == noon_plus(0s));
  clock.follow(noon_plus(1ms), Instant{});
  CHECK(clock.observe(stamp));
  CHECK(clock.issue() == Hlc{stamp.value + 1});
}

TEST_CASE("the last reading is not followed by the first") {
  HybridClock clock{{~std::uint64_t{0}}};
  clock.advance(at(0s));
  CHECK_FALSE(clock.issue());
}

}
