// Keys with elements on real nodes: what two hosts get when they act concurrently, and what is left
// in their stores afterwards.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <string>

#include "core/limits.h"
#include "core/prng.h"
#include "fake_pair.h"
#include "replica/limits.h"
#include "replica/write/list.h"

namespace starling::node::collections_test {
namespace {

using namespace std::chrono_literals;
using crdt::Decimal;
using crdt::Type;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;

const auto k = core::encode_key("k");
constexpr auto until_purged = 150s;

// Runs a call on `k` to its end.
core::Bytes run(FakeHost& host, bool is_write, std::function<core::Bytes(RecordAccess&)> body) {
  auto reply = host.call({k}, is_write, std::move(body));
  const auto ticket = host.tickets;
  for (int turns = 0; !reply && turns < 1000; ++turns) {
    host.pass(1ms);
    reply = host.reply_to(ticket);
  }
  REQUIRE(reply);
  return answer(reply);
}

void change(FakeHost& host, const std::function<void(RecordAccess&)>& how) {
  host.pass(2ms);  // The order of the calls is that of their stamps.
  CHECK(run(host, true, [&](RecordAccess& records) {
          how(records);
          return core::Bytes{};
        }) == "");
}

void hset(FakeHost& host, const std::string& name, const std::string& value) {
  change(host, [&](auto& records) { records.collection(k).put(Type::hash, {name, value}); });
}
void hdel(FakeHost& host, const std::string& name) {
  change(host, [&](auto& records) { records.collection(k).erase(Type::hash, name); });
}
void del(FakeHost& host) {
  change(host, [](auto& records) { records.erase(k); });
}
void incr(FakeHost& host, std::int64_t amount) {
  change(host, [&](auto& records) { records.collection(k).add(Decimal::from_integer(amount)); });
}
void expire(FakeHost& host, std::chrono::milliseconds ttl) {
  change(host, [&](auto& records) {
    records.amend(k, ttl == 0ms ? 0 : records.now_ms() + static_cast<std::uint64_t>(ttl.count()));
  });
}
void fill(FakeHost& host, Type type, int count) {
  for (int first = 0; first < count; first += 1000) {
    change(host, [&](auto& records) {
      for (int i = first; i < std::min(count, first + 1000); ++i) {
        records.collection(k).put(type,
                                  {.name = std::to_string(i), .score = static_cast<double>(i)});
      }
    });
  }
}

// Runs `how` on `k` and the time. Returns the rows that its last run has used.
std::uint64_t rows_for(FakeHost& host, const std::function<void(Collection&, std::uint64_t)>& how) {
  std::uint64_t rows = 0;
  change(host, [&](RecordAccess& records) {
    how(records.collection(k), records.now_ms());
    rows = records.rows_used();
  });
  return rows;
}

// The type, the size and the contents of `k`.
std::string read(FakeHost& host) {
  return run(host, false, [](RecordAccess& records) {
    const auto [type, expiry_ms, size] = records.describe(k);
    std::string text{crdt::name_of(type)};
    if (const auto* string = records.get(k)) text += " " + string->value;
    if (type > Type::string) {
      text += " " + std::to_string(size);
      records.collection(k).each(type, {}, 0, [&](const replica::Element& element) {
        text += " " + core::Bytes{element.name} + "=" + core::Bytes{element.value};
        return true;
      });
    }
    return expiry_ms == 0 ? text : text + ", expires";
  });
}

struct Hosts : FakePair {
  Hosts() {
    start();
    pass(5s);
  }
  // Both clocks move, so that the order of the calls is that of their stamps.
  FakeHost& then(FakeHost& host) {
    pass(20ms, 10ms);
    return host;
  }
  void rejoin() {
    link();
    pass(20s);
  }
  std::string read_both() {
    const auto here = read(a);
    CHECK(read(b) == here);
    return here;
  }
  void expect_empty_stores() {
    pass(until_purged);
    CHECK(a.store.records.empty());
    CHECK(b.store.records.empty());
  }
};

TEST_CASE("fields that two hosts write at once are all kept") {
  Hosts hosts;
  hosts.partition();
  hset(hosts.a, "f", "1");
  hset(hosts.a, "g", "1");
  hset(hosts.then(hosts.b), "g", "2");
  hset(hosts.b, "h", "2");
  hosts.rejoin();
  CHECK(hosts.read_both() == "hash 3 f=1 g=2 h=2");
  CHECK(hosts.a.store.conflicts.size() + hosts.b.store.conflicts.size() > 0);
}

TEST_CASE("DEL ends the earlier fields, and the journal has those that it had not seen") {
  Hosts hosts;
  hset(hosts.a, "seen", "1");
  hosts.pass(100ms, 10ms);
  hosts.partition();
  hset(hosts.a, "unseen", "2");
  del(hosts.then(hosts.b));
  hset(hosts.then(hosts.a), "later", "3");
  hosts.rejoin();
  CHECK(hosts.read_both() == "hash 1 later=3");
  REQUIRE(!hosts.a.store.conflicts.empty());
  for (auto* host : {&hosts.a, &hosts.b}) {
    for (const auto& conflict : host->store.conflicts)
      CHECK(conflict.record.value.substr(core::generation_bytes_min) == "2");
  }
  hdel(hosts.a, "later");
  hosts.expect_empty_stores();
}

TEST_CASE("cuts before a DEL keep the fields, so that a host which has not got it yet is equal") {
  Hosts hosts;
  hset(hosts.a, "f", "1");
  hosts.pass(5s);
  const auto root_of = [](FakeHost& host) { return host.node.status(host.now).root; };
  hosts.hold();
  del(hosts.a);
  hosts.pass(100ms, 10ms);
  REQUIRE(hosts.a.store.records.size() == 1);  // The base record.
  CHECK(root_of(hosts.a).value() == root_of(hosts.b).value());
}

TEST_CASE("a dead field displaces an older tombstone only until its cut has passed") {
  for (const bool is_late : {false, true}) {
    CAPTURE(is_late);
    Hosts hosts;
    hset(hosts.a, "f", "1");
    hset(hosts.a, "g", "1");
    hdel(hosts.a, "f");
    hosts.pass(2s);
    hosts.partition();
    hset(hosts.a, "f", "2");
    del(hosts.then(hosts.b));
    if (is_late) hosts.pass(3s);
    hosts.link();
    hosts.pass(100ms, 10ms);
    CHECK(hosts.b.store.records.contains(crdt::element_key(k, core::Kind::field, "f")) == is_late);
    hosts.pass(20s);
    CHECK(hosts.read_both() == "none");
    hosts.expect_empty_stores();
  }
}

TEST_CASE("a TTL ends fields that its host had not seen, but beats no DEL") {
  Hosts hosts;
  hset(hosts.a, "f", "1");
  hosts.pass(1s);
  hosts.partition();
  SUBCASE("unseen fields") {
    expire(hosts.a, 40s);
    hset(hosts.then(hosts.b), "g", "2");
    hosts.rejoin();
    CHECK(hosts.read_both() == "hash 2 f=1 g=2, expires");
    hosts.pass(25s);
    CHECK(hosts.read_both() == "none");
    hosts.expect_empty_stores();
  }
  SUBCASE("an unseen delete") {
    del(hosts.b);
    hset(hosts.b, "g", "2");
    expire(hosts.then(hosts.a), 5s);
    hosts.rejoin();
    CHECK(hosts.read_both() == "hash 1 g=2");
  }
}

TEST_CASE("a key that has expired or was emptied begins anew, without its TTL") {
  Hosts hosts;
  hset(hosts.a, "old", "1");
  expire(hosts.a, 2s);
  SUBCASE("expired") { hosts.pass(3s); }
  SUBCASE("emptied") { hdel(hosts.a, "old"); }
  hset(hosts.a, "new", "2");
  hosts.pass(100ms);
  CHECK(hosts.read_both() == "hash 1 new=2");
  expire(hosts.b, 1000s);
  hosts.pass(until_purged);
  CHECK(hosts.read_both() == "hash 1 new=2, expires");
}

TEST_CASE("a call reads a key that two hosts have created after it has changed its TTL") {
  Hosts hosts;
  const auto hsetex = [](FakeHost& host, core::BytesView name, std::uint64_t ttl_ms) {
    change(host, [&](auto& records) {
      records.collection(k).put(Type::hash, {name, "1", 0, records.now_ms() + ttl_ms});
    });
  };
  hosts.partition();
  hsetex(hosts.b, "short", 30'000);
  hosts.pass(2s);
  hsetex(hosts.a, "long", 100'000);
  hsetex(hosts.a, "longest", 200'000);
  hosts.rejoin();
  hosts.pass(10s);
  hdel(hosts.a, "longest");
  change(hosts.a, [](RecordAccess& records) {
    records.amend(k, records.now_ms() + 5'000);
    CHECK((records.describe(k).size == 1 || records.has_cache_misses()));
  });
}

TEST_CASE("a TTL that another host has prolonged just before its end is not lost") {
  Hosts hosts;
  hset(hosts.a, "f", "1");
  expire(hosts.a, 10s);
  hosts.pass(1s);
  hosts.partition();
  expire(hosts.b, 0ms);
  hosts.pass(100s);
  CHECK(read(hosts.a) == "none");
  hosts.rejoin();
  CHECK(hosts.read_both() == "hash 1 f=1");
}

TEST_CASE("a read does not walk over dead fields") {
  Hosts hosts;
  hosts.partition();
  fill(hosts.a, Type::hash, 1000);
  SUBCASE("of an expired key") { expire(hosts.a, 100ms); }
  SUBCASE("with TTLs of their own") {
    hset(hosts.a, "live", "0");
    change(hosts.a, [](auto& records) {
      for (int i = 0; i < 1000; ++i)
        records.collection(k).amend_field(std::to_string(i), records.now_ms() + 100);
    });
  }
  hosts.pass(1s);
  hset(hosts.a, "live", "1");
  CHECK(read(hosts.a) == "hash 1 live=1");
  CHECK(rows_for(hosts.a, [](auto& key, auto) {
          key.each(Type::hash, {}, 0, [](auto&) { return true; });
        }) < 300);
  hosts.rejoin();
  CHECK(hosts.read_both() == "hash 1 live=1");
  hdel(hosts.b, "live");
  hosts.expect_empty_stores();
}

TEST_CASE("while a member is away, a window of a rate limiter costs no more than earlier ones") {
  Hosts hosts;
  hosts.partition();
  const auto one = Decimal::from_integer(1);
  std::function<void(Collection&, std::uint64_t)> window;
  SUBCASE("INCR, EXPIRE") {
    window = [&](auto& key, auto now_ms) {
      key.add(one);
      key.amend(now_ms + 1);
    };
  }
  SUBCASE("SET EX, INCR") {
    window = [&](auto& key, auto now_ms) {
      key.replace({{.expiry_ms = now_ms + 1}, "0"});
      key.add(one);
    };
  }
  SUBCASE("ZINCRBY, EXPIRE") {
    window = [&](auto& key, auto now_ms) {
      key.add_to_score("m", 1);
      key.amend(now_ms + 1);
    };
  }
  SUBCASE("HINCRBY, HEXPIRE") {
    window = [&](auto& key, auto now_ms) {
      key.add_to_field("f", one);
      key.amend_field("f", now_ms + 1);
    };
  }
  SUBCASE("HSETEX, HINCRBY") {
    window = [&](auto& key, auto now_ms) {
      key.put(Type::hash, {"f", "0", 0, now_ms + 1});
      key.add_to_field("f", one);
    };
  }
  std::uint64_t rows[4]{};
  for (int i = 0; i < 320; ++i) rows[i / 80] += rows_for(hosts.a, window);
  CHECK(rows[3] < rows[1] * 5 / 4);
  hosts.b.pass(640ms);
  hosts.rejoin();
  CHECK(hosts.read_both() == "none");
  hosts.expect_empty_stores();
}

TEST_CASE("a read does not walk over the TTL records of a field's former values") {
  Hosts hosts;
  for (int i = 0; i < 400; ++i) {
    hset(hosts.a, "seen", "1");
    rows_for(hosts.a, [](auto& key, auto now_ms) { key.amend_field("seen", now_ms + 3'600'000); });
  }
  hosts.b.pass(1600ms);
  hosts.pass(5s);
  for (auto* host : {&hosts.a, &hosts.b}) {
    CHECK(rows_for(*host, [](auto& key, auto) {
            key.each(Type::hash, {}, 0, [](auto&) { return true; });
          }) < 50);
  }
}

TEST_CASE("a hash with many dead fields and shares reads like a map") {
  Hosts hosts;
  core::Prng prng{1};
  struct Field {
    int value = 0;
    std::uint64_t expiry_ms = 0;
  };
  std::map<std::string, Field> fields;
  std::uint64_t expiry_ms = 0;
  for (int round = 0; round < 40; ++round) {
    auto& host = prng.chance(1, 2) ? hosts.a : hosts.b;
    for (int i = 0; i < 30; ++i) {
      const auto dice = prng.below(100);
      const auto name = std::to_string(prng.below(prng.chance(2, 3) ? 2 : 50));
      std::uint64_t now_ms = 0;
      std::string found;
      rows_for(host, [&](auto& key, auto now) {
        now_ms = now;
        found.clear();
        key.each(Type::hash, {}, 0, [&](auto& one) {
          return !found.append(one.name).append("=").append(one.value.substr(0, 3)).empty();
        });
        if (dice < 40) return key.add_to_field(name, Decimal::from_integer(1));
        if (dice < 55) return void(key.put(Type::hash, {name, "0"}));
        if (dice < 65)
          return void(
              key.put(Type::hash, {"large" + name, "100" + core::Bytes(30'000, ' '), 0, now + 9}));
        if (dice < 75) return void(key.erase(Type::hash, name));
        if (dice < 97 && key.find(Type::hash, name)) key.amend_field(name, now + 5);
        if (dice >= 97 && !found.empty()) key.amend(now + 30);
      });
      std::erase_if(fields, [&](const auto& one) {
        return crdt::is_over(crdt::earlier_end(expiry_ms, one.second.expiry_ms), now_ms);
      });
      std::string expected;
      for (const auto& [one, field] : fields) expected += one + "=" + std::to_string(field.value);
      REQUIRE(found == expected);
      if (fields.empty()) expiry_ms = 0;
      if (dice < 40) {
        ++fields[name].value;
      } else if (dice < 55) {
        fields[name] = {};
      } else if (dice < 65) {
        fields["large" + name] = {100, now_ms + 9};
      } else if (dice < 75) {
        fields.erase(name);
      } else if (dice >= 97) {
        expiry_ms = now_ms + 30;
      } else if (fields.contains(name)) {
        fields[name].expiry_ms = now_ms + 5;
      }
    }
    auto& other = &host == &hosts.a ? hosts.b : hosts.a;
    other.pass(host.now.instant - other.now.instant);
    hosts.pass(4s);
  }
  del(hosts.a);
  hosts.expect_empty_stores();
}

TEST_CASE("SCAN lists no hash whose last field has expired") {
  Hosts hosts;
  rows_for(hosts.a,
           [](auto& key, auto now_ms) { key.put(Type::hash, {"f", "v", 0, now_ms + 3'600'000}); });
  rows_for(hosts.a, [](auto& key, auto now_ms) { key.amend_field("f", now_ms + 50); });
  hosts.pass(1s);
  const auto& entry = hosts.a.store.records.at(core::metadata_key(k)).value;
  CHECK(crdt::KeyMetadata::decode(entry).type_at(core::hlc_of(hosts.a.now.wall).ms()) ==
        Type::none);
}

TEST_CASE("SET replaces the increments that its host had seen, and no others") {
  Hosts hosts;
  incr(hosts.a, 1);
  incr(hosts.b, 10);
  hosts.pass(1s);
  CHECK(hosts.read_both() == "string 11");
  hosts.partition();
  incr(hosts.a, 100);
  hosts.then(hosts.b).set("k", "1000");
  incr(hosts.b, 10000);
  hosts.rejoin();
  CHECK(hosts.read_both() == "string 11100");
  hosts.pass(until_purged);
  CHECK(hosts.read_both() == "string 11100");
  del(hosts.a);
  hosts.expect_empty_stores();
}

TEST_CASE("DEL takes more shares than one call may change, and none that arrive after it" *
          doctest::test_suite("large")) {
  Hosts hosts;
  hosts.partition();
  const auto one = Decimal::from_integer(1);
  for (std::size_t first = 0; first <= core::limits::call_records_max; first += 1000) {
    change(hosts.a, [&](auto& records) {
      for (auto i = first; i < first + 1000; ++i) {
        records.collection(k).add_to_field(std::to_string(i), one);
      }
    });
  }
  change(hosts.b, [&](auto& records) { records.collection(k).add_to_field("9", one); });
  change(hosts.a, [&](auto& records) {
    records.erase(k);
    records.collection(k).add_to_field("5", one);
  });
  // The answer has waited for all of it.
  CHECK(std::ranges::count_if(hosts.a.store.records, [](const auto& entry) {
          return core::is_element(entry.first) && !entry.second.head.is_reset();
        }) == 1);
  hosts.link();
  hosts.pass(60s, 50ms);
  CHECK(hosts.read_both() == "hash 2 5=1 9=1");
}

TEST_CASE("WATCH sees a field of which only the tombstone is stored") {
  Hosts hosts;
  auto* writer = &hosts.a;
  SUBCASE("from this host") {}
  SUBCASE("from a peer") { writer = &hosts.b; }
  replica::KeyWatch watch;
  const auto look = [&] {
    return run(hosts.a, false, [&](RecordAccess& records) {
      watch = records.watch(k);
      return std::to_string(records.last_change(k).hlc.value);
    });
  };
  const auto before = look();
  rows_for(*writer, [](auto& key, auto) {
    key.put(Type::hash, {"f", "1"});
    key.erase(Type::hash, "f");
  });
  hosts.pass(1s);
  CHECK(look() != before);
}

TEST_CASE("increments that a text hides are in the journal") {
  Hosts hosts;
  hosts.partition();
  incr(hosts.a, 5);
  hosts.then(hosts.b).set("k", "text");
  hosts.rejoin();
  CHECK(hosts.read_both() == "string text");
  REQUIRE(!hosts.a.store.conflicts.empty());
  CHECK(core::is_share(hosts.a.store.conflicts.back().key));
}

TEST_CASE("a type stays hidden when the winner loses its newest element") {
  Hosts hosts;
  hosts.partition();
  hset(hosts.a, "old", "1");
  hosts.pass(1s);
  incr(hosts.b, 5);
  hset(hosts.then(hosts.a), "new", "2");
  hosts.rejoin();
  CHECK(hosts.read_both() == "hash 2 new=2 old=1");
  SUBCASE("removed") { hdel(hosts.a, "new"); }
  SUBCASE("expired") {
    rows_for(hosts.a, [](auto& key, auto now_ms) { key.amend_field("new", now_ms + 50); });
  }
  hosts.pass(1s);
  CHECK(hosts.read_both() == "hash 1 old=1");
}

TEST_CASE("a value that has lost to another type does not return when the winner ends") {
  const std::function<void(FakeHost&)> losers[] = {
      [](auto& host) { host.set("k", "text"); }, [](auto& host) { incr(host, 5); },
      [](auto& host) { hset(host, "f", "1"); }, [](auto& host) { fill(host, Type::set, 300); },
      [](auto& host) { rows_for(host, [](auto& key, auto) { key.add_to_score("m", 1); }); }};
  for (const auto& write_loser : losers) {
    for (const bool expires : {false, true}) {
      Hosts hosts;
      hosts.partition();
      write_loser(hosts.b);
      hosts.pass(2s);
      rows_for(hosts.a, [](auto& key, auto) {
        for (const auto* job : {"1", "2"}) replica::List{key}.push({}, job);
      });
      if (expires) expire(hosts.a, 35s);
      hosts.rejoin();
      hosts.pass(10s);
      CHECK(hosts.read_both().starts_with("list 2"));
      CHECK(!hosts.b.store.conflicts.empty());
      hosts.partition();
      if (!expires) {
        rows_for(hosts.a, [](auto& key, auto) { replica::List{key}.pop(crdt::ListEnd::left); });
        rows_for(hosts.b, [](auto& key, auto) { replica::List{key}.pop(crdt::ListEnd::right); });
      }
      hosts.rejoin();
      CHECK(hosts.read_both() == "none");
      hosts.expect_empty_stores();
    }
  }
}

TEST_CASE("a withdrawn element keeps its stamp, so it loses to every later write") {
  Hosts hosts;
  fill(hosts.a, Type::set, 1);
  const auto record_key = crdt::element_key(k, core::Kind::member, "0");
  const auto written = hosts.a.store.records.at(record_key).head.stamp;
  fill(hosts.b, Type::zset, 1);
  hosts.pass(20s);
  const auto& head = hosts.b.store.records.at(record_key).head;
  CHECK(head.is_amended());
  CHECK(head.stamp == written);
}

TEST_CASE("a withdrawal is not reported as an expiry") {
  Hosts hosts;
  hosts.a.deliver(Listen{.to_changes = true});
  hosts.partition();
  hosts.a.set("k", "text");
  hset(hosts.then(hosts.b), "f", "1");
  hosts.rejoin();
  REQUIRE(hosts.a.store.records.at(k).head.is_amended());
  for (const auto& changed : hosts.a.changed) {
    for (const auto& one : changed.changes) CHECK(one.how != KeysChanged::How::expired);
  }
}

TEST_CASE("a host withdraws a hidden value while the other host is offline") {
  for (const bool is_own : {false, true}) {
    Hosts hosts;
    hset(hosts.a, "f", "1");
    rows_for(hosts.b, [](auto& key, auto) {
      for (const auto* job : {"1", "2", "3"}) replica::List{key}.push({}, job);
    });
    hosts.pass(100ms, 10ms);
    hosts.partition();
    hosts.pass(125s);
    auto& host = is_own ? hosts.a : hosts.b;
    for (int job = 0; job < 3; ++job)
      rows_for(host, [](auto& key, auto) { replica::List{key}.pop({}); });
    CHECK(read(host) == "none");
    hosts.rejoin();
    hosts.expect_empty_stores();
  }
}

TEST_CASE("a late withdrawal journals the increments that it takes, and leaves later ones") {
  Hosts hosts;
  incr(hosts.b, 5);
  hosts.pass(1ms, 1ms);
  rows_for(hosts.a, [](auto& key, auto) { replica::List{key}.push({}, "job"); });
  hosts.pass(100ms, 10ms);
  REQUIRE(hosts.read_both().starts_with("list 1"));
  hosts.partition();
  rows_for(hosts.b, [](auto& key, auto) { replica::List{key}.pop({}); });
  incr(hosts.b, 100);
  hosts.pass(125s);
  hosts.b.store.conflicts.clear();  // As after seven days.
  hosts.rejoin();
  CHECK(hosts.read_both() == "string 100");
  REQUIRE(hosts.b.store.conflicts.size() == 1);
  const auto& lost = hosts.b.store.conflicts.front();
  CHECK(crdt::share_in(core::split_element(lost.key), lost.record)->gain() ==
        crdt::Amount{Decimal::from_integer(5)});
}

TEST_CASE("each type conflict of a counter leaves its own journal entry, which can be restored") {
  Hosts hosts;
  std::set<core::Stamp> stamps;
  for (const int amount : {5, 30}) {
    hosts.partition();
    incr(hosts.b, amount);
    incr(hosts.b, amount);
    hosts.pass(1ms, 1ms);
    rows_for(hosts.a, [](auto& key, auto) { replica::List{key}.push({}, "job"); });
    hosts.rejoin();
    hosts.pass(30s);
    REQUIRE_FALSE(hosts.b.store.conflicts.empty());
    const auto lost = hosts.b.store.conflicts.back();
    const auto record_key = core::split_element(lost.key);
    REQUIRE(crdt::is_well_formed(record_key, lost.record));
    CHECK(crdt::share_in(record_key, lost.record)->gain().decimal ==
          Decimal::from_integer(2 * amount));
    CHECK(stamps.insert(lost.record.head.stamp).second);
    rows_for(hosts.a, [](auto& key, auto) { replica::List{key}.pop({}); });
    hosts.pass(100ms, 10ms);
  }
}

TEST_CASE("a DEL of only some hidden increments leaves one journal entry, for the rest") {
  Hosts hosts;
  incr(hosts.b, 5);
  hosts.pass(1s);
  hosts.hold();
  del(hosts.a);
  incr(hosts.then(hosts.b), 30);
  // This stands for the push of a third host, which arrives before the DEL.
  rows_for(hosts.b, [](auto& key, auto) { replica::List{key}.push({}, "job"); });
  hosts.pass(20ms, 10ms);
  REQUIRE_FALSE(hosts.b.store.conflicts.empty());
  hosts.is_held = false;
  hosts.carry();
  hosts.pass(30s);

  std::map<core::Stamp, Decimal> amounts;  // A real store keeps the last entry for each stamp.
  for (const auto& lost : hosts.b.store.conflicts) {
    if (!core::is_share(lost.key)) continue;
    const auto record_key = core::split_element(lost.key);
    REQUIRE(crdt::is_well_formed(record_key, lost.record));
    amounts[lost.record.head.stamp] = crdt::share_in(record_key, lost.record)->gain().decimal;
  }
  REQUIRE(amounts.size() == 1);
  CHECK(amounts.begin()->second == Decimal::from_integer(30));
}

TEST_CASE("a late withdrawal journals a number together with its later increments") {
  for (const bool is_field : {false, true}) {
    Hosts hosts;
    is_field ? void(hset(hosts.b, "f", "5")) : void(hosts.b.set("k", "5"));
    hosts.pass(1ms, 1ms);
    rows_for(hosts.a, [](auto& key, auto) { replica::List{key}.push({}, "job"); });
    hosts.pass(100ms, 10ms);
    REQUIRE(hosts.read_both().starts_with("list 1"));
    hosts.partition();
    rows_for(hosts.b, [](auto& key, auto) { replica::List{key}.pop({}); });
    rows_for(hosts.b, [&](auto& key, auto) {
      const auto amount = Decimal::from_integer(100);
      is_field ? void(key.add_to_field("f", amount)) : void(key.add(amount));
    });
    hosts.pass(125s);
    auto& journal = hosts.b.store.conflicts;
    journal.clear();
    hosts.link();
    for (int step = 0; step < 300 && read(hosts.b) != "none"; ++step) hosts.pass(100ms, 10ms);
    hosts.pass(100ms, 10ms);
    CHECK(read(hosts.b) == "none");
    const auto is_share = [](const auto& entry) { return core::is_share(entry.key); };
    CHECK(std::ranges::any_of(journal, is_share));
    CHECK_FALSE(std::ranges::all_of(journal, is_share));
  }
}

TEST_CASE("a host that is cut off waits before it withdraws, because the winner may be gone") {
  Hosts hosts;
  hset(hosts.a, "f", "1");
  rows_for(hosts.b, [](auto& key, auto) { replica::List{key}.push({}, "job"); });
  hosts.pass(100ms, 10ms);
  REQUIRE(hosts.read_both().starts_with("list 1"));
  hosts.partition();
  rows_for(hosts.b, [](auto& key, auto) { replica::List{key}.pop({}); });
  hosts.pass(30s);
  hosts.rejoin();
  CHECK(hosts.read_both() == "hash 1 f=1");
}

TEST_CASE("a value that a list hides is journaled, and ends with it, unlike items in transit") {
  for (const bool expires : {false, true}) {
    Hosts hosts;
    const auto push = [](FakeHost& host) {
      rows_for(host, [](auto& key, auto) { replica::List{key}.push(crdt::ListEnd{}, "job"); });
    };
    hosts.partition();
    if (expires) {
      hset(hosts.b, "f", "1");
    } else {
      hosts.b.set("k", "1");
      incr(hosts.b, 1);
    }
    push(hosts.then(hosts.a));
    hosts.rejoin();
    CHECK(hosts.read_both().starts_with("list 1"));
    CHECK(!hosts.a.store.conflicts.empty());
    CHECK(!hosts.b.store.conflicts.empty());
    hosts.partition();
    if (expires) {
      expire(hosts.a, 10ms);
    } else {
      push(hosts.b);
      rows_for(hosts.then(hosts.a), [](auto& key, auto) { replica::List{key}.pop({}); });
    }
    hosts.pass(1s);
    CHECK(read(hosts.a) == "none");
    hosts.rejoin();
    CHECK(hosts.read_both().starts_with(expires ? "none" : "list 1"));
  }
}

TEST_CASE("a write of a field replaces all its expired increments, which a peer may revive") {
  std::size_t cleared_before = 0;
  SUBCASE("in the call") {}
  SUBCASE("in a sweep") { cleared_before = replica::limits::cleared_per_call_max; }
  Hosts hosts;
  const auto count_for = [&](std::uint64_t ttl_ms) {
    rows_for(hosts.a, [&](auto& key, auto now_ms) {
      key.add_to_field("f", Decimal::from_integer(1));
      key.amend_field("f", now_ms + ttl_ms);
    });
  };
  hset(hosts.a, "other", "0");
  count_for(5'000);
  hosts.pass(1s);
  hosts.partition();
  rows_for(hosts.b, [](auto& key, auto) { key.amend_field("f", 0); });
  hosts.pass(5s);
  for (std::size_t i = 0; i < 90; ++i) count_for(1);
  change(hosts.a, [&](RecordAccess& records) {
    // Each of these deletes uses up one row of what the call may clear.
    auto& other = records.collection(core::encode_key("other"));
    other.add_to_field("f", Decimal::from_integer(1));
    for (std::size_t i = 0; i < cleared_before; ++i) other.replace({{.tombstone = true}});
    records.collection(k).put(Type::hash, {"f", "10"});
    if (!records.has_cache_misses())
      CHECK(records.collection(k).entry().sweep.clears_marked == (cleared_before > 0));
  });
  hosts.b.pass(hosts.a.now.instant - hosts.b.now.instant);
  hosts.rejoin();
  CHECK(hosts.read_both() == "hash 2 f=10 other=0");
}

TEST_CASE("removing the last element of a key with two types deletes the key") {
  Hosts hosts;
  hosts.partition();
  hosts.a.set("k", "string");
  change(hosts.then(hosts.b), [](auto& records) { records.collection(k).put(Type::set, {"m"}); });
  hosts.rejoin();
  CHECK(hosts.read_both() == "set 1 m=");
  CHECK(!hosts.a.store.conflicts.empty());
  change(hosts.a, [](auto& records) { records.collection(k).erase(Type::set, "m"); });
  hosts.pass(1s);
  CHECK(hosts.read_both() == "none");
}

TEST_CASE("each string that another type hides is in the journal") {
  Hosts hosts;
  for (const std::string text : {"first", "second"}) {
    hosts.partition();
    hosts.a.set("k", text);
    hset(hosts.then(hosts.b), text, "1");
    hosts.rejoin();
    CHECK(std::ranges::any_of(hosts.a.store.conflicts,
                              [&](const auto& one) { return one.record.value == text; }));
  }
}

TEST_CASE("a field with a TTL of its own leaves the count when that ends") {
  Hosts hosts;
  hset(hosts.a, "stays", "1");
  hset(hosts.a, "goes", "2");
  change(hosts.a,
         [](auto& records) { records.collection(k).amend_field("goes", records.now_ms() + 2000); });
  hosts.pass(3s);
  CHECK(hosts.read_both() == "hash 1 stays=1");
  hosts.pass(until_purged);
  CHECK(hosts.read_both() == "hash 1 stays=1");
  CHECK(hosts.a.store.records.size() == 2);  // The field, and key metadata.
}

TEST_CASE("a write does not escape a TTL by joining a generation that has lost its fields") {
  Hosts hosts;
  const auto hsetex = [](FakeHost& host, const std::string& name, std::uint64_t ttl_ms) {
    hset(host, name, "1");
    change(host, [&](auto& records) {
      records.collection(k).amend_field(name, records.now_ms() + ttl_ms);
    });
  };
  hosts.partition();
  hsetex(hosts.a, "f", 900'000);
  hosts.pass(2s);
  hsetex(hosts.b, "f", 800'000);
  hsetex(hosts.b, "g", 900'000);
  hosts.rejoin();
  hosts.partition();
  SUBCASE("the other generation is known to have fields") {}
  SUBCASE("either may be empty") { hdel(hosts.a, "g"); }
  expire(hosts.b, 40s);
  hset(hosts.a, "new", "2");
  hosts.rejoin();
  hosts.pass(25s);
  CHECK(hosts.read_both() == "none");
}

TEST_CASE("ranks and offsets in a sorted set of many runs") {
  auto options = FakeHost::options_of(1);
  SUBCASE("without a cache") { options.recent_records_bytes = 0; }
  SUBCASE("with one") { options.recent_records_bytes = 8 * 1024 * 1024; }
  FakeHost host{options};
  host.start();
  constexpr int members = 6000;
  fill(host, Type::zset, members);
  CHECK(run(host, false, [](RecordAccess& records) {
          auto& set = records.collection(k);
          auto text = std::to_string(set.count({{10, {}, true}, {5500}}));
          set.each_by_score(replica::ScoreRange::all(), core::Direction::backwards, 5000,
                            [&](const replica::Element& member) {
                              text += " " + core::Bytes{member.name};
                              return false;
                            });
          return text;
        }) == "5489 999");
}

TEST_CASE("the cache gives way to calls that change many elements, and grows again afterwards") {
  constexpr std::size_t cache = 4 * 1024 * 1024;
  auto options = FakeHost::options_of(1);
  options.recent_records_bytes = cache;
  options.cut_sums_bytes_max = cache;
  FakeHost host{options};
  host.start();
  const auto put = [&](int first, int count) {
    change(host, [&](auto& records) {
      for (int i = first; i < first + count; ++i) {
        records.collection(k).put(Type::hash, {std::to_string(i), std::string(500, 'v')});
      }
    });
    host.pass(10ms);
    return host.node.status(host.now).cached_record_bytes;
  };
  CHECK(put(0, 6000) < cache / 4);
  host.pass(replica::limits::large_call_remembered + 1s);
  for (int first = 0; first < 5000; first += 500) put(first, 500);
  CHECK(put(5000, 500) > cache / 2);
}

TEST_CASE("the removal of a deleted key goes on after a restart") {
  FakeHost first{1};
  first.start();
  fill(first, Type::zset, 3000);
  del(first);
  hset(first, "f", "1");
  REQUIRE(first.store.records.size() > 1000);
  Persisted persisted;
  static_cast<replica::Persisted&>(persisted) = first.store.tree();
  FakeHost second{1, {}, persisted};
  second.store = first.store;
  second.now = first.now;
  second.start();
  CHECK(read(second) == "hash 1 f=1");
  for (int turns = 0; turns < 100; ++turns) second.pass(1ms);
  CHECK(second.store.records.size() == 3);  // Base record, field, entry.
}

TEST_CASE("calls that wait for the same elements do not each list them") {
  FakeHost first{1};
  first.start();
  fill(first, Type::set, 3);
  Persisted persisted;
  static_cast<replica::Persisted&>(persisted) = first.store.tree();
  auto options = FakeHost::options_of(1);
  options.recent_records_bytes = 1024 * 1024;
  FakeHost host{options, persisted};
  host.store = first.store;
  host.now = first.now;
  host.start();
  for (const auto& [key, record] : host.store.records) {
    if (core::is_element(key)) host.store.evicted.insert(key);
  }
  host.answers_listings = false;
  for (std::uint64_t client = 1; client <= 20; ++client) {
    LocalCall call;
    call.reply_to = host.make_reply_to(client, client);
    call.keys = {k};
    call.body = [](RecordAccess& records) {
      core::Bytes names;
      records.collection(k).each(Type::set, {}, 0, [&](const replica::Element& element) {
        names += element.name;
        return true;
      });
      return names;
    };
    host.deliver(std::move(call));
  }
  std::size_t listings = 0;
  for (int turn = 0; turn < 100; ++turn) {
    for (auto& asked : std::exchange(host.unlisted_ranges, {})) {
      host.answer(asked, host.store.list(host.store.records, asked.range, asked.options));
      ++listings;
    }
    host.pass(1ms);
  }
  for (std::uint64_t client = 1; client <= 20; ++client)
    CHECK(answer(host.reply_to(client)) == "012");
  CHECK(listings > 0);
  CHECK(listings <= 4);
}

TEST_CASE("a metadata entry that is unreadable is made anew") {
  FakeHost host{1};
  host.start();
  fill(host, Type::set, 300);
  host.store.corrupt.insert(core::metadata_key(k));
  CHECK(read(host).starts_with("set 300 0= 1= 10="));
}

TEST_CASE("a stored count that is too low raises an alarm, and the key is counted again") {
  FakeHost host{1};
  host.start();
  hset(host, "f", "1");
  hset(host, "g", "1");
  auto& stored = host.store.records.at(core::metadata_key(k)).value;
  auto metadata = crdt::KeyMetadata::decode(stored);
  metadata.of(Type::hash).count = 0;
  stored = metadata.encode();

  hset(host, "f", "2");
  CHECK(host.has_noticed("element count of key k was too low"));
  CHECK(read(host) == "hash 2 f=2 g=1");
}

TEST_CASE("an increment does not replace a corrupt share of which a peer has a good copy") {
  Hosts hosts;
  std::function<void(std::int64_t)> add = [&](auto amount) { incr(hosts.a, amount); };
  std::string expected = "string 111";
  SUBCASE("of a string") {}
  SUBCASE("of a field") {
    add = [&](auto amount) {
      change(hosts.a, [&](auto& records) {
        records.collection(k).add_to_field("f", Decimal::from_integer(amount));
      });
    };
    expected = "hash 1 f=111";
  }
  add(1);
  hosts.pass(1s);
  hosts.partition();
  for (const auto& [key, record] : hosts.a.store.records) {
    if (core::is_share(key)) hosts.a.store.corrupt.insert(key);
  }
  REQUIRE(hosts.a.store.corrupt.size() == 1);
  add(10);
  hosts.rejoin();
  add(100);
  hosts.pass(1s);
  CHECK(hosts.read_both() == expected);
}

TEST_CASE("a call that changes too many elements is refused as a whole") {
  FakeHost host{1};
  host.start();
  const auto reply = host.call({k}, true, [](RecordAccess& records) {
    for (std::size_t i = 0; i <= core::limits::call_records_max; ++i) {
      records.collection(k).put(Type::set, {std::to_string(i)});
    }
    return core::Bytes{};
  });
  CHECK(std::get<Refused>(reply.value()).why == Refusal::too_many_elements);
  CHECK(host.store.records.empty());
}

}
}
