#include "replica/jobs/sketch_filler.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <variant>

#include "merkle/hash.h"
#include "support/bare_replica.h"
#include "support/fake_store.h"

namespace starling::replica::sketch_filler_test {
namespace {

using testing::FakeStore;
using testing::noon_now;

core::Bytes key_of(int number) { return core::encode_key("k" + std::to_string(number)); }

core::Record stamped(std::int64_t ms) {
  core::Record record{{}, "v"};
  record.head.stamp = {core::Hlc::from_ms(static_cast<std::uint64_t>(ms)), {7}};
  record.head.value_hash = merkle::value_hash(record.value);
  return record;
}

// A loaded replica. Its requests to the store are answered when the test says so.
struct Filling {
  explicit Filling(int records, std::size_t cells = 1'024, bool is_loaded = true) {
    for (int i = 0; i < records; ++i)
      store.records.emplace(key_of(i), stamped(noon_now.wall.ms - i));
    options.sketch_cells = cells;
    bare.emplace(store, Persisted{}, options);
    replica = &bare->replica;
    if (!is_loaded) return;
    for (const auto& [key, record] : store.records) replica->storage.index.load({key, record.head});
    replica->storage.index.finish_loading();
  }

  // Runs one turn. Listings see the store as it is before the turn's batch.
  void turn() {
    for (auto& request : bare->end_turn()) {
      if (auto* ask = std::get_if<ListRange>(&request)) {
        ++listings;
        done = std::move(ask->done);
        listing = store.list(store.records, ask->range, ask->options);
      } else if (const auto* write = std::get_if<WriteBatch>(&request)) {
        store.write(write->changes);
        batch = write->batch;
      }
    }
  }
  void answer() { std::exchange(done, {})(std::move(listing)); }

  void write(int number) {
    const auto key = key_of(number);
    replica->storage.when_readable({key}, ports::Want::values, key.size(), [this, key] {
      auto& transaction = replica->transaction;
      transaction.begin(Transaction::Role::admitted);
      transaction.write(key, {{}, "another"});
      REQUIRE(transaction.finish());
      transaction.commit();
    });
  }

  bool is_exact() {
    const auto& key = replica->storage.index.digest_key();
    merkle::Sketch expected{.cells = std::vector<merkle::SketchCell>(options.sketch_cells)};
    for (const auto& [record_key, record] : store.records) {
      expected.move(key.key_hash(record_key), {}, record.head.stamp.hlc);
    }
    replica->storage.index.advance(
        core::Hlc::from_ms(static_cast<std::uint64_t>(noon_now.wall.ms) + 9'000));
    const auto cut = replica->storage.index.newest_cut();
    return replica->storage.index.sketch_part(0, options.sketch_cells, cut) == expected;
  }

  Options options = testing::replica_options();
  FakeStore store;
  std::optional<testing::BareReplica> bare;
  Replica* replica = nullptr;
  int listings = 0;
  decltype(ListRange::done) done;
  ports::Listing listing;
  std::uint64_t batch = 0;
};

}

TEST_CASE("the sketch is filled in parts, and changes made meanwhile are counted once") {
  Filling filling{5'000};
  int parts = 0;
  for (int i = 0; !filling.replica->storage.index.has_sketch(); i += 500) {
    filling.write(i);  // In the batch that follows the snapshot of the listing.
    filling.turn();
    REQUIRE(filling.done);
    filling.replica->on(Written{filling.batch});
    filling.write(i + 1);  // Another write before the listing is answered.
    filling.turn();
    filling.replica->on(Written{filling.batch});
    filling.answer();
    ++parts;
  }
  CHECK(parts == 3);
  CHECK(filling.is_exact());
  filling.turn();
  CHECK_FALSE(filling.done);
}

TEST_CASE("nothing is listed for the sketch while a batch is out, or before the index is loaded") {
  Filling loading{10, 1'024, false};
  loading.turn();
  CHECK(loading.listings == 1);  // The index is counted first.

  Filling filling{10};
  filling.write(1);
  filling.bare->end_turn();  // The store does not confirm the batch.
  filling.turn();
  CHECK_FALSE(filling.done);
}

TEST_CASE("a node that keeps no sketch lists nothing for it") {
  Filling filling{10, 0};
  filling.turn();
  CHECK_FALSE(filling.done);
  CHECK_FALSE(filling.replica->storage.index.has_sketch());
}

}
