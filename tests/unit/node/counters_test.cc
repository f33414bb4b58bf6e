// The shares of a node that restarts, resumes, or returns to an old store.

#include <doctest/doctest.h>

#include <chrono>
#include <functional>
#include <memory>

#include "core/little_endian.h"
#include "fake_pair.h"

namespace starling::node::counters_test {
namespace {

using namespace std::chrono_literals;
using crdt::Tally;
using crdt::Type;
using testing::answer;
using testing::FakeHost;

const auto key = core::encode_key("sales");

void change(FakeHost& host, const std::function<void(Collection&)>& how) {
  REQUIRE(answer(host.call(
              {key}, true,
              [&](RecordAccess& records) {
                how(records.collection(key));
                return core::Bytes{"OK"};
              },
              Ack::durable)) == "OK");
}

// Host `a` increments one number: a string, a field or a score.
struct Shops : testing::FakePair {
  explicit Shops(Type type_ = Type::string) : type{type_} {
    start();
    pass(10s);
  }

  void increment() {
    const auto one = crdt::Decimal::from_integer(1);
    change(a, [&](Collection& number) {
      if (type == Type::string) number.add(one);
      if (type == Type::hash) number.add_to_field("n", one);
      if (type == Type::zset) number.add_to_score("n", 1);
    });
  }

  core::Bytes value_on(FakeHost& host) const {
    return answer(host.call({key}, false, [this](RecordAccess& records) {
      auto& number = records.collection(key);
      if (type == Type::string) return number.gain().value_or(crdt::Decimal{}).text();
      const auto element = number.find(type, "n").value_or(replica::Element{});
      return type == Type::hash ? core::Bytes{element.value} : crdt::score_text(element.score);
    }));
  }

  // The number of runs in each share that `a` stores.
  std::vector<std::size_t> runs() const {
    std::vector<std::size_t> counts;
    for (const auto& [record_key, record] : a.store.records) {
      if (core::is_share(record_key))
        counts.push_back(crdt::Share::decode(record.value).value().added.runs.size());
    }
    return counts;
  }

  // Kills `a`, and starts it on this store without a network.
  void restart_on(testing::FakeStore store) {
    if (!is_cut) partition();
    const auto timestamp = [&](ports::Meta name) {
      return core::Hlc{core::from_little_endian(store.meta[name])};
    };
    Persisted persisted;
    static_cast<replica::Persisted&>(persisted) = store.tree(timestamp(ports::Meta::horizon));
    persisted.clock_lease = timestamp(ports::Meta::clock_lease);
    persisted.completeness = persisted.acknowledged = timestamp(ports::Meta::completeness);
    persisted.incarnation = core::from_little_endian(store.meta.at(ports::Meta::incarnation));
    persisted.roster = store.meta.at(ports::Meta::roster);
    persisted.run_gaps = store.meta[ports::Meta::run_gaps];
    std::destroy_at(&a);
    std::construct_at(&a, FakeHost::options_of(1), persisted);
    b.pass(1s);
    a.store = std::move(store);
    a.now = b.now;
    a.start();
    pass(500ms);
  }

  Type type;
};

using Counts = std::vector<std::size_t>;

}

TEST_CASE("a counter keeps one record through 1,000 restarts while a member is away" *
          doctest::test_suite("large")) {
  auto type = Type::string;
  SUBCASE("a string") {}
  SUBCASE("a field") { type = Type::hash; }
  SUBCASE("a score") { type = Type::zset; }
  Shops shops{type};
  for (int restarts = 0; restarts < 1000; ++restarts) {
    shops.restart_on(shops.a.store);
    shops.increment();
  }
  CHECK(shops.value_on(shops.a) == "1000");
  CHECK(shops.runs() == Counts{Tally::runs_kept_offline});

  shops.link();
  shops.pass(20s);
  CHECK(shops.value_on(shops.b) == "1000");
  shops.increment();
  CHECK(shops.runs() == Counts{Tally::runs_kept});
  CHECK(shops.a.starts_anew.empty());
  CHECK_FALSE(shops.a.has_noticed("old copy"));
}

TEST_CASE("a counter begins a run after a suspend, but not while its node is idle") {
  Shops shops;
  shops.partition();
  shops.increment();
  auto& host = shops.a;
  for (const auto end = host.now.instant + 1min; host.now.instant < end;) {
    host.pass(std::max<core::Duration>(*host.node.next_deadline() - host.now.instant, 1ms));
  }
  shops.increment();
  CHECK(shops.runs() == Counts{1});
  host.now = testing::after(host.now, 3s);  // The command arrives before any timer.
  shops.increment();
  CHECK(shops.runs() == Counts{2});
}

TEST_CASE("a counter in a score stays exact when its runs are folded into a huge reset sum") {
  Shops shops{Type::zset};
  change(shops.a, [](Collection& scores) { scores.add_to_score("n", 1e200); });
  change(shops.a, [](Collection& scores) { scores.put(Type::zset, {.name = "n"}); });
  for (int restarts = 0; restarts < 100; ++restarts) {
    shops.restart_on(shops.a.store);
    shops.increment();
  }
  CHECK(shops.value_on(shops.a) == "100");
}

TEST_CASE("a counter finds its share again after its key metadata was lost") {
  Shops shops;
  shops.increment();
  shops.a.store.records.at(core::metadata_key(key)).value.clear();
  shops.restart_on(shops.a.store);
  shops.increment();
  CHECK(shops.runs() == Counts{2});
}

TEST_CASE("resets add at most one record to a counter while a member is away") {
  Shops shops{Type::zset};
  shops.increment();
  shops.pass(40s);
  shops.partition();
  for (int resets = 0; resets < 20; ++resets) {
    change(shops.a, [](Collection& scores) { scores.put(Type::zset, {.name = "n", .score = 10}); });
    shops.pass(10s);
    shops.increment();
  }
  CHECK(shops.value_on(shops.a) == "11");
  CHECK(shops.runs().size() <= 2);
}

TEST_CASE("a counter is exact if its node still stores a reset share that the peer has purged") {
  Shops shops{Type::zset};
  shops.increment();
  change(shops.a, [](Collection& scores) { scores.put(Type::zset, {.name = "n", .score = 10}); });
  auto before_purge = shops.a.store;
  for (int seconds = 0; seconds < 200; ++seconds) {
    if (!shops.runs().empty()) before_purge = shops.a.store;
    shops.pass(1s);
  }
  REQUIRE(shops.runs().empty());
  before_purge.meta[ports::Meta::completeness] = shops.a.store.meta.at(ports::Meta::completeness);
  shops.restart_on(before_purge);
  REQUIRE(shops.runs().size() == 1);

  shops.increment();
  shops.link();
  shops.pass(20s);
  shops.increment();
  shops.pass(20ms, 10ms);
  CHECK(shops.value_on(shops.b) == "12");
  CHECK(shops.runs() == Counts{1});
  CHECK(shops.b.node.status(shops.b.now).counters.lost_below_horizon == 0);
}

TEST_CASE("an old store is recognised even if it has written to a counter in several runs since") {
  Shops shops;
  const auto snapshot = shops.a.store;
  shops.pass(5s);
  shops.increment();
  shops.pass(1s);
  shops.restart_on(snapshot);
  for (int restarts = 0; restarts < 3; ++restarts) {
    shops.increment();
    shops.restart_on(shops.a.store);
  }
  shops.link();
  REQUIRE(shops.a.starts_anew.size() == 1);
  CHECK(shops.a.starts_anew[0].reason.contains("older copy"));
}

}
