// Repairs that use the sketch: they make both sides equal without a walk, cost what the README
// says, and fall back to the walk where a sketch cannot help.

#include <doctest/doctest.h>

#include <set>

#include "core/key.h"
#include "core/limits.h"
#include "merkle/boundary.h"
#include "support/reconcile_pair.h"

namespace starling::reconcile_sketch_test {
namespace {

using namespace std::chrono_literals;
using namespace reconcile;
using testing::Pair;
using testing::PairOptions;
using testing::Records;
using testing::Side;

constexpr std::size_t cells = 8192;

core::Bytes key_of(std::uint64_t number) {
  return core::encode_key("k/" + std::to_string(1'000'000 + number));
}

core::Record written(std::uint64_t ms, std::uint64_t origin = 1, std::size_t bytes = 20) {
  return testing::value_record(core::Hlc::from_ms(ms).value, origin, core::Bytes(bytes, 'v'));
}

core::Record amended(core::Record record, std::uint64_t ms) {
  record.head.amend(core::ChangeKind::ttl_change, {core::Hlc::from_ms(ms), {2}});
  record.head.expiry_ms = 9'000'000;
  return record;
}

struct Stores {
  explicit Stores(std::uint64_t keys) {
    for (std::uint64_t i = 0; i < keys; ++i) a.emplace_hint(a.end(), key_of(i), written(1 + i));
    b = a;
  }
  // Every kind of difference that a sketch can see.
  void plant(core::Prng& prng, std::uint64_t number) {
    const auto key = key_of(number);
    auto [here, there] = prng.chance(1, 2) ? std::tie(a, b) : std::tie(b, a);
    const auto ms = 500'000 + prng.below(100'000);
    const auto kind = prng.below(5);
    if (kind == 0) here.erase(key);
    if (kind == 1) here[key] = written(ms, 2, prng.below(3000));
    if (kind == 2) here[key] = testing::tombstone(core::Hlc::from_ms(ms).value, 2);
    if (kind >= 3) here[key] = amended(here[key], ms);
    // The amendment is the later change, but the write wins.
    if (kind == 4) there[key] = written(ms - 1);
  }
  void scatter(core::Prng& prng, std::size_t count) {
    std::set<std::uint64_t> numbers;
    while (numbers.size() < count) numbers.insert(prng.below(a.size()));
    for (const auto number : numbers) plant(prng, number);
  }
  Records joined() const {
    auto all = a;
    for (const auto& [key, record] : b) {
      const auto [held, is_new] = all.emplace(key, record);
      if (!is_new && core::wins_over(record, held->second)) held->second = record;
    }
    return all;
  }

  Records a;
  Records b;
};

// One repair that side `a` opens.
struct Repair {
  explicit Repair(const Stores& stores, PairOptions options = {.sketch_cells = cells})
      : wanted{stores.joined()}, pair{stores.a, stores.b, options} {}

  void run() {
    pair.on_the_way = [this](Side&, Message& message) {
      change(message);
      said.push_back(message);
      return true;
    };
    pair.heartbeat(pair.a);
    REQUIRE(pair.run());
    REQUIRE(pair.errors.empty());
    REQUIRE(pair.a.ended.size() == 1);
    CHECK(pair.a.ended[0].outcome == Outcome::repaired);
    CHECK((pair.a.store == wanted));
    CHECK((pair.b.store == wanted));
  }
  template <typename One>
  std::size_t count() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        said, [](const auto& one) { return std::holds_alternative<One>(one); }));
  }
  bool has_cells() const { return std::get<ProbeReply>(said.at(1)).sketch.has_value(); }
  bool has_walked() const { return count<Descend>() > 0; }

  Records wanted;
  Pair pair;
  std::function<void(Message&)> change = [](Message&) {};
  std::vector<Message> said;
};

TEST_CASE(
    "scattered differences of every kind are repaired without a walk, however slow the store") {
  for (std::uint64_t seed = 1; seed <= 150; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    Stores stores{3000 + prng.below(6000)};
    stores.scatter(prng, 1 + prng.below(prng.chance(1, 2) ? 8 : 80));
    const std::uint64_t delay_us = seed % 3 == 0 ? 3'000'000 : seed % 3 * 1000;
    Repair repair{stores, {.seed = seed, .store_delay_us_max = delay_us, .sketch_cells = cells}};
    repair.run();
    CHECK_FALSE(repair.has_walked());
  }
}

TEST_CASE("a thousand scattered differences cost at most 46 bytes each, and travel one way") {
  core::Prng prng{1};
  Stores stores{100'000};
  for (std::uint64_t i = 0; i < 1000; ++i) {
    (i % 2 == 0 ? stores.a : stores.b)[key_of(100 * i + prng.below(100))] = written(200'000 + i);
  }
  Repair repair{stores};
  repair.run();
  CHECK(repair.pair.bytes_beside_records <= 46'000);
  CHECK(repair.pair.a.ended[0].stats.records_sent == 500);
  CHECK(repair.pair.a.ended[0].stats.records_received == 500);
}

TEST_CASE("three differences are known after one round, and only their leaves are read") {
  Stores stores{50'000};
  stores.a.erase(key_of(7));
  stores.b.erase(key_of(20'000));
  stores.b[key_of(40'000)] = written(200'000);
  Repair repair{stores};
  repair.run();
  CHECK(repair.count<MoreCells>() == 0);
  CHECK(repair.pair.bytes_beside_records <= 1700);
  CHECK(repair.pair.a.records_listed + repair.pair.b.records_listed < 1000);
}

TEST_CASE("a missing key that divides the tree is found in the pieces of either side") {
  const Stores equal{3000};
  for (std::uint64_t number = 0; number < 3000; ++number) {
    if (merkle::boundary_level(testing::pair_key().key_hash(key_of(number))) < 0) continue;
    auto stores = equal;
    (number % 2 == 0 ? stores.a : stores.b).erase(key_of(number));
    Repair repair{stores};
    repair.run();
    CHECK_FALSE(repair.has_walked());
  }
}

TEST_CASE("adjacent differences are listed, without any cells of keys") {
  Stores stores{30'000};
  for (std::uint64_t i = 0; i < 1000; ++i)
    (i % 2 == 0 ? stores.a : stores.b).erase(key_of(9000 + i));
  Repair repair{stores};
  repair.run();
  CHECK(repair.has_cells());
  CHECK(repair.count<MoreCells>() == 0);
  CHECK(repair.count<Probe>() == 2);
  CHECK(repair.pair.bytes_beside_records <= 20'000);
}

TEST_CASE("cells may take longer than their cut is kept, and come in several messages") {
  core::Prng prng{1};
  Stores stores{60'000};
  stores.scatter(prng, 2000);
  Repair repair{stores, {.one_way = 2s, .sketch_cells = cells}};
  repair.run();
  CHECK(repair.count<CellsReply>() > repair.count<MoreCells>());
  CHECK_FALSE(repair.has_walked());
}

TEST_CASE("the peer waits for a search that takes minutes") {
  Stores stores{60'000};
  for (std::uint64_t i = 0; i < 400; ++i) stores.b.erase(key_of(150 * i));
  Repair repair{stores, {.store_delay_us_max = 4'000'000, .sketch_cells = cells}};
  repair.run();
  CHECK(repair.pair.a.ended[0].stats.took > 3 * core::limits::session_timeout);
  CHECK_FALSE(repair.has_walked());
}

TEST_CASE("after two contacts that were too short for the cells, repairs walk until one ends") {
  core::Prng prng{1};
  Stores stores{5000};
  stores.scatter(prng, 60);
  Pair pair{stores.a, stores.b, {.sketch_cells = cells}};
  std::vector<bool> had_cells;
  pair.on_the_way = [&](Side&, Message& message) {
    const auto* reply = std::get_if<ProbeReply>(&message);
    if (reply && reply->verdict == Verdict::differ) had_cells.push_back(reply->sketch.has_value());
    return !std::holds_alternative<CellsReply>(message);
  };
  for (int contact = 0; contact < 4; ++contact) {
    if (contact == 3) pair.a.put(key_of(9999), written(1));
    pair.run_for(20s);
    pair.heartbeat(pair.a);
    REQUIRE(pair.run());
  }
  CHECK(had_cells == std::vector{true, true, false, true});
  CHECK((pair.a.store == pair.b.store));
}

TEST_CASE("the walk finds what a sketch cannot") {
  core::Prng prng{1};
  Stores stores{5000};
  stores.scatter(prng, 60);
  SUBCASE("two writers with the same clock reading") { stores.b[key_of(0)] = written(1, 2); }
  std::function<void(Message&)> change = [](Message&) {};
  SUBCASE("the peer's sketch is damaged") {
    change = [](Message& message) {
      auto* reply = std::get_if<CellsReply>(&message);
      if (reply != nullptr) reply->cells.of_keys.at(0).by_key = {1};
    };
  }
  SUBCASE("the peer never has the cells") {
    change = [](Message& message) {
      if (auto* more = std::get_if<MoreCells>(&message)) more->cut = {};
    };
  }
  SUBCASE("the peer's search never ends") {
    change = [](Message& message) {
      auto* reply = std::get_if<SeekReply>(&message);
      if (reply != nullptr) *reply = {reply->session, reply->request, false};
    };
  }
  Repair repair{stores};
  repair.change = change;
  repair.run();
  CHECK(repair.has_cells());
  CHECK(repair.has_walked());
}

TEST_CASE("a repair walks at once if one side may not use its sketch") {
  Stores stores{5000};
  stores.a.erase(key_of(7));
  PairOptions options{.sketch_cells = cells};
  SUBCASE("the initiator is behind") { options.is_a_current = false; }
  SUBCASE("both are behind") { options.is_a_current = options.is_b_current = false; }
  Repair repair{stores, options};
  auto& pair = repair.pair;
  const auto fill_again = [](Side& side) {
    side.index.recount(key_of(0));
    const auto range = side.index.take_count_request().value();
    side.index.on_counted(range.end, side.heads_of(range));
  };
  const LocalState low_on_space{
      .is_ready = true, .has_free_space = false, .is_current = true, .space_for_backlog = 1 << 20};
  SUBCASE("the initiator's sketch is being filled") { fill_again(pair.a); }
  SUBCASE("the responder's sketch is being filled") { fill_again(pair.b); }
  SUBCASE("the initiator's disk is full") { pair.set_local_state(pair.a, low_on_space); }
  SUBCASE("the responder's disk is full") { pair.set_local_state(pair.b, low_on_space); }
  repair.run();
  CHECK_FALSE(repair.has_cells());
}

}
}
