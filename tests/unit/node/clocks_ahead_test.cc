// The clocks of several members are an hour ahead and are set right.

#include <doctest/doctest.h>

#include "fake_pair.h"
#include "fake_trio.h"

namespace starling::node::clocks_ahead_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;
using testing::FakeTrio;

constexpr std::int64_t hour_ms = 3'600'000;

void step(std::initializer_list<FakeHost*> hosts, std::int64_t ms) {
  for (auto* host : hosts) host->now.wall.ms += ms;
}

std::uint64_t stamp_of(const FakeHost& host, const std::string& key) {
  return host.store.records.at(core::encode_key(key)).head.stamp.hlc.ms();
}

}

TEST_CASE("members whose clocks were ahead together go on above their stamps, and stay equal") {
  FakeTrio trio;
  trio.start();
  trio.pass(12s);
  const auto all = {&trio.a, &trio.b, &trio.c};
  step(all, hour_ms);
  trio.pass(5s);
  for (auto* host : all) CHECK(answer(host->set("early", "v")) == "OK");
  trio.pass(5s);
  const auto early = stamp_of(trio.a, "early");
  // One after the other, as NTP sets them right.
  for (auto* host : all) {
    step({host}, -hour_ms);
    trio.pass(3s);
    CHECK(answer(host->set("late", "v")) == "OK");
    trio.pass(20s);
    for (auto* each : all) CHECK(answer(each->set("meanwhile", "v")) == "OK");
  }
  trio.pass(20s);
  for (auto* host : all) {
    CHECK(host->starts_anew.empty());
    CHECK(stamp_of(*host, "late") > early);
    const auto status = host->node.status(host->now);
    CHECK(status.clock_lead_ms > hour_ms - 10'000);
    CHECK(status.clock_lead_ms <= hour_ms + 500);
    CHECK(status.root == trio.a.node.status(trio.a.now).root);
    CHECK(status.cut.second * 1'000 + 3'000 > status.hlc.ms());
    for (const auto& member : status.members) CHECK((member.is_self || member.is_equal()));
  }
}

TEST_CASE("a member that was away while the others were ahead follows them") {
  FakeTrio trio;
  trio.start();
  trio.pass(12s);
  trio.partition(trio.a, trio.c);
  trio.partition(trio.b, trio.c);
  trio.away.insert(&trio.c);
  const auto pair = {&trio.a, &trio.b};
  step(pair, hour_ms);
  trio.pass(5s);
  CHECK(answer(trio.a.set("k", "early")) == "OK");
  step(pair, -hour_ms);
  trio.pass(15s);
  CHECK(answer(trio.a.set("k", "late")) == "OK");
  CHECK(trio.c.node.status(trio.c.now).clock_lead_ms == 0);
  trio.away.clear();
  trio.pass(8s);
  CHECK(trio.c.node.status(trio.c.now).clock_lead_ms > hour_ms - 10'000);
  CHECK(answer(trio.c.set("k", "by c")) == "OK");
  CHECK(stamp_of(trio.c, "k") > stamp_of(trio.a, "k"));
  CHECK(trio.a.starts_anew.empty());
  CHECK(trio.c.starts_anew.empty());
}

TEST_CASE("members that went on alone confirm each other, and one without a part in it follows") {
  FakeTrio trio;
  trio.start();
  trio.pass(12s);
  trio.part(trio.a, trio.b);
  trio.part(trio.a, trio.c);
  trio.part(trio.b, trio.c);
  const auto pair = {&trio.a, &trio.b};
  step(pair, hour_ms);
  trio.pass(12s);
  for (auto* host : pair) CHECK(answer(host->set("k", "early")) == "OK");
  step(pair, -hour_ms);
  trio.pass(7s);
  for (auto* host : pair) CHECK(answer(host->set("k", "late")) == "OK");
  trio.apart.clear();
  trio.link(trio.a, trio.b);
  trio.link(trio.a, trio.c);
  trio.link(trio.b, trio.c);
  trio.pass(8s);
  for (auto* host : {&trio.a, &trio.b, &trio.c}) {
    CHECK(host->starts_anew.empty());
    CHECK(host->node.status(host->now).clock_lead_ms > hour_ms - 10'000);
  }
}

TEST_CASE("a node without other members goes on at once") {
  FakeHost host{1};
  host.start();
  step({&host}, hour_ms);
  CHECK(answer(host.set("k", "early")) == "OK");
  const auto early = stamp_of(host, "k");
  step({&host}, -hour_ms);
  host.pass(1s);
  CHECK(answer(host.set("k", "late")) == "OK");
  CHECK(stamp_of(host, "k") > early);
}

TEST_CASE("a member that hears no other goes on within seconds, until one shows it was alone") {
  FakePair pair;
  pair.start();
  pair.partition();
  pair.pass(11s);
  step({&pair.b}, hour_ms);
  CHECK(answer(pair.b.set("k", "early")) == "OK");
  step({&pair.b}, -hour_ms);
  pair.pass(6s);
  CHECK(answer(pair.b.set("k", "late")) == "OK");
  SUBCASE("soon: it sets aside what it stamped ahead") {
    pair.link();
    pair.pass(12s);
    REQUIRE(pair.b.starts_anew.size() == 1);
    CHECK(decode_meta_number(pair.b.store.meta.at(ports::Meta::stamped_up_to)) > 0);
    CHECK(pair.a.node.status(pair.a.now).clock_lead_ms == 0);
  }
  SUBCASE("much later: the other one follows, so nothing is set aside") {
    pair.pass(60s);
    pair.link();
    pair.pass(5s);
    CHECK(pair.b.starts_anew.empty());
    CHECK(pair.a.node.status(pair.a.now).clock_lead_ms > hour_ms - 10'000);
    CHECK(answer(pair.a.set("k", "by a")) == "OK");
  }
}

TEST_CASE("TTLs follow the wall clock, and no horizon passes a record that has not ended") {
  FakePair pair;
  pair.start();
  pair.pass(12s);
  const auto both = {&pair.a, &pair.b};
  step(both, hour_ms);
  pair.a.set("gone", "v");
  pair.pass(1s);
  pair.a.del("gone");
  pair.pass(1s);
  step(both, -hour_ms);
  pair.pass(3s);
  const auto put = [&](const std::string& key, core::Duration lasts) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(lasts).count();
    const auto until = static_cast<std::uint64_t>(pair.a.now.wall.ms + ms);
    const auto encoded = core::encode_key(key);
    pair.a.call({encoded}, true, [=](RecordAccess& records) {
      records.put(encoded, "v", until);
      return core::Bytes{"OK"};
    });
  };
  put("short", 10s);
  put("long", 30min);
  pair.pass(9s);
  CHECK(answer(pair.b.get("short")) == "v");
  pair.pass(2s);
  CHECK(answer(pair.b.get("short")) == "(none)");
  pair.pass(5min);
  for (auto* host : both) {
    const auto status = host->node.status(host->now);
    CHECK(answer(host->get("long")) == "v");
    // A node that joins now gets the record only if it is in the tree.
    REQUIRE(status.root.has_value());
    CHECK(status.root->count > 0);
  }
}

TEST_CASE("what a forgotten member sends moves no clock") {
  FakeTrio trio;
  trio.start();
  trio.pass(12s);
  trio.a.deliver(LocalForget{trio.a.make_reply_to(++trio.a.tickets), "n3", true});
  trio.a.pass(1s);
  const auto hear = [&](std::int64_t ahead_ms) {
    const auto reading =
        core::Hlc::from_ms(static_cast<std::uint64_t>(trio.a.now.wall.ms + ahead_ms));
    trio.a.deliver(DatagramReceived{"host-3:1", Datagram{{3}, 1, reading, {}, {}}});
    trio.a.deliver(FrameReceived{{3}, {reading, gossip::RumourAck{}}});
    return trio.a.node.status(trio.a.now).hlc;
  };
  const auto before = trio.a.node.status(trio.a.now).hlc;
  CHECK(hear(400) == before);
  for (int second = 0; second < 20; ++second) {
    hear(hour_ms);
    trio.a.pass(1s);
  }
  CHECK(answer(trio.a.set("k", "v")) == "OK");
}

TEST_CASE("the datagram channel of a forgotten member is closed, whether it has a link or not") {
  Persisted persisted;
  persisted.roster =
      testing::make_roster({{{1}, "n1", "host-1:1"}, {{2}, "n2", "host-2:1"}}).encode();
  FakeHost host{1, {}, persisted};
  host.start();
  host.pass(3s);
  host.deliver(LocalForget{host.make_reply_to(++host.tickets), "n2", true});
  REQUIRE(host.dropped.size() == 1);
  CHECK(host.dropped[0].peer == core::NodeId{2});
  CHECK(host.dropped[0].is_forgotten);
}

}
