#include "support/memory_store.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <set>
#include <string>

#include "support/records.h"
#include "support/writes.h"

namespace starling::store::memory_store_test {
namespace {

using core::encode_key;
using ports::Presence;
using testing::make_change;
using testing::make_value;

// One batch of two records and one fact.
void write(MemoryStore& store, int number) {
  const auto name = std::to_string(number);
  ports::Batch batch;
  batch.records = testing::change_list(
      {make_change("a" + name, make_value(1, name)), make_change("b" + name, make_value(1, name))});
  batch.meta = {{ports::Meta::horizon, name}};
  REQUIRE(store.write(batch).has_value());
}

bool holds(const MemoryStore& store, core::BytesView user_key) {
  return store.read(encode_key(user_key), ports::Want::values).presence == Presence::found;
}

TEST_CASE("a crash keeps all synced batches and a prefix of the unsynced ones") {
  std::set<std::uint64_t> losses;
  for (std::uint64_t seed = 0; seed < 64; ++seed) {
    Disk disk{core::Prng{seed}};
    MemoryStore store{disk};
    for (int i = 0; i < 3; ++i) write(store, i);
    REQUIRE(store.sync().has_value());
    for (int i = 3; i < 6; ++i) write(store, i);

    const auto lost = disk.crash();
    losses.insert(lost);
    const auto left = 6 - static_cast<int>(lost);
    for (int i = 0; i < 6; ++i) {
      CHECK(holds(store, "a" + std::to_string(i)) == (i < left));
      CHECK(holds(store, "b" + std::to_string(i)) == (i < left));
    }
    CHECK(*store.read_meta(ports::Meta::horizon) == std::to_string(left - 1));
    CHECK(disk.written() == 6 - lost);
    CHECK(disk.synced() == 6 - lost);
    CHECK(disk.crash() == 0);
  }
  CHECK(losses == std::set<std::uint64_t>{0, 1, 2, 3});
}

TEST_CASE("a sync covers the batches written before it began, not later ones") {
  std::uint64_t lost_most = 0;
  for (std::uint64_t seed = 0; seed < 16; ++seed) {
    Disk disk{core::Prng{seed}};
    MemoryStore store{disk};
    write(store, 0);
    const auto begun = disk.written();
    write(store, 1);
    disk.mark_synced(begun);
    disk.mark_synced(0);  // An older sync that ends late changes nothing.
    CHECK(disk.synced() == 1);
    lost_most = std::max(lost_most, disk.crash());
    CHECK(holds(store, "a0"));
  }
  CHECK(lost_most == 1);
}

TEST_CASE("faults have the requested frequency, and the same seed repeats them") {
  const auto run = [](std::uint64_t seed) {
    Disk disk{core::Prng{seed}};
    MemoryStore store{disk};
    write(store, 0);
    disk.set_faults({.misses = 300, .refusals = 200});
    std::string trace;
    for (int i = 0; i < 1000; ++i) {
      const auto read = store.read(encode_key("a0"), ports::Want::values).presence;
      trace += read == Presence::not_in_memory ? 'm' : '.';
      trace += *store.write({}) == ports::WriteOutcome::refused ? 'r' : '.';
      CHECK(store.fetch(encode_key("a0"), ports::Want::values)->presence == Presence::found);
    }
    return trace;
  };
  const auto trace = run(1);
  CHECK(std::ranges::count(trace, 'm') == doctest::Approx(300).epsilon(0.2));
  CHECK(std::ranges::count(trace, 'r') == doctest::Approx(200).epsilon(0.2));
  CHECK(trace == run(1));
  CHECK(trace != run(2));
}

TEST_CASE("a corrupted record stays corrupt until it is overwritten, across restarts too") {
  Disk disk{core::Prng{1}};
  {
    MemoryStore store{disk};
    write(store, 0);
    CHECK(disk.corrupt(encode_key("a0")));
    CHECK_FALSE(disk.corrupt(encode_key("nobody")));
  }
  MemoryStore store{disk};
  CHECK(store.read(encode_key("a0"), ports::Want::values).presence == Presence::corrupt);
  write(store, 0);
  CHECK(holds(store, "a0"));
}

TEST_CASE("a snapshot survives a crash that loses its content") {
  Disk disk{core::Prng{1}};
  MemoryStore store{disk};
  for (int i = 0; i < 50; ++i) write(store, i);
  const auto snapshot = store.snapshot();
  REQUIRE(disk.crash() > 0);
  const auto listing = snapshot->list(core::all_keys(), {ports::Want::heads, 1000, 1'000'000});
  REQUIRE(listing.has_value());
  CHECK(listing->records.size() == 100);
}

TEST_CASE("a crash undoes a lost batch as a whole, its removals and its rescues") {
  const auto tombstone = testing::make_tombstone(5);
  std::set<std::uint64_t> losses;
  for (std::uint64_t seed = 0; seed < 16; ++seed) {
    Disk disk{core::Prng{seed}};
    MemoryStore store{disk};
    ports::Batch first;
    first.records = testing::change_list({make_change("k", tombstone)});
    REQUIRE(store.write(first).has_value());
    REQUIRE(store.sync().has_value());
    ports::Batch second;
    second.removals = {{encode_key("k"), tombstone.head}};
    second.rescues = {{encode_key("aside"), make_value(1, "aside")}};
    REQUIRE(store.write(second).has_value());

    const auto lost = disk.crash();
    losses.insert(lost);
    CHECK(holds(store, "k") == (lost == 1));
    CHECK(store.count_rescued()->total() == 1 - lost);
    const auto listing = store.snapshot()->list_purgeable({}, core::Hlc::from_ms(5), 9);
    CHECK(listing->records.size() == lost);
  }
  CHECK(losses == std::set<std::uint64_t>{0, 1});
}

}
}
