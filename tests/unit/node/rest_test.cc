// When an idle node saves its time, and what its roots promise in between.

#include "node/replication/rest.h"

#include <doctest/doctest.h>

#include <chrono>
#include <cstdint>
#include <variant>

#include "core/key.h"
#include "core/little_endian.h"
#include "unit/node/fake_pair.h"

namespace starling::node::rest_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;
using testing::FakePair;

// The number of cuts with these facts until the node rests; 9999 if it never does.
int cuts_until_rest(Rest& rest, Rest::Facts facts) {
  int cuts = 0;
  do {
    ++facts.ours.cut.second;
    rest.on_cut(facts);
  } while (!rest.is_resting() && ++cuts < 9999);
  return cuts;
}

core::Hlc saved_lease(const FakeHost& host) {
  return {core::from_little_endian(host.store.meta.at(ports::Meta::clock_lease))};
}

std::chrono::milliseconds age_of_lease(const FakeHost& host) {
  return std::chrono::milliseconds{host.now.wall.ms -
                                   static_cast<std::int64_t>(saved_lease(host).ms())};
}

void pass_seconds(FakeHost& host, int seconds) {
  for (int second = 0; second < seconds; ++second) host.pass(1s);
}

TEST_CASE("a node rests a minute and a half after its start, and after any news") {
  Rest rest;
  CHECK_FALSE(rest.is_resting());
  CHECK(cuts_until_rest(rest, {}) == 89);
  CHECK(cuts_until_rest(rest, {}) == 0);
  CHECK(cuts_until_rest(rest, {.ours = {.roster_hash = 1}}) == 89);
}

TEST_CASE("a node that wakes for a peer wants nothing itself, or two would never rest") {
  Rest rest;
  cuts_until_rest(rest, {});
  rest.wake();
  CHECK_FALSE(rest.is_resting());
  CHECK_FALSE(rest.wants_leased_roots());
  CHECK(cuts_until_rest(rest, {}) == 29);
}

TEST_CASE("a wait keeps a node awake until it has made no progress for 15 minutes") {
  Rest rest;
  cuts_until_rest(rest, {});
  CHECK(cuts_until_rest(rest, {.is_waiting = true}) == 929);
  CHECK(cuts_until_rest(rest, {.is_waiting = true}) == 0);
  CHECK(cuts_until_rest(rest, {.is_waiting = true, .least_frontier = {1}}) == 929);
  CHECK(cuts_until_rest(rest, {.least_frontier = {2}}) == 0);
}

TEST_CASE("a node without peers saves its time every ten minutes, and when a key has expired") {
  FakeHost host{1};
  host.start();
  const auto key = core::encode_key("session");
  host.call({key}, true, [&](RecordAccess& records) {
    records.put(key, "value", records.now_ms() + 1'500'000);
    return core::Bytes{};
  });
  pass_seconds(host, 100);
  int renewals = 0;
  for (int second = 100; second < 1300; ++second) {
    const auto before = saved_lease(host);
    host.pass(1s);
    renewals += saved_lease(host) != before;
    REQUIRE(age_of_lease(host) <= 10min);
  }
  CHECK(renewals == 2);
  pass_seconds(host, 198);
  REQUIRE(age_of_lease(host) > 1min);
  pass_seconds(host, 4);
  CHECK(age_of_lease(host) < 3s);
}

TEST_CASE("a resting node raises no frontier, unless its peer asks or it stops") {
  FakePair pair;
  pair.start();
  pair.a.set("key", "value");
  pair.pass(5min, 1s);
  const auto completeness = [&] { return pair.b.node.status(pair.b.now).completeness; };
  REQUIRE(age_of_lease(pair.a) > 3min);
  CHECK(completeness() <= saved_lease(pair.a));

  SUBCASE("the peer asks") {
    pair.a.deliver(FrameReceived{{2}, {core::hlc_of(pair.b.now.wall), gossip::HeartbeatRequest{}}});
    pair.carry();
    CHECK(completeness().ms() + 3'000 > saved_lease(pair.a).ms());
  }
  SUBCASE("it stops") {
    pair.a.deliver(LocalAdmin{.reply_to = pair.a.make_reply_to(1), .act = LocalAdmin::Act::stop});
  }
  CHECK(age_of_lease(pair.a) < 1s);
}

}
}
