// The rules are tested in tests/unit/membership/removal_policy_test.cc. These tests show that a
// node gathers their facts and acts on the result.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>

#include "fake_trio.h"

namespace starling::node::roll_calls_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;
namespace condition = membership::condition;

constexpr auto week = 7 * 24h;
constexpr std::uint64_t disk_bytes = 1'000'000;

NodeOptions with_small_budget(std::uint64_t id) {
  auto options = FakeHost::options_of(id);
  options.release = "0.5.0";
  options.window = {.bytes_max = 1000};
  return options;
}

NodeOptions with_second_off(std::uint64_t id) {
  auto options = with_small_budget(id);
  options.removes_automatically = id != 2;
  return options;
}

struct Cluster : testing::FakeTrio {
  explicit Cluster(NodeOptions (*options_of)(std::uint64_t) = with_small_budget)
      : FakeTrio{options_of} {
    start();
    for (const std::uint64_t id : {2U, 3U}) a.deliver(DialAnswered{.address = {}, .peer = {id}});
    pass(15s);
  }

  // Leaves more than twice the budget in tombstones.
  void delete_many() {
    for (int number = 0; number < 100; ++number) {
      a.set("key" + std::to_string(number), "v");
      a.del("key" + std::to_string(number));
    }
    pass(5s);
  }
  void lose_c() {
    send_away(c);
    pass(1min, 1s);
    delete_many();
  }
  void suspend(core::Duration time) { pass(time, time); }
  bool lists_c() { return a.node.roster().contains({3}); }
};

membership::Condition condition_of(FakeHost& host) {
  return host.node.status(host.now).members.front().condition;
}

TEST_CASE_FIXTURE(Cluster,
                  "removal: a member that holds back too much goes after a week, and all log why") {
  lose_c();
  suspend(week - 1h);
  pass(2min, 1s);
  REQUIRE(lists_c());
  suspend(1h);
  pass(30s, 1s);
  CHECK(a.node.roster().membership_history().removal_reason({3}) ==
        stability::RemovalReason::absent);
  CHECK(a.node.roster().membership_history().find({3})->returns_after == core::Hlc{});
  for (auto* const host : {&a, &b}) {
    CHECK(host->has_noticed("offline for 7 days"));
    CHECK(host->has_noticed("more than twice keep_deletes_bytes"));
  }
}

TEST_CASE_FIXTURE(Cluster, "removal: an hour is enough if another member is low on disk space") {
  lose_c();
  suspend(1h);
  pass(2min, 1s);
  REQUIRE(lists_c());
  b.deliver(DiskMeasured{.free_bytes = disk_bytes / 8, .total_bytes = disk_bytes});
  pass(30s, 1s);
  CHECK_FALSE(lists_c());
  CHECK(b.has_noticed("while a member was low on disk space"));
}

TEST_CASE("removal: one member with the setting off prevents it") {
  Cluster cluster{with_second_off};
  cluster.lose_c();
  cluster.suspend(week);
  cluster.pass(3min, 1s);
  CHECK(cluster.lists_c());
}

TEST_CASE_FIXTURE(Cluster, "removal: an idle cluster keeps an absent member, and saves that once") {
  send_away(c);
  pass(11min, 1s);
  const auto saved = a.store.meta.at(ports::Meta::absences);
  suspend(10 * week);
  pass(11min, 1s);
  CHECK(lists_c());
  CHECK(a.store.meta.at(ports::Meta::absences) == saved);
}

TEST_CASE_FIXTURE(Cluster,
                  "removal: a stuck member makes way, and the horizon passes that moment") {
  c.deliver(DiskMeasured{.free_bytes = disk_bytes / 100, .total_bytes = disk_bytes});
  a.set("large", std::string(20'000, 'v'));
  delete_many();
  pass(9min, 1s);
  CHECK((condition_of(c) & condition::cannot_catch_up) == 0);
  REQUIRE(lists_c());
  for (int second = 0; second < 180 && lists_c(); ++second) pass(1s);
  REQUIRE_FALSE(lists_c());
  send_away(c);
  const auto returns_after = a.node.roster().membership_history().find({3})->returns_after;
  REQUIRE(returns_after != core::Hlc{});
  pass(3min, 1s);
  for (auto* const host : {&a, &b}) {
    CHECK(host->has_noticed("it or another member had no disk space to catch up"));
    CHECK(host->node.status(host->now).horizon >= returns_after);
  }
}

TEST_CASE_FIXTURE(
    Cluster, "removal: a member needs a purge only if it is low on space and has dead records") {
  b.deliver(DiskMeasured{.free_bytes = disk_bytes / 8, .total_bytes = disk_bytes});
  pass(2s);
  CHECK((condition_of(b) & condition::needs_purge) == 0);
  lose_c();
  CHECK((condition_of(b) & condition::needs_purge) != 0);
  CHECK((condition_of(a) & condition::needs_purge) == 0);
}

TEST_CASE("removal: a node dials each peer of a mesh once, and a failure changes no role") {
  testing::FakeTrio trio{with_small_budget};
  trio.start();
  trio.pass(5s);
  CHECK(std::ranges::any_of(trio.a.dials, &Dial::is_test));
  trio.pass(1min, 1s);
  CHECK(std::ranges::none_of(trio.a.dials, &Dial::is_test));
  for (const auto& member : trio.a.node.status(trio.a.now).members)
    CHECK(member.role == membership::Role::unknown);
}

}
}
