#include "node/horizon/horizon_tracker.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>

#include "fake_pair.h"
#include "fake_trio.h"

namespace starling::node::horizon_tracker_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;

// Long enough for a cut, its acknowledgements, a step of the horizon and a purge pass.
constexpr auto long_enough = 120s;

Status status(FakeHost& host) { return host.node.status(host.now); }

struct Deleting : FakePair {
  // Writes one key that both hold, and another.
  Deleting() {
    start();
    a.set("kept", "v");
    a.set("k", "v");
    pass(5s);
    REQUIRE(b.store.records.size() == 2);
  }
};

TEST_CASE_FIXTURE(Deleting, "a delete that all members hold is purged from tree and store") {
  b.del("k");
  pass(long_enough);
  for (auto* host : {&a, &b}) {
    CHECK(status(*host).horizon > core::Hlc{});
    CHECK(status(*host).tombstones == 0);
    REQUIRE(status(*host).root);
    CHECK(status(*host).root->count == 1);
    CHECK(host->store.records.size() == 1);
  }
  CHECK(status(a).root == status(b).root);
  CHECK(status(a).horizon == status(b).horizon);
}

TEST_CASE_FIXTURE(Deleting, "a member that is away holds the horizon back until it returns") {
  partition();
  a.del("k");
  pass(10min, 1s);
  CHECK(status(a).horizon == core::Hlc{});
  CHECK(a.store.records.size() == 2);

  link();
  pass(long_enough);
  CHECK(status(a).horizon > core::Hlc{});
  CHECK(a.store.records.size() == 1);
  CHECK(b.store.records.size() == 1);
}

TEST_CASE("deletes are purged although some member is always away and hosts keep joining") {
  testing::FakeTrio fleet;
  std::deque<FakeHost> newcomers;
  const auto delete_one = [&](const std::string& key) {
    fleet.a.set(key, "v");
    fleet.a.del(key);
  };
  fleet.start();
  delete_one("first");
  fleet.pass(long_enough, 1s);

  fleet.send_away(fleet.b);
  fleet.send_away(fleet.c);
  delete_one("k");
  for (std::uint64_t day = 0; day < 6; ++day) {
    auto& shop = day % 2 == 0 ? fleet.b : fleet.c;
    fleet.add(newcomers.emplace_back(4 + day, std::vector<std::uint64_t>{1, 2, 3}));
    fleet.pass(30s, 1s);
    fleet.bring_back(shop);
    fleet.pass(70s, 1s);
    fleet.send_away(shop);
  }
  CHECK(status(fleet.a).roster_members == 9);
  CHECK(status(fleet.a).tombstones == 0);
}

// A joiner has written before a cut that all three members have acknowledged. It meets only one of
// them, while the horizon of another one moves to that cut.
struct PassedJoiner : testing::FakeTrio {
  const core::Bytes key = core::encode_key("k");
  FakeHost joiner{4, {1, 2, 3}};

  PassedJoiner() {
    start();
    away = {&a, &b, &c};
    add(joiner);
    away = {&joiner};
  }
  void change(FakeHost& host, auto how) {
    host.call({key}, true, [how](RecordAccess& records) {
      how(records);
      return core::Bytes{};
    });
    pass(3s);
  }
  void write_hash() {
    for (auto* host : {&a, &joiner})
      change(*host,
             [&](auto& records) { records.collection(key).put(crdt::Type::hash, {"f", "v"}); });
  }
  static core::Hlc acknowledged(FakeHost& host) {
    const auto found = host.store.meta.find(ports::Meta::completeness);
    return {found == host.store.meta.end() ? 0 : decode_meta_number(found->second)};
  }
  core::Hlc acknowledge() {
    pass(5s);
    a.set("other", "v");
    a.del("other");
    const auto least = [&] {
      return std::min({acknowledged(a), acknowledged(b), acknowledged(c)});
    };
    for (int i = 0; i < 60 && least() == core::Hlc{}; ++i) pass(1s);
    return least();
  }
  void join(FakeHost& holder, FakeHost& unaware) {
    const auto written = status(joiner).hlc;
    const auto horizon = acknowledge();
    REQUIRE(horizon > written);
    send_away(c);
    send_away(unaware);
    gossip::Heartbeat heartbeat;
    heartbeat.horizon = horizon;
    heartbeat.roster_hash = status(c).roster_hash;
    unaware.deliver(DatagramReceived{"host-3:1", Datagram{{3}, 1, status(c).hlc, {}, heartbeat}});
    REQUIRE(status(unaware).horizon == horizon);
    bring_back(joiner);
    pass(20s);
    REQUIRE(status(holder).horizon == core::Hlc{});
    REQUIRE(status(holder).root == status(joiner).root);
    for (auto* host : {&unaware, &c}) {
      bring_back(*host);
      pass(long_enough, 1s);
    }
  }
};

TEST_CASE_FIXTURE(PassedJoiner, "a joiner's records spread although a horizon has passed them") {
  joiner.set("brought", "v");
  SUBCASE("the delete of a string") {
    a.set("k", "v");
    pass(3s);
    joiner.set("k", "v");
    joiner.del("k");
  }
  SUBCASE("a string that has expired") {
    a.set("k", "v");
    pass(3s);
    change(joiner, [&](auto& records) { records.put(key, "v", records.now_ms() + 1000); });
  }
  SUBCASE("the delete of a hash") {
    write_hash();
    joiner.del("k");
  }
  join(b, a);  // If probes cross, the repair of the host with the lower id continues.
  for (auto* host : {&a, &b, &c, &joiner}) {
    CHECK(answer(host->get("brought")) == "v");
    CHECK(host->store.records.size() == 1);
    CHECK(status(*host).counters.lost_below_horizon == 0);
  }
}

TEST_CASE_FIXTURE(Deleting, "the horizon does not move if nothing was deleted") {
  const auto syncs = a.store.meta;
  pass(10min, 1s);
  CHECK(status(a).horizon == core::Hlc{});
  CHECK(!a.store.meta.contains(ports::Meta::completeness));
}

TEST_CASE_FIXTURE(Deleting, "a record that is not durable on a member holds the horizon back") {
  b.answers_syncs = false;
  a.del("k");
  pass(long_enough);
  CHECK(status(a).horizon == core::Hlc{});
  CHECK(a.store.records.size() == 2);
}

TEST_CASE_FIXTURE(Deleting, "a heartbeat with a horizon in the future is ignored") {
  gossip::Heartbeat heartbeat;
  heartbeat.cut = status(b).cut;
  heartbeat.roster_hash = status(b).roster_hash;
  heartbeat.horizon = core::Hlc::from_ms(static_cast<std::uint64_t>(b.now.wall.ms) + 60'000);
  const auto errors = status(b).counters.protocol_errors;
  b.deliver(DatagramReceived{"host-1:1", Datagram{{1}, 1, status(a).hlc, {}, heartbeat}});
  CHECK(status(b).horizon == core::Hlc{});
  CHECK(status(b).counters.protocol_errors == errors);
}

TEST_CASE_FIXTURE(Deleting,
                  "a node that loses a record announces it, stays current, and gets it back") {
  a.del("k");
  pass(long_enough);
  const auto before = status(b).roster_hash;
  b.store.corrupt.insert(core::encode_key("kept"));
  b.store.evicted.insert(core::encode_key("kept"));
  CHECK(answer(b.get("kept")) != "v");
  b.settle();
  CHECK(status(b).roster_hash != before);  // A new roster resets the frontiers of all members.
  CHECK(status(b).is_current);

  pass(long_enough);
  CHECK(answer(b.get("kept")) == "v");
  CHECK(status(a).root == status(b).root);
  CHECK(status(a).is_current);
}

TEST_CASE_FIXTURE(Deleting, "horizon and completeness survive a restart") {
  a.del("k");
  pass(long_enough);
  Persisted persisted;
  persisted.roster = a.store.meta.at(ports::Meta::roster);
  persisted.horizon = {decode_meta_number(a.store.meta.at(ports::Meta::horizon))};
  persisted.completeness = {decode_meta_number(a.store.meta.at(ports::Meta::completeness))};
  CHECK(persisted.horizon == status(a).horizon);
  CHECK(persisted.completeness >= persisted.horizon);
}

TEST_CASE("a node whose copy has acknowledged in its name takes a new id, and not that horizon") {
  const auto acknowledged = core::Hlc::from_ms(1'799'999'940'000);
  const auto further = core::Hlc::from_ms(1'799'999'970'000);
  const auto roster = testing::make_roster({{{1}, "n1", ""}, {{2}, "n2", ""}});
  Persisted persisted;
  persisted.roster = roster.encode();
  persisted.completeness = persisted.acknowledged = persisted.clock_lease = acknowledged;
  FakeHost host{1, {}, persisted};
  host.start();
  gossip::Heartbeat heartbeat;
  heartbeat.cut = status(host).cut;
  heartbeat.roster_hash = roster.hash();
  const auto hear = [&](core::Hlc horizon) {
    heartbeat.horizon = horizon;
    host.deliver(DatagramReceived{"host-2:1", Datagram{{2}, 1, status(host).hlc, {}, heartbeat}});
  };
  hear(acknowledged);
  CHECK(host.starts_anew.empty());
  CHECK(status(host).horizon == acknowledged);
  hear(further);
  REQUIRE(host.starts_anew.size() == 1);
  CHECK(status(host).horizon == acknowledged);
  const auto& meta = host.store.meta;
  CHECK(host.identity().phase == StoredIdentity::Phase::retired);
  CHECK(!meta.contains(ports::Meta::acknowledged));  // It stays as it was.
}

TEST_CASE("a horizon is taken only from a peer with the same roster") {
  const auto horizon = core::Hlc::from_ms(1'799'999'940'000);
  const auto further = core::Hlc::from_ms(1'799'999'970'000);
  const auto roster = testing::make_roster({{{1}, "n1", ""}, {{2}, "n2", ""}});
  Persisted persisted;
  persisted.roster = roster.encode();
  persisted.horizon = persisted.clock_lease = horizon;
  persisted.completeness = persisted.acknowledged = further;
  FakeHost host{1, {}, persisted};
  host.start();
  gossip::Heartbeat heartbeat;
  heartbeat.cut = status(host).cut;
  heartbeat.horizon = further;
  heartbeat.roster_hash = roster.hash() + 1;
  const auto hear = [&] {
    host.deliver(DatagramReceived{"host-2:1", Datagram{{2}, 1, status(host).hlc, {}, heartbeat}});
    return status(host).horizon;
  };
  CHECK(hear() == horizon);
  heartbeat.roster_hash = roster.hash();
  CHECK(hear() == further);
}

TEST_CASE("a node that has caught up remembers it, although nothing is left to purge elsewhere") {
  const auto horizon = core::Hlc::from_ms(1'799'999'940'000);
  const auto roster = testing::make_roster({{{1}, "n1", ""}, {{2}, "n2", ""}});
  Persisted persisted;
  persisted.roster = roster.encode();
  persisted.horizon = persisted.clock_lease = horizon;
  FakeHost host{1, {}, persisted};
  host.start();
  host.pass(5s);
  REQUIRE_FALSE(status(host).is_current);
  REQUIRE(status(host).root);
  gossip::Heartbeat heartbeat{.cut = status(host).cut,
                              .root = *status(host).root,
                              .horizon = horizon,
                              .roster_hash = roster.hash(),
                              .acknowledgement = {},
                              .digest_version = merkle::digest_version};
  host.deliver(DatagramReceived{"host-2:1", Datagram{{2}, 1, status(host).hlc, {}, heartbeat}});
  REQUIRE(status(host).is_current);
  host.pass(1s);
  REQUIRE(host.store.meta.contains(ports::Meta::completeness));
  CHECK(decode_meta_number(host.store.meta.at(ports::Meta::completeness)) >= horizon.value);
}

TEST_CASE("a node acknowledges by itself only if it is the only member") {
  const auto told_by = [](FakeHost& host) {
    host.datagrams.clear();
    for (int i = 0; i < 120; ++i) host.pass(1s);
    return host.store.meta.contains(ports::Meta::completeness);
  };
  SUBCASE("the node is alone") {
    FakeHost host{1};
    host.start();
    host.set("k", "v");
    host.del("k");
    CHECK(told_by(host));
  }
  SUBCASE("it has entered a cluster") {
    FakeHost host{1, {2}};
    host.start();
    host.pass(10s);
    host.set("k", "v");
    host.del("k");
    CHECK_FALSE(told_by(host));
    CHECK(status(host).horizon == core::Hlc{});
  }
}

}
}
