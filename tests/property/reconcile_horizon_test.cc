// Two replicas, each current or behind, repair records above and below a horizon. Above it all
// records move, below it only records of a current side. A second session moves nothing.

#include <doctest/doctest.h>

#include <set>

#include "core/key.h"
#include "support/reconcile_pair.h"

namespace starling::reconcile_horizon_test {
namespace {

using reconcile::Outcome;
using testing::Pair;
using testing::Records;
using testing::Side;

constexpr core::Hlc horizon = core::Hlc::from_ms(500'000);

core::Bytes key_of(std::uint64_t number) {
  return core::encode_key("k/" + std::to_string(number * 7919 % 1'000'000));
}

// Few timestamps, so that ties are common and some lie exactly at the horizon; one origin in
// four is not a member.
core::Record draw_record(core::Prng& prng) {
  const auto hlc = horizon.value - 20 + prng.below(41);
  const auto origin = 1 + prng.below(4) % 3 + (prng.chance(1, 4) ? 6 : 0);
  if (prng.chance(1, 5)) return testing::tombstone(hlc, origin);
  return testing::value_record(hlc, origin, core::Bytes(prng.below(30), 'v'));
}

struct Stores {
  Records a;
  Records b;
};

Stores draw_stores(core::Prng& prng) {
  constexpr std::uint64_t sizes[] = {1, 10, 100, 600, 2500};
  Stores stores;
  const auto keys = prng.below(sizes[prng.below(std::size(sizes))]) + 1;
  // With few differences, two current sides use their sketches.
  const auto odds = 1 + prng.below(prng.chance(1, 3) ? 500 : 20);
  for (std::uint64_t i = 0; i < keys; ++i) {
    const auto record = draw_record(prng);
    if (!prng.chance(1, 2 * odds)) stores.a[key_of(i)] = record;
    if (!prng.chance(1, 2 * odds)) stores.b[key_of(i)] = record;
    if (prng.chance(1, odds)) stores.a[key_of(i)] = draw_record(prng);
    if (prng.chance(1, odds)) stores.b[key_of(i)] = draw_record(prng);
  }
  return stores;
}

const core::Record* find(const Records& records, const core::Bytes& key) {
  const auto found = records.find(key);
  return found == records.end() ? nullptr : &found->second;
}

bool is_above(const core::Record* record) { return record->head.stamp.hlc > horizon; }
// Whether the record is in the tree.
bool is_visible(const core::Record* record) {
  return record != nullptr && (is_above(record) || !record->head.tombstone);
}
Records visible(const Records& records) {
  Records in_tree;
  for (const auto& [key, record] : records) {
    if (is_visible(&record)) in_tree.emplace(key, record);
  }
  return in_tree;
}

// The records that each side must hold in the end, by the table in stability/rules.h.
struct Wanted {
  Records a;
  Records b;
  Records rescued_by_a;

  void stay(const core::Bytes& key, const core::Record* of_a, const core::Record* of_b) {
    if (of_a != nullptr) a[key] = *of_a;
    if (of_b != nullptr) b[key] = *of_b;
  }
};

// Supports three cases: only b is current, neither is, or both are.
Wanted wanted_of(const Stores& stores, bool is_a_current, bool is_b_current) {
  std::set<core::Bytes> keys;
  for (const auto* records : {&stores.a, &stores.b}) {
    for (const auto& [key, record] : *records) keys.insert(key);
  }
  Wanted wanted;
  for (const auto& key : keys) {
    const auto* a = find(stores.a, key);
    const auto* b = find(stores.b, key);
    const bool is_a_newer = b == nullptr || (a != nullptr && core::wins_over(*a, *b));
    const auto* newer = is_a_newer ? a : b;
    if (!is_visible(a) && !is_visible(b)) {
      wanted.stay(key, a, b);
    } else if (is_above(newer) || (is_a_current && is_b_current)) {
      wanted.stay(key, newer, newer);
    } else if (!is_a_current && !is_b_current) {
      wanted.stay(key, a, b);
    } else if (!is_a_newer && is_visible(b)) {
      wanted.stay(key, b, b);
    } else {  // b is current, and its tree lacks the record or holds an older one.
      wanted.stay(key, is_visible(b) ? b : nullptr, b);
      if (a->head.stamp.origin.value > 2) wanted.rescued_by_a[key] = *a;
    }
  }
  return wanted;
}

std::uint64_t moved(const Side& side) {
  std::uint64_t count = 0;
  for (const auto& end : side.ended) {
    count += end.stats.records_sent + end.stats.records_received + end.stats.records_left;
  }
  return count;
}

void check_quiet(Pair& pair, bool is_equal) {
  pair.a.ended.clear();
  pair.b.ended.clear();
  pair.run_for(std::chrono::seconds{20});
  pair.heartbeat(pair.a);
  pair.heartbeat(pair.b);
  REQUIRE(pair.run());
  CHECK(moved(pair.a) + moved(pair.b) == 0);
  if (is_equal) CHECK(pair.a.ended.size() + pair.b.ended.size() == 0);
}

TEST_CASE(
    "a node that is behind takes all records, gives those above the horizon, and drops others") {
  std::size_t rescued = 0;
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    const auto stores = draw_stores(prng);
    Pair pair{stores.a,
              stores.b,
              {.seed = seed,
               .store_delay_us_max = prng.below(3) * 1000,
               .horizon = horizon,
               .is_a_current = false,
               .sketch_cells = 256}};
    const auto wanted = wanted_of(stores, false, true);
    pair.heartbeat(prng.chance(1, 2) ? pair.a : pair.b);
    REQUIRE(pair.run());
    CHECK(pair.a.store == wanted.a);
    CHECK(pair.b.store == wanted.b);
    CHECK(pair.a.rescued == wanted.rescued_by_a);
    CHECK(pair.b.gains == 0);
    for (const auto& end : pair.a.ended) CHECK(end.outcome == Outcome::repaired);
    for (const auto& end : pair.b.ended) {
      CHECK(end.outcome == Outcome::refused);
      CHECK(end.failure.empty());
    }
    check_quiet(pair, true);
    REQUIRE(pair.errors.empty());
    rescued += pair.a.rescued.size();
  }
  CHECK(rescued > 1000);
}

TEST_CASE("two nodes that are behind exchange only records above the horizon") {
  std::size_t waiting = 0;
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    const auto stores = draw_stores(prng);
    Pair pair{stores.a,
              stores.b,
              {.seed = seed,
               .horizon = horizon,
               .is_a_current = false,
               .is_b_current = false,
               .sketch_cells = 256}};
    const auto wanted = wanted_of(stores, false, false);
    pair.heartbeat(pair.a);
    REQUIRE(pair.run());
    CHECK(pair.a.store == wanted.a);
    CHECK(pair.b.store == wanted.b);
    CHECK(pair.a.rescued.empty());
    const bool is_equal = visible(wanted.a) == visible(wanted.b);
    for (const auto& end : pair.a.ended) {
      CHECK(end.outcome == (is_equal ? Outcome::repaired : Outcome::refused));
      CHECK(end.failure.empty());
    }
    check_quiet(pair, is_equal);
    REQUIRE(pair.errors.empty());
    if (!is_equal) ++waiting;
  }
  CHECK(waiting > 50);
}

TEST_CASE("two current nodes become equal, and records that one had lost are counted") {
  std::size_t gains = 0;
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    const auto stores = draw_stores(prng);
    Pair pair{stores.a, stores.b, {.seed = seed, .horizon = horizon, .sketch_cells = 256}};
    const auto wanted = wanted_of(stores, true, true);
    // A deletion that only the responder's store remembers is sent when that side opens a session.
    for (auto* side : {&pair.a, &pair.b}) {
      pair.heartbeat(*side);
      REQUIRE(pair.run());
      pair.run_for(std::chrono::seconds{20});
    }
    CHECK(pair.a.store == wanted.a);
    CHECK(pair.b.store == wanted.b);
    check_quiet(pair, true);
    REQUIRE(pair.errors.empty());
    gains += pair.a.gains + pair.b.gains;
  }
  CHECK(gains > 1000);
}

// b falsely claims to be current. a is behind, so it must not give b any record below the horizon.
TEST_CASE("a node that is behind gives no record below the horizon, whatever its peer claims") {
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    const auto stores = draw_stores(prng);
    Pair pair{stores.a,
              stores.b,
              {.seed = seed, .horizon = horizon, .is_a_current = false, .is_b_current = false}};
    pair.on_the_way = [&](Side& from, reconcile::Message& message) {
      // b claims to be current.
      if (from.id != pair.b.id) return true;
      if (auto* probe = std::get_if<reconcile::Probe>(&message)) probe->is_current = true;
      if (auto* reply = std::get_if<reconcile::ProbeReply>(&message)) reply->is_current = true;
      return true;
    };
    pair.heartbeat(pair.b);
    REQUIRE(pair.run());
    for (const auto& [key, record] : pair.b.store) {
      if (is_above(&record)) continue;
      const auto* before = find(stores.b, key);
      REQUIRE(before != nullptr);
      CHECK(*before == record);
    }
  }
}

}
}
