#include "core/hybrid_clock.h"

#include <doctest/doctest.h>

namespace starling::core::hybrid_clock_test {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t noon_ms = 1'700'000'000'000;

Hlc noon_plus(Duration passed) { return hlc_of({noon_ms + passed / 1ms}); }

}

TEST_CASE("node time follows the date forward, and waits for it at a quarter of its speed") {
  HybridClock clock{{}};
  clock.advance(noon_plus(1h), Instant{});
  CHECK(clock.timestamp() == noon_plus(1h));
  for (auto passed = 0us; passed <= 1s; passed += 100us)
    clock.advance(noon_plus(passed), Instant{passed});
  CHECK(clock.timestamp() == noon_plus(1h + 250ms));
  clock.advance(noon_plus(76min), Instant{76min});
  CHECK(clock.timestamp() == noon_plus(79min));
  clock.advance(noon_plus(81min), Instant{81min});
  CHECK(clock.timestamp() == noon_plus(81min));
}

TEST_CASE("node time lets a peer with a smaller lead catch up, and then keeps in step with it") {
  HybridClock clock{{}};
  clock.advance(noon_plus(1h + 30s), Instant{});
  clock.wait_for(noon_plus(1h), Instant{});
  clock.advance(noon_plus(80s), Instant{80s});
  CHECK(clock.timestamp() == noon_plus(1h + 35s));
  clock.advance(noon_plus(200s), Instant{200s});
  CHECK(clock.timestamp() == noon_plus(1h + 50s));
}

TEST_CASE("a peer's reading moves node time, and a stamp does not") {
  HybridClock clock{{}};
  clock.advance(noon_plus(0s), Instant{});
  const Hlc stamp{noon_plus(1ms).value + 7};
  CHECK_FALSE(clock.observe(stamp));
  CHECK_FALSE(clock.issue(stamp));
  CHECK(clock.timestamp() == noon_plus(0s));
  clock.follow(noon_plus(1ms), Instant{});
  CHECK(clock.observe(stamp));
  CHECK(clock.issue() == Hlc{stamp.value + 1});
}

TEST_CASE("the last reading is not followed by the first") {
  HybridClock clock{{~std::uint64_t{0}}};
  clock.advance(noon_plus(0s), Instant{});
  CHECK_FALSE(clock.issue());
}

}
