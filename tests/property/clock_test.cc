// Properties of node time when wall clocks jump, members follow each other and processes are
// killed.

#include "replica/state/clock.h"

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <algorithm>
#include <array>
#include <vector>

namespace starling::core::clock_test {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t noon_ms = 1'700'000'000'000;

enum class Act { write, hear, tick, step, sync, crash };

// Uses the clock as its contract requires: a stamp leaves only after a sync, which also makes the
// lease of the same batch durable.
struct ClockUser {
  replica::Persisted disk;
  replica::Clock clock{disk};
  std::int64_t error_ms = 0;  // Of its wall clock.
  Hlc issued;                 // The newest stamp that has not been lost.
  Hlc left;                   // The newest stamp that has left this node.
};

}

TEST_CASE("no stamp is issued twice, and no node gets ahead of the fastest wall clock") {
  const auto law = [] {
    std::array<ClockUser, 3> users;
    Duration passed{};
    std::int64_t error_ms_max = 0;
    for (auto acts = *rc::gen::inRange(0, 500); acts > 0; --acts) {
      for (auto& one : users) {
        const auto before = one.clock.hlc();
        one.clock.set_now({Instant{passed}, {noon_ms + passed / 1ms + one.error_ms}});
        RC_ASSERT(one.clock.hlc() >= before);
        RC_ASSERT(one.clock.hlc().ms() <= hlc_of({noon_ms + passed / 1ms + error_ms_max}).ms());
      }
      auto& user = users[*rc::gen::element(0U, 1U, 2U)];
      switch (
          *rc::gen::element(Act::write, Act::hear, Act::tick, Act::step, Act::sync, Act::crash)) {
        case Act::write: {
          const auto stamp = user.clock.issue_above({}).value();
          user.clock.renew_lease();
          RC_ASSERT(stamp > user.issued);
          RC_ASSERT(stamp < user.clock.floor());
          RC_ASSERT(user.clock.floor() <= user.clock.lease());
          user.issued = stamp;
          break;
        }
        case Act::hear:
          for (const auto& other : users) user.clock.follow(other.clock.hlc());
          break;
        case Act::tick:
          passed += 1us * *rc::gen::inRange(0, 50'000);
          break;
        case Act::step:
          user.error_ms = *rc::gen::inRange(-2'000, 2'000);
          error_ms_max = std::max(error_ms_max, user.error_ms);
          break;
        case Act::sync:
          user.disk.clock_lease = user.clock.lease();
          user.disk.clock = user.clock.saved().encode();
          user.left = user.issued;
          break;
        case Act::crash:
          user.clock = replica::Clock{user.disk};
          user.issued = user.left;
          passed += 30ms;
          break;
      }
    }
  };
  CHECK(rc::check("stamps are unique, and time does not ratchet", law));
}

TEST_CASE("at any instant of its 48 bits the clock reads, issues and leases without overflow") {
  const auto extreme = [](std::int64_t ms, std::uint64_t lease, std::uint64_t floor) {
    replica::Persisted persisted;
    persisted.clock_lease = {lease};
    replica::Clock clock{persisted};
    clock.set_now({{}, {ms}});
    RC_ASSERT(clock.hlc() >= Hlc{lease});
    if (const auto stamp = clock.issue_above({floor})) RC_ASSERT(*stamp > Hlc{floor});
    clock.renew_lease();
    RC_ASSERT(clock.lease() >= clock.hlc());
  };
  CHECK(rc::check("extremes", extreme));
}

}
