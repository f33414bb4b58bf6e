// The rules for stubs (crdt/stub.h), on real replicas. Every host has a clock of its own. Each
// rule has a history that fails without it, and random histories compare clusters with and without
// stubs.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <optional>

#include "core/prng.h"
#include "crdt/stub.h"
#include "merkle/hash.h"
#include "model/one_key_host.h"
#include "support/guards.h"

namespace starling::model::stubs_test {
namespace {

using namespace std::chrono_literals;
using core::Guard;
using crdt::Type;
using one_key::Host;
using Fields = std::map<core::Bytes, char>;  // The letter of each value; 0: it is empty.
using Read = std::optional<core::Bytes>;
using Records = std::vector<ports::KeyedRecord>;

struct Hosts {
  Hosts() {
    clocks.fill(testing::noon_now);
    for (std::size_t i = 0; i < clocks.size(); ++i) {
      all.emplace_back(i, clocks[i], 0);
      storage(i).are_all_upgraded = true;
    }
  }
  replica::Storage& storage(std::size_t host) { return all[host].replica().storage; }
  // From now on, the host replaces all the values that it may.
  void exceed_budget(std::size_t host, bool are_all_upgraded = true) {
    all[host].window.bytes_max = 0;
    all[host].restart();
    auto persisted = all[host].store.tree();
    persisted.purgeable.expiring[0] = 1;  // The fake store does not count these.
    storage(host).records.dead() = replica::DeadRecords{persisted};
    storage(host).are_all_upgraded = are_all_upgraded;
    pass(host, 0s);
  }
  void pass(std::size_t host, std::chrono::milliseconds time) {
    clocks[host].instant += time;
    clocks[host].wall.ms += static_cast<std::uint64_t>(time.count());
    for (int turn = 0; turn < 4; ++turn) all[host].take({}, true);
  }
  void pass_all(std::chrono::milliseconds time) {
    for (std::size_t host = 0; host < all.size(); ++host) pass(host, time);
  }
  void pass_second(std::size_t host) { pass(host, 1s); }
  std::uint64_t now_ms(std::size_t host) { return all[host].clock().hlc().ms(); }
  Read get(std::size_t host) {
    const auto held = all[host].tree();
    if (held.empty() || !held[0].record.head.is_live(now_ms(host))) return std::nullopt;
    return held[0].record.value;
  }
  void set(std::size_t host, char letter, std::uint64_t ttl_ms) {
    all[host].call([&](replica::Collection& key, replica::Transaction& call) {
      key.replace(
          {{.expiry_ms = ttl_ms == 0 ? 0 : call.now_ms() + ttl_ms}, core::Bytes(200, letter)});
    });
  }
  // Returns the rumour, which has no value.
  Records extend(std::size_t host) {
    if (!get(host)) return {};
    auto rumour = all[host].call([](replica::Collection& key, replica::Transaction& call) {
      key.amend(call.now_ms() + 100'000);
    });
    for (auto& [key, record] : rumour) record = {record.head, {}, true, record.context};
    return rumour;
  }
  Records stubs_of(std::size_t host) {
    auto records = all[host].tree();
    crdt::StubFilter filter{now_ms(host), true};
    for (auto& [key, record] : records) filter.apply(key, record);
    return records;
  }
  bool has_stub(std::size_t host) {
    return std::ranges::any_of(all[host].tree(),
                               [](const auto& one) { return crdt::is_stub(one.key, one.record); });
  }
  bool repair(std::size_t from, std::size_t to) { return all[to].take(stubs_of(from), true); }
  void repair_all() {
    for (std::size_t i = 0; i < 12; ++i) repair(i % 3, (i + 1) % 3);
  }

  Records hset(std::size_t host, core::BytesView field, char letter) {
    return all[host].call([&](replica::Collection& key, replica::Transaction&) {
      key.put(Type::hash, {.name = field, .value = core::Bytes(1000, letter)});
    });
  }
  Records hdel(std::size_t host, core::BytesView field) {
    return all[host].call(
        [&](replica::Collection& key, replica::Transaction&) { key.erase(Type::hash, field); });
  }
  // Zero removes the TTL.
  Records expire(std::size_t host, std::chrono::milliseconds ttl) {
    return all[host].call([&](replica::Collection& key, replica::Transaction& call) {
      if (key.state().type == Type::none) return;
      key.amend(ttl == 0s ? 0 : call.now_ms() + static_cast<std::uint64_t>(ttl.count()));
    });
  }
  Records hexpire(std::size_t host, core::BytesView field, std::chrono::milliseconds ttl) {
    return all[host].call([&](replica::Collection& key, replica::Transaction& call) {
      if (!key.find(Type::hash, field)) return;
      key.amend_field(field, call.now_ms() + static_cast<std::uint64_t>(ttl.count()));
    });
  }
  Fields hgetall(std::size_t host) {
    Fields fields;
    std::uint64_t size = 0;
    all[host].call([&](replica::Collection& key, replica::Transaction&) {
      fields.clear();
      size = key.state().size;
      key.each(Type::hash, {}, 0, [&](const replica::Element& one) {
        fields[core::Bytes{one.name}] = one.value.empty() ? '\0' : one.value[0];
        return true;
      });
    });
    REQUIRE(size == fields.size());
    return fields;
  }
  bool all_read(const Fields& fields) {
    return hgetall(0) == fields && hgetall(1) == fields && hgetall(2) == fields;
  }
  bool has_alarms(std::size_t host) {
    const auto& counters = storage(host).counters;
    return counters.same_stamp_conflicts + counters.lost_below_horizon + counters.corrupt_received >
           0;
  }

  std::array<core::Now, 3> clocks;
  std::deque<Host> all;
};

TEST_CASE("an empty value is no stub") {
  CHECK(merkle::value_hash("") == crdt::hash_of_empty_value);
}

TEST_CASE_FIXTURE(Hosts,
                  "a stub is taken only when it has expired, and revived only with its value") {
  set(0, 'v', 500);
  REQUIRE(all[1].take(stubs_of(0), true));
  const auto rumour = extend(1);
  pass_second(0);
  CHECK_FALSE(all[2].take(stubs_of(0), true));
  pass_second(2);
  CHECK(all[2].take(stubs_of(0), true));
  REQUIRE(has_stub(2));
  CHECK_FALSE(all[2].take(rumour, false));
  CHECK(all[2].take(stubs_of(1), true));
  CHECK((get(2) == core::Bytes(200, 'v')));
}

TEST_CASE("stubs change no read, and no final record") {
  std::size_t stubs = 0;
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    Hosts plain;
    Hosts lean;
    Records rumour;
    // A refused message counts as lost in both clusters.
    const auto send = [&](std::size_t to, Records in_lean, Records in_plain, bool is_repair) {
      for (const auto& one : in_plain) plain.all[to].clock().observe(one.record.head.made().hlc);
      const bool is_taken = lean.all[to].take(std::move(in_lean), is_repair);
      if (is_taken) REQUIRE(plain.all[to].take(std::move(in_plain), is_repair));
      return is_taken;
    };
    const auto repair = [&](std::size_t from, std::size_t to) {
      return send(to, lean.stubs_of(from), plain.all[from].tree(), true);
    };
    for (char step = 0; step < 40; ++step) {
      const auto host = prng.below(3);
      const auto dice = prng.below(12);
      for (auto* const hosts : {&plain, &lean}) {
        if (dice < 2) hosts->set(host, step, step % 4 == 0 ? 0 : 500);
        if (dice == 2) rumour = hosts->extend(host);
        if (dice > 7) hosts->pass_second(host);
      }
      if (dice == 3) send(host, rumour, rumour, false);
      if (dice > 3 && dice <= 7) repair(prng.below(3), host);
      REQUIRE((lean.get(host) == plain.get(host)));
      if (lean.has_stub(host)) ++stubs;
    }
    for (std::size_t i = 0; i < 3 * 41; ++i) {
      for (auto* const hosts : {&plain, &lean}) hosts->pass_second(i % 3);
    }
    for (std::size_t i = 0; i < 5; ++i) REQUIRE(repair(i % 3, (i + 1) % 3));
    for (std::size_t host = 0; host < 3; ++host) {
      REQUIRE((lean.get(host) == plain.get(0)));
      REQUIRE(lean.all[host].replica().storage.counters.same_stamp_conflicts == 0);
    }
  }
  CHECK(stubs > 100);
}

// ---- stored stubs -------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Hosts, "an expired string keeps its value within the budget, and not beyond it") {
  set(0, 'v', 500);
  extend(0);
  pass_all(1h);
  const auto head_bytes = core::footprint(Host::key, 0);
  CHECK_FALSE(has_stub(0));
  CHECK(storage(0).records.dead().bytes().total() == head_bytes + 200);
  CHECK(storage(0).records.dead().heads().total() == head_bytes);
  const auto root = storage(0).index.newest();

  exceed_budget(0, false);
  CHECK(has_stub(0));
  CHECK(storage(0).index.newest() == root);
  CHECK(storage(0).records.dead().bytes().total() == head_bytes);
  CHECK(storage(0).records.dead().heads().total() == head_bytes);
}

TEST_CASE_FIXTURE(Hosts, "values that arrive long after their expiry become stubs, too") {
  set(0, 'v', 500);
  hset(1, "a", 'v');
  expire(1, 1s);
  pass_all(3h);
  exceed_budget(2);
  all[2].take(all[0].tree(), true);
  pass_all(10s);
  CHECK(has_stub(2));
  all[2].take(all[1].tree(), true);
  for (const auto& [key, record] : all[2].tree()) CHECK(record.value.size() < 64);
}

TEST_CASE_FIXTURE(Hosts, "no value is dropped by a clock that may be wrong") {
  exceed_budget(0);
  set(0, 'v', 500);
  all[0].clock().set_disputed(true);
  pass_all(3h);
  CHECK_FALSE(has_stub(0));
  all[0].clock().set_disputed(false);
  pass_all(1s);
  CHECK(has_stub(0));
}

TEST_CASE_FIXTURE(Hosts, "elements become stubs an hour after their end, once all are upgraded") {
  exceed_budget(0);
  exceed_budget(1, false);
  hset(0, "a", 'v');
  hset(0, core::Bytes(2000, 'n'), 'v');
  expire(0, 1s);
  repair(0, 1);
  pass_all(59min);
  CHECK_FALSE(has_stub(0));
  pass_all(12min);
  CHECK(has_stub(0));
  CHECK_FALSE(has_stub(1));
  CHECK(storage(0).index.newest() == storage(1).index.newest());

  std::uint64_t stored = 0;
  for (const auto& [key, record] : all[0].tree())
    stored += core::footprint(key, record.value.size());
  for (int starts = 0; starts < 2; ++starts) {
    CHECK(storage(0).records.dead().bytes().total() == stored);
    CHECK(storage(0).records.dead().heads().total() == stored);
    exceed_budget(0);
  }
  const auto& whole = storage(1).records.dead();
  CHECK(whole.heads().total() == whole.bytes().total());

  all[0].on_complete(all[0].clock().hlc());
  all[0].move_horizon(all[0].clock().hlc());
  pass_all(2s);
  CHECK(all[0].store.records.empty());
  CHECK(storage(0).records.dead().bytes().total() == 0);
  CHECK(storage(0).records.dead().heads().total() == 0);
}

TEST_CASE_FIXTURE(Hosts, "a field whose own TTL is over is revived only with its value") {
  exceed_budget(0);
  hset(0, "a", 'v');
  hset(0, "b", 'w');
  hexpire(0, "a", 1s);
  repair(0, 1);
  auto rumour = hexpire(1, "a", 10h);
  for (auto& [key, record] : rumour) record = {record.head, {}, true, record.context};
  pass_all(2h);
  REQUIRE(has_stub(0));
  CHECK_FALSE(all[0].take(rumour, false));
  CHECK((hgetall(0) == Fields{{"b", 'w'}}));
  repair_all();
  CHECK(all_read({{"a", 'v'}, {"b", 'w'}}));
}

TEST_CASE_FIXTURE(Hosts, "a placeholder that loses to a concurrent write is no lost delete") {
  exceed_budget(0);
  hset(0, "b", 'b');
  expire(0, 1s);
  repair(0, 1);
  hset(0, "a", 'v');
  const auto persist = expire(1, 0s);
  pass_all(2h);
  REQUIRE(has_stub(0));
  all[0].take(persist, true);
  pass_all(2s);
  REQUIRE_FALSE(has_stub(0));
  hset(1, "a", 'w');
  repair_all();
  CHECK(all_read({{"a", 'w'}, {"b", 'b'}}));
  for (const auto& host : all) CHECK(host.store.conflicts.empty());
}

TEST_CASE_FIXTURE(Hosts, "fetching a revived element from below the horizon raises no alarm") {
  exceed_budget(0);
  hset(0, "a", 'v');
  expire(0, 1h);
  repair(0, 1);
  pass_all(1min);
  for (auto& host : all) {
    host.on_complete(host.clock().hlc());
    host.move_horizon(host.clock().hlc());
  }
  pass_all(1min);
  const auto persist = expire(1, 0s);
  pass_all(3h);
  REQUIRE(has_stub(0));
  all[0].take(persist, true);
  pass_all(2s);
  repair(1, 0);
  CHECK((hgetall(0) == Fields{{"a", 'v'}}));
  CHECK_FALSE(has_alarms(0));
}

TEST_CASE_FIXTURE(Hosts,
                  "a host that is behind brings the values of a hash that it has persisted") {
  exceed_budget(0);
  hset(0, "a", 'v');
  expire(0, 1h);
  repair(0, 1);
  pass_all(1min);
  const auto persist = expire(1, 0s);
  pass_all(1min);
  const auto horizon = all[0].clock().hlc();
  auto& stability = storage(0).stability;
  all[0].on_complete(horizon);
  all[0].move_horizon(horizon);
  pass_all(3h);
  REQUIRE(has_stub(0));

  auto history = stability.membership_history();
  history.add({.id = {2}, .until = {1}, .reason = stability::RemovalReason::absent, .newest = {2}});
  history.add({.id = {4}, .since = all[0].clock().hlc()});
  stability.set_membership_history(history);
  // These hosts have no HorizonTracker, which keeps the purge below spread_up_to().
  all[0].replica().set_horizon(horizon, {});
  const auto push = [&](Records records) {
    const stability::RepairTerms terms{.horizon = horizon, .are_we_current = true};
    all[0].replica().merger.merge(std::move(records), terms, [](auto) {});
    pass_all(2s);
  };
  push(persist);
  REQUIRE_FALSE(has_stub(0));
  push({all[1].tree().back()});
  CHECK((hgetall(0) == Fields{{"a", 'v'}}));
  CHECK_FALSE(has_alarms(0));
}

TEST_CASE_FIXTURE(Hosts,
                  "a host whose date jumps ahead while it hears no member keeps its values") {
  exceed_budget(0);
  all[0].clock().set_needs_confirmation(true);
  all[0].clock().confirm();
  set(0, 'v', 3'600'000);
  clocks[0].wall.ms += 24 * 3'600'000;
  all[0].clock().set_disputed(false);
  pass_all(50min);
  CHECK_FALSE(has_stub(0));
  SUBCASE("until they have expired by its running time") { pass_all(20min); }
  SUBCASE("or a member confirms the date") { all[0].clock().confirm(); }
  pass_all(1s);
  CHECK(has_stub(0));
}

TEST_CASE_FIXTURE(Hosts, "a low disk keeps values for a day, in case the date is ahead") {
  const auto measure = [&](std::uint64_t free_bytes) {
    storage(0).disk = replica::DiskWatch{{.full = 100'000'000, .low = 200'000'000}};
    storage(0).disk.on_measured({.free_bytes = free_bytes, .total_bytes = 1'000'000'000});
  };
  exceed_budget(0);
  all[0].clock().set_needs_confirmation(true);
  all[0].clock().confirm();
  set(0, 'v', 36'000'000);
  SUBCASE("low") { measure(150'000'000); }
  SUBCASE("almost full") { measure(110'000'000); }
  SUBCASE("full") { measure(90'000'000); }
  clocks[0].wall.ms += 24 * 3'600'000;
  all[0].clock().set_disputed(false);
  pass_all(1min);
  CHECK_FALSE(has_stub(0));

  clocks[0].wall.ms += 11 * 3'600'000;
  all[0].clock().set_disputed(false);
  pass_all(1s);
  CHECK(has_stub(0));
}

TEST_CASE_FIXTURE(Hosts,
                  "key metadata counts the stub of a field with its own TTL, not the value") {
  exceed_budget(0);
  hset(0, "a", 'v');
  hset(0, "b", 'w');
  hexpire(0, "a", 1s);
  pass_all(2h);
  REQUIRE(has_stub(0));
  hdel(0, "a");
  all[0].call([](replica::Collection& key, replica::Transaction&) {
    CHECK(key.entry().counts.weight + key.entry().dead_weight < 2000);
  });
  CHECK((hgetall(0) == Fields{{"b", 'w'}}));
}

// ---- one history for each rule ------------------------------------------------------------------

// `history` returns whether all went well.
void check_rule(Guard rule, const std::function<bool(Hosts&)>& history) {
  for (const auto left_out : {Guard::none, rule}) {
    core::left_out = left_out;
    Hosts hosts;
    const bool is_right = history(hosts);
    core::left_out = Guard::none;
    CHECK(is_right == (left_out == Guard::none));
  }
}

// Host 0 has a stub of the field, and host 1 has removed the TTL in time.
void persist_elsewhere(Hosts& hosts) {
  hosts.exceed_budget(0);
  hosts.hset(0, "a", 'v');
  hosts.expire(0, 1s);
  hosts.repair(0, 1);
  hosts.expire(1, 0s);
  hosts.pass_all(2h);
  REQUIRE(hosts.has_stub(0));
}

TEST_CASE("a stub is refused while its generation is running") {
  check_rule(Guard::stub_has_ended, [](Hosts& hosts) {
    persist_elsewhere(hosts);
    hosts.all[2].take({hosts.all[1].tree().front()}, true);
    hosts.repair(0, 2);
    hosts.repair(1, 2);
    return hosts.hgetall(2) == Fields{{"a", 'v'}};
  });
}

TEST_CASE("a generation that runs again gets its values from any host that has them") {
  check_rule(Guard::revived_stub_goes, [](Hosts& hosts) {
    persist_elsewhere(hosts);
    hosts.repair_all();
    return hosts.all_read({{"a", 'v'}}) && !hosts.has_alarms(0) && !hosts.has_alarms(1) &&
           hosts.all[0].store.conflicts.empty() && hosts.all[1].store.conflicts.empty();
  });
}

TEST_CASE("a deleted field does not return when the stub that replaced its tombstone goes") {
  check_rule(Guard::revived_stub_tombstone, [](Hosts& hosts) {
    hosts.exceed_budget(0);
    hosts.hset(0, "a", 'o');
    hosts.hset(0, "b", 'b');
    hosts.expire(0, 1s);
    hosts.repair(0, 1);
    hosts.hdel(0, "a");
    hosts.hset(0, "a", 'n');
    hosts.expire(1, 0s);
    hosts.pass_all(2h);
    hosts.all[0].take({hosts.all[1].tree().front()}, true);
    hosts.repair_all();
    return hosts.all_read({{"b", 'b'}});
  });
}

TEST_CASE("a write that was made after the end of its generation reaches the journal") {
  check_rule(Guard::late_write_stays_whole, [](Hosts& hosts) {
    hosts.exceed_budget(1);
    hosts.hset(0, "a", 'v');
    hosts.repair(0, 1);
    hosts.expire(0, 1s);
    hosts.pass_all(5s);
    hosts.hset(1, "late", 'v');
    hosts.repair(0, 1);
    hosts.pass_all(2h);
    hosts.all[1].on_complete(hosts.all[1].clock().hlc());
    hosts.all[1].move_horizon(hosts.all[1].clock().hlc());
    const auto& journal = hosts.all[1].store.conflicts;
    return journal.size() == 1 && journal[0].record.value.size() > 1000;
  });
}

TEST_CASE("a field does not lose its TTL when its generation runs again") {
  check_rule(Guard::amended_stays_whole, [](Hosts& hosts) {
    hosts.exceed_budget(0);
    hosts.hset(0, "a", 'v');
    hosts.expire(0, 1s);
    hosts.repair(0, 1);
    hosts.hexpire(0, "a", 5h);
    hosts.expire(1, 0s);
    hosts.pass_all(2h);
    hosts.all[0].take({hosts.all[1].tree().front()}, true);
    hosts.repair_all();
    hosts.pass_all(5h);
    return hosts.all_read({});
  });
}

TEST_CASE("a stub that amends a stored value leaves that value for an undo") {
  check_rule(Guard::stub_keeps_stored_value, [](Hosts& hosts) {
    hosts.set(0, 'v', 0);
    hosts.repair(0, 1);
    hosts.expire(0, 1s);
    hosts.pass_all(2s);
    hosts.repair(0, 1);
    return !hosts.get(1) && !hosts.has_stub(1);
  });
}

// ---- random histories of a hash -----------------------------------------------------------------

TEST_CASE("hosts with stubs agree, and read nothing but the newest writes") {
  std::size_t stubs = 0;
  std::size_t expired_fields = 0;
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    Hosts hosts;
    hosts.exceed_budget(0);
    hosts.exceed_budget(1);
    Records written;
    for (char step = 1; step < 50; ++step) {
      const auto host = prng.below(3);
      const auto dice = prng.below(16);
      const core::Bytes field(1, static_cast<char>('a' + prng.below(2)));
      Records made;
      if (dice < 3) made = hosts.hset(host, field, step);
      if (dice == 3) made = hosts.hdel(host, field);
      if (dice == 4 || dice == 5) made = hosts.expire(host, 1min);
      if (dice == 6) made = hosts.expire(host, step % 2 == 0 ? 0h : 500h);
      if (dice == 7) made = hosts.hexpire(host, field, step % 2 == 0 ? 1h : 500h);
      written.insert(written.end(), made.begin(), made.end());
      if (dice == 8 && !written.empty())
        hosts.all[host].take({written[prng.below(written.size())]}, false);
      if (dice > 8 && dice < 13) hosts.repair(prng.below(3), host);
      hosts.pass_all(dice >= 14 ? 80min : 1s);
      for (const auto& [name, letter] : hosts.hgetall(host)) REQUIRE(letter != 0);
      if (hosts.has_stub(host)) ++stubs;
    }
    hosts.repair_all();
    const auto read = hosts.hgetall(0);
    REQUIRE(hosts.all_read(read));
    for (std::size_t host = 0; host < 3; ++host) {
      REQUIRE(hosts.storage(host).index.newest() == hosts.storage(0).index.newest());
      REQUIRE_FALSE(hosts.has_alarms(host));
      for (const auto& lost : hosts.all[host].store.conflicts)
        REQUIRE_FALSE(crdt::is_stub(lost.key, lost.record));
    }

    // A host that gets every record whole may read more, but only what all others had dropped.
    Host ideal{0, hosts.clocks[0], 0};
    ideal.take(written, true);
    for (const core::Bytes name : {"a", "b"}) {
      char letter = 0;
      ideal.call([&](replica::Collection& key, replica::Transaction&) {
        const auto found = key.find(Type::hash, name);
        letter = found ? found->value[0] : '\0';
      });
      if (read.contains(name)) REQUIRE(read.at(name) == letter);
      if (!read.contains(name) && letter != 0) ++expired_fields;
    }
  }
  CHECK(stubs > 500);
  CHECK(expired_fields < 30);
}

}
}
