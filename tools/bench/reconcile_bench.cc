// Measures a repair session with and without the sketch, with keys of 31 bytes and values of 100
// bytes: the bytes in both directions without the records, the round trips with the final probe,
// and the records that both sides list. Sizes are estimated by size_of.
//
//   starling_bench_reconcile [KEYS [DRAWS]]     100,000 keys; 10 draws of the differing keys

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <set>
#include <string>

#include "core/key.h"
#include "core/limits.h"
#include "support/reconcile_pair.h"

namespace starling {
namespace {

using testing::Pair;
using testing::Records;

core::Bytes key_of(std::size_t number) {
  char text[32];
  std::snprintf(text, sizeof text, "bench/key/%018zu", number);
  return core::encode_key(text);
}

core::Record record_of(std::uint64_t ms) {
  return testing::value_record(core::Hlc::from_ms(ms).value, 1, core::Bytes(100, 'v'));
}

enum class Kind {
  scattered,  // Missing, on the two sides in turn.
  stale,      // The same, but older instead of missing.
  one_side,   // Missing on the side that opens the session.
  clustered,  // Adjacent keys, missing on the two sides in turn.
};

struct Case {
  const char* name;
  Kind kind;
  std::size_t differing;
};

struct Stores {
  Records a;
  Records b;
};

Stores draw_stores(const Case& of, const Records& all, core::Prng& prng) {
  std::set<std::size_t> numbers;
  const auto first = prng.below(all.size() - of.differing + 1);
  const bool is_run = of.kind == Kind::clustered || of.differing == all.size();
  while (numbers.size() < of.differing) {
    numbers.insert(is_run ? first + numbers.size() : prng.below(all.size()));
  }
  Stores stores{all, all};
  for (std::size_t i = 0; const auto number : numbers) {
    auto& side = of.kind == Kind::one_side || i++ % 2 == 0 ? stores.a : stores.b;
    if (of.kind == Kind::stale) {
      side[key_of(number)] = record_of(1);
    } else {
      side.erase(key_of(number));
    }
  }
  return stores;
}

// Sums over the draws.
struct Cost {
  double bytes = 0;
  double bytes_max = 0;
  double rounds = 0;
  double listed = 0;
  double milliseconds = 0;

  void add(const Stores& stores, std::size_t sketch_cells) {
    Pair pair{stores.a, stores.b, {.sketch_cells = sketch_cells}};
    pair.heartbeat(pair.a);
    // Let the allocator free the memory of the last case before the measurement.
    core::Bytes(1024 * 1024, 'x').shrink_to_fit();
    const auto begin = std::clock();
    pair.run();
    milliseconds += 1000.0 * static_cast<double>(std::clock() - begin) / CLOCKS_PER_SEC;
    if (pair.a.ended.at(0).outcome != reconcile::Outcome::repaired) std::abort();
    bytes += static_cast<double>(pair.bytes_beside_records);
    bytes_max = std::max(bytes_max, static_cast<double>(pair.bytes_beside_records));
    rounds += static_cast<double>(pair.a.ended.at(0).stats.round_trips);
    listed += static_cast<double>(pair.a.records_listed + pair.b.records_listed);
  }
  void print(double differing, double draws) const {
    std::printf("  | %7.1f %7.1f %6.1f %8.0f %7.1f", bytes / draws / differing,
                bytes_max / differing, rounds / draws, listed / draws, milliseconds / draws);
  }
};

void measure(const Case& of, const Records& all, std::size_t draws) {
  core::Prng prng{of.differing};
  Cost with_sketch;
  Cost walk;
  for (std::size_t i = 0; i < draws; ++i) {
    const auto stores = draw_stores(of, all, prng);
    with_sketch.add(stores, 65'536);
    walk.add(stores, 0);
  }
  std::printf("%-10s %7zu", of.name, of.differing);
  for (const auto& cost : {with_sketch, walk}) {
    cost.print(static_cast<double>(of.differing), static_cast<double>(draws));
  }
  std::printf("\n");
  std::fflush(stdout);
}

}
}

int main(int count, char** arguments) {
  using namespace starling;
  const std::size_t keys = count > 1 ? std::stoul(arguments[1]) : 100'000;
  const std::size_t draws = count > 2 ? std::stoul(arguments[2]) : 10;
  Records all;
  for (std::size_t i = 0; i < keys; ++i) all.emplace(key_of(i), record_of(1000 + i % 900'000));
  constexpr auto columns = "  |  B/diff   worst rounds   listed  CPU ms";
  std::printf("%-18s%-43s%s\n", "", "  | with the sketch", "  | without");
  std::printf("%-10s %7s%s%s\n", "", "differ", columns, columns);
  using enum Kind;
  const Case cases[] = {{"scattered", scattered, 1},         {"scattered", scattered, 3},
                        {"scattered", scattered, 10},        {"scattered", scattered, 30},
                        {"scattered", scattered, 100},       {"scattered", scattered, 1000},
                        {"scattered", scattered, keys / 25}, {"stale", stale, 1000},
                        {"one side", one_side, 1000},        {"clustered", clustered, 100},
                        {"clustered", clustered, 1000}};
  for (const auto& one : cases) measure(one, all, draws);
  measure({"empty", one_side, keys}, all, 1);
}
