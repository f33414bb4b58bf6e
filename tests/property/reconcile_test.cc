// Two replicas with planted differences: a comparison finds exactly these, a repair makes both
// replicas equal, and a second session moves nothing.

#include <doctest/doctest.h>

#include <set>
#include <tuple>

#include "core/key.h"
#include "support/reconcile_pair.h"

namespace starling::reconcile_test {
namespace {

using reconcile::Outcome;
using testing::Pair;
using testing::Records;

struct Stores {
  Records a;
  Records b;
};

// Up to five thousand keys; small stores are more likely, so that a thousand pairs run quickly.
std::size_t draw_size(core::Prng& prng) {
  constexpr std::size_t sizes[] = {0, 1, 3, 30, 100, 100, 300, 300, 1000, 5000};
  const auto most = sizes[prng.below(std::size(sizes))];
  return static_cast<std::size_t>(prng.below(most + 1));
}

core::Bytes draw_key(core::Prng& prng) {
  core::Bytes key = "item/";
  for (auto left = 1 + prng.below(12); left > 0; --left) {
    key.push_back(static_cast<char>(prng.below(256)));
  }
  return core::encode_key(key);
}

core::Record draw_record(core::Prng& prng) {
  const auto hlc = core::Hlc::from_ms(1 + prng.below(testing::loaded_until_ms - 5000)).value;
  const auto origin = 1 + prng.below(3);
  if (prng.chance(1, 5)) return testing::tombstone(hlc, origin);
  return testing::value_record(hlc, origin, core::Bytes(prng.below(40), 'v'));
}

// Makes one key differ between the two sides.
void plant(core::Prng& prng, Stores& stores, const core::Bytes& key) {
  auto& here = prng.chance(1, 2) ? stores.a : stores.b;
  const auto kind = prng.below(6);
  auto& record = here[key];
  if (kind == 0) {
    here.erase(key);
  } else if (kind == 1) {  // The same timestamp from two writers.
    const auto& stamp = record.head.stamp;
    record = testing::value_record(stamp.hlc.value, stamp.origin.value + 3, "other writer");
  } else if (kind == 2) {  // Two records with the same stamp, which must never happen.
    const auto& stamp = record.head.stamp;
    record = testing::value_record(stamp.hlc.value, stamp.origin.value, "impossible");
  } else if (kind == 3) {
    record = testing::tombstone(core::Hlc::from_ms(testing::loaded_until_ms - 4000).value, 9);
  } else {
    record = draw_record(prng);
  }
}

Stores draw_stores(core::Prng& prng) {
  Stores stores;
  for (auto left = draw_size(prng); left > 0; --left) stores.a[draw_key(prng)] = draw_record(prng);
  stores.b = stores.a;
  std::vector<core::Bytes> keys;
  for (const auto& [key, record] : stores.a) keys.push_back(key);
  if (keys.empty() || prng.chance(1, 10)) return stores;
  if (prng.chance(1, 20)) {
    (prng.chance(1, 2) ? stores.a : stores.b).clear();
    return stores;
  }
  const auto count = 1 + prng.below(prng.chance(1, 4) ? keys.size() : 1 + keys.size() / 20);
  const auto start = prng.below(keys.size());
  const bool is_cluster = prng.chance(1, 2);
  for (std::uint64_t i = 0; i < count; ++i) {
    const auto index = is_cluster ? (start + i) % keys.size() : prng.below(keys.size());
    plant(prng, stores, keys[index]);
  }
  return stores;
}

Records joined(const Stores& stores) {
  auto all = stores.a;
  for (const auto& [key, record] : stores.b) {
    const auto [held, is_new] = all.emplace(key, record);
    if (!is_new && core::wins_over(record, held->second)) held->second = record;
  }
  return all;
}

void check_repair(Pair& pair, const Stores& stores) {
  const auto is_different = stores.a != stores.b;
  pair.a.ended.clear();
  pair.heartbeat(pair.a);
  REQUIRE(pair.run());
  CHECK(pair.a.ended.size() == (is_different ? 1 : 0));
  const auto wanted = joined(stores);
  CHECK(pair.a.store == wanted);
  CHECK(pair.b.store == wanted);
  for (const auto& end : pair.a.ended) CHECK(end.outcome == Outcome::repaired);
}

void check_quiet(Pair& pair) {
  pair.a.ended.clear();
  pair.heartbeat(pair.a);
  pair.heartbeat(pair.b);
  REQUIRE(pair.run());
  CHECK(pair.a.ended.empty());
  CHECK(pair.b.ended.empty());
}

TEST_CASE("in a thousand pairs all differences are found and repaired, and stay repaired") {
  for (std::uint64_t seed = 1; seed <= 1000; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    const auto stores = draw_stores(prng);
    Pair pair{
        stores.a,
        stores.b,
        {.seed = seed, .store_delay_us_max = prng.below(3) * 1000, .sketch_cells = seed % 3 * 64}};
    check_repair(pair, stores);
    check_quiet(pair);
    REQUIRE(pair.errors.empty());
  }
}

}
}
