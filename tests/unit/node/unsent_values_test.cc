// Numbers that are set and then given a TTL: what peers see of them, and how many records remain.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "core/key.h"
#include "replica/state/dead_records.h"
#include "unit/node/fake_pair.h"

namespace starling::node::unsent_values_test {
namespace {

using namespace std::chrono_literals;
using crdt::Type;
using testing::answer;
using testing::FakeHost;

const auto key = core::encode_key("seen");
constexpr std::uint64_t month_ms = 30ULL * 24 * 3600 * 1000;

void change(FakeHost& host, const std::function<void(RecordAccess&)>& how, Ack ack = Ack::fast) {
  const auto body = [&](RecordAccess& records) {
    how(records);
    return core::Bytes{"OK"};
  };
  host.call({key}, true, body, ack);
}

std::ptrdiff_t ttl_records_of(const FakeHost& host) {
  return std::ranges::count_if(host.store.records,
                               [](const auto& one) { return core::is_ttl_record(one.first); });
}

// Host `a` writes a string or a field.
struct Hosts : testing::FakePair {
  explicit Hosts(Type type_ = Type::string) : type{type_} {
    start();
    pass(10s + 100ms, 100ms);
  }

  void set(int number, Ack ack = Ack::fast) {
    const auto text = std::to_string(number);
    const auto write = [&](RecordAccess& records) {
      if (type == Type::string) return records.put(key, text, 0);
      records.collection(key).put(type, {"f", text});
    };
    change(a, write, ack);
    carry();
  }

  void expire() {
    change(a, [&](RecordAccess& records) {
      const auto end_ms = records.now_ms() + month_ms;
      if (type == Type::string) return void(records.amend(key, end_ms));
      records.collection(key).amend_field("f", end_ms);
    });
    carry();
  }

  // Each number is sent before it gets its TTL.
  void set_and_expire_late(int rounds) {
    for (int round = 0; round < rounds; ++round) {
      set(round);
      pass(500ms);
      expire();
      pass(500ms);
    }
  }

  // Other writes of `a`, each of about a hundred bytes.
  void write_others(int count) {
    for (int at = 0; at < count; ++at) a.set("other" + std::to_string(at), std::string(40, 'v'));
  }

  core::Record record_on(const FakeHost& host) const {
    const auto record_key =
        type == Type::string ? key : crdt::element_key(key, core::Kind::field, "f");
    const auto found = host.store.records.find(record_key);
    return found == host.store.records.end() ? core::Record{} : found->second;
  }

  // Delivers one frame at a time, and checks that `b` never holds a value without a TTL.
  void carry_and_watch() {
    for (int step = 0; step < 50; ++step) {
      a.pass(1ms);
      b.pass(1ms);
      for (auto& frame : std::exchange(a.frames, {})) {
        b.deliver(FrameReceived{{1}, std::move(frame.frame)});
        const auto head = record_on(b).head;
        REQUIRE((!head.stamp.origin || head.expiry_ms != 0));
      }
      carry();
    }
    CHECK(record_on(b).head == record_on(a).head);
  }

  Type type;
};

TEST_CASE("a number that is set and given a TTL again and again gains no records") {
  for (const auto type : {Type::string, Type::hash}) {
    Hosts hosts{type};
    SUBCASE("while the peer is linked") {}
    SUBCASE("while the peer is off") { hosts.partition(); }
    for (int round = 0; round < 50; ++round) {
      hosts.set(round);
      hosts.a.pass(1ms);
      hosts.expire();
      hosts.pass(199ms, 199ms);
    }
    if (hosts.is_cut) hosts.link();
    hosts.pass(10s);
    CHECK(hosts.record_on(hosts.b).head == hosts.record_on(hosts.a).head);
    CHECK(hosts.record_on(hosts.b).head.expiry_ms != 0);
    CHECK(ttl_records_of(hosts.a) == 0);
    CHECK(ttl_records_of(hosts.b) == 0);
  }
}

TEST_CASE("a node without peers needs no TTL record, however late the TTL comes") {
  FakeHost host{1};
  host.start();
  for (int round = 0; round < 5; ++round) {
    host.set("seen", std::to_string(round), Ack::durable);
    host.pass(1s);
    change(host, [](RecordAccess& records) { records.amend(key, records.now_ms() + month_ms); });
  }
  CHECK(host.store.records.at(key).head.expiry_ms != 0);
  CHECK(ttl_records_of(host) == 0);
}

TEST_CASE("from the second round on, the rumour of a durable number waits briefly for its TTL") {
  Hosts hosts;
  for (int round = 0; round < 10; ++round) {
    hosts.set(round, Ack::durable);
    hosts.a.pass(2ms);
    hosts.carry();
    hosts.expire();
    hosts.pass(48ms, 24ms);
  }
  CHECK(ttl_records_of(hosts.b) == 1);

  hosts.set(10, Ack::durable);
  CHECK(hosts.record_on(hosts.b).value == "9");
  hosts.pass(10ms, 10ms);
  CHECK(hosts.record_on(hosts.b).value == "10");
}

TEST_CASE("a peer never gets a withheld value, even if other messages lie before its TTL") {
  for (const auto type : {Type::string, Type::hash}) {
    Hosts hosts{type};
    hosts.write_others(30);
    hosts.set(1);
    hosts.write_others(100);
    hosts.expire();
    hosts.carry_and_watch();
    CHECK(ttl_records_of(hosts.b) == 0);
    CHECK(hosts.b.node.status(hosts.b.now).counters.rumours_missed == 0);
  }
}

TEST_CASE("a withheld value is not sent if it becomes durable before its TTL is stored") {
  Hosts hosts;
  hosts.set(1);
  hosts.a.accepts_batches = false;
  hosts.expire();
  hosts.pass(20ms, 10ms);
  CHECK_FALSE(hosts.record_on(hosts.b).head.stamp.origin);
  hosts.a.accepts_batches = true;
  hosts.a.write_now(hosts.a.stalled.front());
  hosts.carry_and_watch();
  CHECK(ttl_records_of(hosts.b) == 0);
}

TEST_CASE("a number gets a TTL record if an increment could miss its TTL") {
  Hosts hosts;
  hosts.set(1);
  SUBCASE("it has been sent") { hosts.pass(20ms, 10ms); }
  SUBCASE("it has an increment") {
    change(hosts.a, [](RecordAccess& records) {
      records.collection(key).add(crdt::Decimal::from_integer(1));
    });
  }
  SUBCASE("too much was written since") { hosts.write_others(500); }
  SUBCASE("its cut has ended") {
    hosts.partition();
    hosts.pass(1s);
  }
  hosts.expire();
  CHECK(ttl_records_of(hosts.a) == 1);
}

TEST_CASE("the TTL records of replaced numbers are purged like tombstones") {
  for (const auto type : {Type::string, Type::hash}) {
    Hosts hosts{type};
    hosts.set_and_expire_late(100);
    hosts.pass(3min);
    for (auto* const host : {&hosts.a, &hosts.b}) {
      CHECK(ttl_records_of(*host) == 1);
      CHECK(hosts.record_on(*host).head.expiry_ms != 0);
      CHECK(host->node.status(host->now).dead_bytes == 0);
      CHECK(host->node.status(host->now).counters.lost_below_horizon == 0);
    }
  }
}

TEST_CASE("while a member is off, those records count as dead heads, also after a restart") {
  for (const auto type : {Type::string, Type::hash}) {
    Hosts hosts{type};
    hosts.partition();
    hosts.set_and_expire_late(1);
    for (int round = 0; round < 100; ++round) {
      hosts.set(round);
      hosts.pass(1s);
      hosts.expire();
    }
    const auto bytes = 99 * core::footprint(key, 0);
    CHECK(ttl_records_of(hosts.a) >= 100);
    CHECK(hosts.a.node.status(hosts.a.now).dead_bytes >= bytes);
    CHECK(replica::DeadRecords{hosts.a.store.tree({})}.heads().total() >= bytes);

    hosts.link();
    hosts.pass(4min);
    CHECK(ttl_records_of(hosts.a) == 1);
    CHECK(ttl_records_of(hosts.b) == 1);
  }
}

TEST_CASE("an increment that a replacement has not seen keeps the old TTL record") {
  for (const auto type : {Type::string, Type::hash}) {
    Hosts hosts{type};
    hosts.set_and_expire_late(1);
    hosts.partition();
    change(hosts.b, [&](RecordAccess& records) {
      const auto one = crdt::Decimal::from_integer(1);
      auto& number = records.collection(key);
      type == Type::string ? number.add(one) : number.add_to_field("f", one);
    });
    hosts.set(5);
    hosts.pass(1min);
    hosts.link();
    hosts.pass(4min);
    for (auto* const host : {&hosts.a, &hosts.b}) {
      CHECK(ttl_records_of(*host) == 1);
      CHECK(host->node.status(host->now).counters.lost_below_horizon == 0);
      CHECK(host->node.status(host->now).counters.same_stamp_conflicts == 0);
    }

    // Now the replacement has seen the increment.
    hosts.set(6);
    hosts.pass(3min);
    CHECK(ttl_records_of(hosts.b) == 0);
  }
}

}
}
