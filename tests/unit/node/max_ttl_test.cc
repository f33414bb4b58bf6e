// Databases with a max_ttl, on several nodes: see "A maximum TTL" in src/stability/README.md.

#include "replica/state/max_ttl.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <string>

#include "fake_trio.h"

namespace starling::node::max_ttl_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;

constexpr core::Space sessions = 1;
constexpr std::uint64_t minute_ms = 60'000;

core::Bytes key_of(const std::string& name) { return core::encode_key(name, sessions); }
Status status(FakeHost& host) { return host.node.status(host.now); }

std::optional<LocalReply> change(FakeHost& host, const core::Bytes& key, auto how) {
  return host.call({key}, true, [=](RecordAccess& records) {
    how(records, key);
    return core::Bytes{};
  });
}
void put(FakeHost& host, const core::Bytes& key, const core::Bytes& value = "v") {
  change(host, key, [=](auto& records, auto& one) { records.put(one, value, 0); });
}
void erase(FakeHost& host, const core::Bytes& key) {
  change(host, key, [](auto& records, auto& one) { records.erase(one); });
}
// 0: PERSIST.
void expire(FakeHost& host, const core::Bytes& key, std::uint64_t in_ms) {
  change(host, key, [=](auto& records, auto& one) {
    records.amend(one, in_ms == 0 ? 0 : records.now_ms() + in_ms);
  });
}
std::optional<LocalReply> put_field(FakeHost& host, const core::Bytes& key) {
  return change(host, key, [](auto& records, auto& one) {
    records.collection(one).put(crdt::Type::hash, {"f", "v"});
  });
}
void increment(FakeHost& host, const core::Bytes& key) {
  change(host, key, [](auto& records, auto& one) {
    records.collection(one).add(crdt::Decimal::from_integer(1));
  });
}
void declare(FakeHost& host, std::chrono::seconds ttl) {
  put(host, replica::max_ttl_document(sessions, {static_cast<std::uint64_t>(ttl.count())}), "");
}
// 0: lifts the limit.
void change_limit(FakeHost& host, std::uint64_t seconds) {
  const auto writes = status(host).max_ttls[sessions].schedule.change_to(seconds);
  for (const auto& [document, mark] : writes) {
    put(host, replica::max_ttl_document(sessions, document), core::Bytes{replica::value_of(mark)});
  }
}

// "absent", "for ever", or the seconds that are left.
core::Bytes ttl_of(FakeHost& host, const core::Bytes& key) {
  return answer(host.call({key}, false, [&](RecordAccess& records) -> core::Bytes {
    const auto state = records.describe(key);
    if (state.type == crdt::Type::none) return "absent";
    if (state.expiry_ms == 0) return "for ever";
    return std::to_string((state.expiry_ms - records.now_ms() + 500) / 1000);
  }));
}

// Records of the database in the store, elements included.
std::size_t stored(const FakeHost& host) {
  return static_cast<std::size_t>(std::ranges::count_if(host.store.records, [](const auto& one) {
    return core::is_in_a_space(one.first) &&
           core::space_of(core::key_for_users(one.first)) == sessions;
  }));
}

struct Fleet : testing::FakeTrio {
  Fleet() {
    start();
    pass(5s);
  }
  void check_agreement() {
    pass(20s, 1s);
    for (auto* host : {&a, &b, &c}) {
      REQUIRE(status(*host).root);
      CHECK(status(*host).root == status(a).root);
      CHECK(status(*host).counters.lost_below_horizon == 0);
      CHECK(status(*host).counters.same_stamp_conflicts == 0);
    }
  }
};

TEST_CASE_FIXTURE(Fleet, "no value outlives its write by more than max_ttl, on any node") {
  declare(a, 60s);
  carry();
  const auto k = key_of("k");
  put(b, k);
  CHECK(ttl_of(b, k) == "60");
  pass(10s);
  expire(c, k, 5'000);
  CHECK(ttl_of(c, k) == "5");
  SUBCASE("EXPIRE") { expire(c, k, 10 * minute_ms); }
  SUBCASE("PERSIST") { expire(c, k, 0); }
  CHECK(ttl_of(c, k) == "50");

  change(a, k, [](auto& records, auto& one) {
    records.put(one, "v", 0);
    records.amend(one, 0);
  });
  CHECK(ttl_of(a, k) == "60");
  a.set("k", "in another database");
  CHECK(ttl_of(a, core::encode_key("k")) == "for ever");
}

TEST_CASE_FIXTURE(Fleet, "on a full disk, aged records are removed in batches that fit") {
  declare(a, 8s);
  pass(5s);
  send_away(c);
  for (int i = 0; i < 200; ++i) put(a, key_of(std::to_string(i) + std::string(4000, 'k')));
  const auto stored = a.store.records.size();

  constexpr std::uint64_t free_bytes = 400'000;
  a.deliver(DiskMeasured{.free_bytes = free_bytes, .total_bytes = 100'000'000});
  pass(1min, 1s);
  // The disk is not measured again, so the removals stop at their share of it.
  const auto removed = stored - a.store.records.size();
  CHECK(removed > 0);
  CHECK(removed * 4000 < free_bytes / 4);
}

TEST_CASE_FIXTURE(Fleet, "aged generations of a busy counter do not use up the tombstone budget") {
  declare(a, 2s);
  pass(5s);
  send_away(c);
  for (int generation = 0; generation < 50; ++generation) {
    increment(a, key_of("n"));
    pass(3s, 1s);
  }
  CHECK(status(a).dead_bytes < 3'000);
}

TEST_CASE_FIXTURE(Fleet, "collections and counters end max_ttl after their creation, and age") {
  declare(a, 60s);
  pass(5s);
  send_away(c);
  const auto write_both = [](FakeHost& host) {
    put_field(host, key_of("h"));
    change(host, key_of("n"), [](auto& records, auto& one) {
      records.collection(one).add(crdt::Decimal::from_integer(1));
    });
  };
  write_both(a);
  pass(10s);
  write_both(b);
  for (const auto& key : {key_of("h"), key_of("n")}) {
    CHECK(ttl_of(b, key) == "50");
    expire(b, key, 5'000);
    CHECK(ttl_of(b, key) == "5");
    expire(b, key, 0);
    CHECK(ttl_of(b, key) == "50");
  }
  pass(51s, 1s);
  CHECK(ttl_of(a, key_of("h")) == "absent");
  CHECK(ttl_of(a, key_of("n")) == "absent");
  pass(10min, 1s);
  CHECK(stored(a) + stored(b) == 0);
  CHECK(status(a).metadata_entries == 0);
}

TEST_CASE_FIXTURE(Fleet, "aged elements do not count as expired keys") {
  declare(a, 60s);
  pass(5s);
  send_away(c);
  put(a, key_of("string"));
  for (int i = 0; i < 20; ++i) {
    const core::Bytes field = std::to_string(i);
    change(a, key_of("hash"), [field](auto& records, auto& one) {
      records.collection(one).put(crdt::Type::hash, {field, "v"});
    });
  }
  pass(12min, 1s);
  REQUIRE(stored(a) == 0);
  CHECK(status(a).counters.expired >= 1);
  CHECK(status(a).counters.expired <= 2);
}

TEST_CASE_FIXTURE(Fleet, "while a host is away for three weeks, dead records stay for max_ttl") {
  declare(a, 48h);
  put(a, key_of("deleted"));
  a.set("other", "v");
  pass(5s);
  send_away(c);
  erase(a, key_of("deleted"));
  a.del("other");
  std::size_t most = 0;
  for (int quarter = 0; quarter < 21 * 4; ++quarter) {
    const auto name = std::to_string(quarter);
    put(a, key_of("expires " + name));
    expire(a, key_of("expires " + name), 1000);
    put(b, key_of("ends " + name));
    erase(b, key_of("ends " + name));
    pass(2s, 1s);
    pass(6h, 6h);
    pass(2s, 1s);
    most = std::max({most, stored(a), stored(b)});
  }
  CHECK(most >= 2 * 7);
  CHECK(most <= 2 * 8 + 1);
  CHECK(a.store.records.contains(core::encode_key("other")));  // Its tombstone waits.

  bring_back(c);
  check_agreement();
  for (auto* host : {&a, &b, &c}) CHECK_FALSE(host->store.records.contains(key_of("deleted")));
}

TEST_CASE_FIXTURE(Fleet, "records age at the same cut on all nodes, so no repair is needed") {
  declare(a, 8s);
  pass(5s);
  send_away(c);
  pass(30s);
  const auto differed = [&] {
    return std::ranges::count_if(carried, [](const SendFrame& sent) {
      return std::holds_alternative<reconcile::Message>(sent.frame.body);
    });
  };
  const auto before = differed();
  std::multimap<int, Datagram> late;  // Heartbeats of b take more than a cut.
  for (int i = 0; i < 400; ++i) {
    put(i % 2 == 0 ? a : b, key_of(std::to_string(i)));
    a.pass(99ms);  // One node is the first to reach a cut.
    a.pass(1ms);
    carry();
    if (i >= 200) put(b, key_of(std::to_string(i - 200)));  // Node a may have removed it already.
    for (auto* host : {&b, &c}) host->pass(100ms);
    std::erase_if(b.datagrams, [&](const SendDatagram& sent) {
      const bool is_late = sent.datagram.heartbeat && sent.to == "host-1:1";
      if (is_late) late.emplace(i + 15, sent.datagram);
      return is_late;
    });
    while (auto due = late.extract(i)) a.deliver(DatagramReceived{"host-2:1", due.mapped()});
    REQUIRE(std::ranges::none_of(status(a).members, &MemberStatus::differs));
    carry();
  }
  CHECK(status(a).counters.purged > 20);
  CHECK(differed() == before);
}

TEST_CASE_FIXTURE(Fleet, "an expired value may return when its tombstone has aged, without alarm") {
  declare(a, 5min);
  put(a, key_of("k"));
  const auto written = status(a).hlc;
  a.set("other", "v");
  a.del("other");
  pass(2min, 1s);
  REQUIRE(status(c).horizon >= written);
  send_away(c);
  erase(a, key_of("k"));
  pass(370s, 1s);
  REQUIRE(stored(a) == 0);
  bring_back(c);
  // The horizon moves again, and soon purges the value. Look before that.
  for (int second = 0; second < 20 && stored(a) == 0; ++second) pass(1s);
  CHECK(stored(a) == 1);
  CHECK(ttl_of(a, key_of("k")) == "absent");
  check_agreement();
}

TEST_CASE_FIXTURE(Fleet, "what a host wrote without knowing the limit is brought within it") {
  send_away(c);
  put(c, key_of("older"), "precious");
  pass(2s);
  declare(a, 60s);
  pass(2s);
  put(c, key_of("deleted"));
  put_field(c, key_of("hash"));
  pass(2s);
  put(a, key_of("deleted"));
  erase(a, key_of("deleted"));
  pass(5min, 1s);
  REQUIRE(stored(a) == 0);
  put(c, key_of("young"));
  CHECK(ttl_of(c, key_of("young")) == "for ever");

  bring_back(c);
  check_agreement();
  for (auto* host : {&a, &b, &c}) {
    CHECK(ttl_of(*host, key_of("young")) == "40");
    CHECK(stored(*host) == 1);
  }
  CHECK(c.store.rescued.size() == 2);  // With the field.
  CHECK(c.store.rescued.begin()->second.value == "precious");
  CHECK(c.has_noticed("starling conflicts rescue list"));
}

TEST_CASE_FIXTURE(Fleet, "peers accept the increment of a string that max_ttl has shortened") {
  send_away(c);
  declare(a, 600s);
  pass(2s);
  put(c, key_of("n"), "5");
  bring_back(c);
  check_agreement();
  REQUIRE(a.store.records.at(key_of("n")).head.kind == core::ChangeKind::ttl_limit);

  increment(a, key_of("n"));
  check_agreement();
  CHECK(stored(b) == 3);  // The string, the share and the copy of the TTL.
}

TEST_CASE_FIXTURE(Fleet, "of two limits that were declared apart, the shorter one counts") {
  send_away(c);
  declare(a, 60s);
  declare(c, 1h);
  pass(1s);
  put(c, key_of("k"));
  bring_back(c);
  check_agreement();
  for (auto* host : {&a, &b, &c}) {
    CHECK(status(*host).max_ttl_seconds[sessions] == 60);
    CHECK(ttl_of(*host, key_of("k")) == "40");
  }
}

TEST_CASE_FIXTURE(Fleet, "a longer limit counts for writes after the last confirmation") {
  const auto raise = [&](std::uint64_t seconds, const core::Bytes& wanted) {
    send_away(c);
    change_limit(a, seconds);
    pass(5s);
    CHECK(status(b).max_ttls[sessions].awaited == std::vector<core::NodeId>{{3}});
    put(b, key_of("before"), "1");
    increment(b, key_of("before"));
    pass(1s);
    bring_back(c);
    pass(9s);
    put(b, key_of("after"));
    increment(b, key_of("before"));
    pass(250ms);
    expire(c, key_of("before"), 0);
    CHECK(ttl_of(c, key_of("after")) == wanted);
    return ttl_of(c, key_of("before"));
  };
  declare(a, 60s);
  pass(1s);
  CHECK(raise(3600, "3600") == "50");
  CHECK(raise(0, "for ever") == "3590");

  FakeHost joiner{4, {1}};
  add(joiner);
  check_agreement();
  CHECK(ttl_of(joiner, key_of("after")) == "for ever");
  CHECK(status(joiner).live_records[core::documents] == 4);  // Two limits, and their ends.

  change_limit(b, 60);
  check_agreement();
  CHECK(status(joiner).max_ttl_seconds[sessions] == 60);
}

TEST_CASE_FIXTURE(Fleet, "a member that has confirmed no longer purges by the old limit") {
  declare(a, 8s);
  pass(1s);
  send_away(c);
  change_limit(a, 0);
  pass(1s);
  put(b, key_of("k"));
  erase(b, key_of("k"));
  pass(40s, 1s);
  CHECK(stored(b) == 1);
}

TEST_CASE("after a restart the limit is in force, whether the walk had ended or not") {
  FakeHost before{1};
  before.start();
  declare(before, 60s);
  for (int turn = 0; turn < 10; ++turn) before.pass(100ms);
  Persisted persisted;
  persisted.live_records = before.store.tree({}).live_records;
  SUBCASE("it had") {
    persisted.max_ttl_seconds = core::decode_by_space(before.store.meta.at(ports::Meta::max_ttl));
    CHECK(persisted.max_ttl_seconds[sessions] == 60);
  }
  SUBCASE("it had not") {}
  FakeHost after{1, {}, persisted};
  after.store = before.store;
  after.now = before.now;
  after.start();
  after.pass(1s);
  put(after, key_of("k"));
  CHECK(ttl_of(after, key_of("k")) == "60");
}

TEST_CASE_FIXTURE(Fleet, "a node whose clock is known to be ahead lets nothing age") {
  FakeHost fourth{4, {1}};
  add(fourth);
  declare(a, 1h);
  put(a, key_of("k"));
  pass(10s, 1s);
  a.now.wall.ms += 5 * 60 * static_cast<std::int64_t>(minute_ms);
  pass(20s, 1s);
  CHECK(status(a).refuses_writes == "");
  CHECK(stored(a) == 1);
}

}
TEST_CASE_FIXTURE(Fleet, "a new limit does not put expired collections on the rescue list") {
  auto ttl = 5s;
  auto since_expiry = 2s;
  SUBCASE("their TTL records obey the limit") {}
  SUBCASE("their TTL records break the limit") { ttl = 30s; }
  SUBCASE("their TTL records have aged") { since_expiry = 120s; }
  send_away(c);  // Nothing is purged.
  put_field(a, key_of("hash"));
  increment(a, key_of("counter"));
  for (const auto* name : {"hash", "counter"})
    expire(a, key_of(name), static_cast<std::uint64_t>(ttl / 1ms));
  pass(ttl + since_expiry, 1s);
  REQUIRE(stored(b) == 4);

  declare(a, 20s);
  pass(90s, 1s);
  for (auto* host : {&a, &b}) {
    CHECK(stored(*host) == 0);
    CHECK(host->store.rescued.empty());
  }
  bring_back(c);
  check_agreement();
}

}
