#include "reconcile/initiator/repair_scheduler.h"

#include <doctest/doctest.h>

#include "unit/reconcile/fixture.h"

namespace starling::reconcile::repair_scheduler_test {
namespace {

using namespace std::chrono_literals;
using testing::noon;

constexpr core::NodeId peer{9};

RepairScheduler::Candidate heard(std::uint64_t cut, std::uint64_t count = 1) {
  return {peer, {cut}, {.count = count, .digest = {}}};
}

TEST_CASE("a different root makes a session due once, after a delay") {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    RepairScheduler scheduler{core::Prng{seed}};
    CHECK_FALSE(scheduler.next_deadline().has_value());
    scheduler.on_root_heard(heard(5), noon);
    const auto due = scheduler.next_deadline();
    REQUIRE(due.has_value());
    CHECK(*due >= noon + 250ms);
    CHECK(*due < noon + 1s);
    CHECK(scheduler.take_due(*due - 1ns).empty());
    CHECK(scheduler.take_due(*due).size() == 1);
    CHECK(scheduler.take_due(*due).empty());
  }
}

TEST_CASE("a newer root replaces an older one without further delay") {
  RepairScheduler scheduler{core::Prng{1}};
  scheduler.on_root_heard(heard(5, 1), noon);
  const auto due = scheduler.next_deadline();
  scheduler.on_root_heard(heard(6, 2), noon + 100ms);
  scheduler.on_root_heard(heard(4, 3), noon + 100ms);
  CHECK(scheduler.next_deadline() == due);
  const auto candidates = scheduler.take_due(*due);
  REQUIRE(candidates.size() == 1);
  CHECK(candidates[0].cut == core::Cut{6});
  CHECK(candidates[0].root.count == 2);
}

TEST_CASE("roots at or below the cut of a finished session lead to no session") {
  RepairScheduler scheduler{core::Prng{1}};
  scheduler.on_root_heard(heard(5), noon);
  scheduler.on_done(peer, {7});
  CHECK_FALSE(scheduler.next_deadline().has_value());
  scheduler.on_root_heard(heard(7), noon);
  CHECK_FALSE(scheduler.next_deadline().has_value());
  scheduler.on_root_heard(heard(8), noon);
  CHECK(scheduler.next_deadline().has_value());
}

TEST_CASE("after a failure the peer is left alone, longer each time but at most 15 s") {
  RepairScheduler scheduler{core::Prng{1}};
  core::Duration longest{};
  for (int i = 0; i < 30; ++i) {
    scheduler.on_failed(peer, false, noon);
    scheduler.on_root_heard(heard(5), noon + 999ms);
    CHECK_FALSE(scheduler.next_deadline().has_value());
    auto quiet = 1s + 0ms;
    for (; !scheduler.next_deadline(); quiet += 100ms)
      scheduler.on_root_heard(heard(5), noon + quiet);
    longest = std::max<core::Duration>(longest, quiet);
    (void)scheduler.take_due(noon + 1h);
  }
  CHECK(longest > 5s);
  CHECK(longest < 15s + 200ms);
}

TEST_CASE("a peer that refuses is tried again within two seconds, however often it refuses") {
  RepairScheduler scheduler{core::Prng{1}};
  for (int i = 0; i < 10; ++i) {
    scheduler.on_refused(peer, noon);
    scheduler.on_root_heard(heard(5), noon + 999ms);
    CHECK_FALSE(scheduler.next_deadline().has_value());
  }
  scheduler.on_root_heard(heard(5), noon + 2s);
  CHECK(scheduler.next_deadline().has_value());
}

TEST_CASE("a packet ends the waiting time of an unreachable peer, but not after other failures") {
  RepairScheduler scheduler{core::Prng{1}};
  scheduler.on_failed(peer, true, noon);
  scheduler.on_heard(peer);
  scheduler.on_root_heard(heard(5), noon);
  CHECK(scheduler.next_deadline().has_value());
  scheduler.on_failed(peer, false, noon);
  scheduler.on_heard(peer);
  scheduler.on_root_heard(heard(5), noon);
  CHECK_FALSE(scheduler.next_deadline().has_value());
}

}
}
