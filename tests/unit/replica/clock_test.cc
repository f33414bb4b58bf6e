#include "replica/state/clock.h"

#include <doctest/doctest.h>

namespace starling::replica::clock_test {
namespace {

using namespace std::chrono_literals;

// The clock of a satellite that has taken over a lead of an hour from its upstream.
struct SharedLead {
  static constexpr std::int64_t noon_ms = 1'700'000'000'000;

  SharedLead() {
    pass(0s);
    clock.follow(noon_plus(1h));
    clock.on_upstream_time(noon_plus(1h), true);
  }
  static core::Hlc noon_plus(core::Duration time) { return core::hlc_of({noon_ms + time / 1ms}); }
  void pass(core::Duration time) {
    passed += time;
    clock.set_now({.instant = core::Instant{passed}, .wall = {noon_ms + passed / 1ms}});
  }

  Clock clock{Persisted{}};
  core::Duration passed{};
};

}

TEST_CASE_FIXTURE(SharedLead, "a delayed reply does not set a satellite apart from its upstream") {
  pass(40s);
  clock.on_upstream_time(noon_plus(1h + 1s), true);
  CHECK_FALSE(clock.members_time_if_apart());
  pass(40s);
  CHECK(clock.hlc() == noon_plus(1h + 20s));
}

TEST_CASE_FIXTURE(SharedLead, "a satellite also waits for an upstream that was off only briefly") {
  pass(4s);
  clock.on_upstream_link();
  for (int reply = 0; reply < 4000; ++reply) {
    clock.on_upstream_time(noon_plus(1h + reply * 250us), true);
    pass(1ms);
  }
  CHECK(clock.hlc() == noon_plus(1h + 1250ms));
  pass(4s);
  CHECK(std::abs(clock.hlc().signed_ms() - noon_plus(1h + 2s).signed_ms()) <= 2);
}

TEST_CASE_FIXTURE(SharedLead, "a satellite waits for its upstream only while that has a lead") {
  clock.on_upstream_link();
  clock.on_upstream_time(noon_plus(3s), true);
  pass(16s);
  clock.on_upstream_time(noon_plus(16s), false);
  pass(16s);
  CHECK(clock.hlc() == noon_plus(1h + 1s + 4s));
  CHECK(clock.members_time_if_apart() == noon_plus(32s).ms());
}

}
