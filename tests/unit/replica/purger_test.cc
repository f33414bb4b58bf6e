#include "replica/jobs/purger.h"

#include <doctest/doctest.h>

#include <deque>
#include <set>
#include <string>
#include <variant>

#include "core/key.h"
#include "merkle/boundary.h"
#include "merkle/hash.h"
#include "replica/limits.h"
#include "support/bare_replica.h"
#include "support/fake_store.h"

namespace starling::replica::purger_test {
namespace {

using namespace std::chrono_literals;

core::Hlc at_ms(std::uint64_t ms) { return core::Hlc::from_ms(ms); }

core::Record deleted(std::uint64_t ms) {
  core::Record record;
  record.head = {.stamp = {at_ms(ms), {7}}, .tombstone = true};
  return record;
}

core::Record value(std::uint64_t ms, core::Bytes bytes, std::uint64_t expiry_ms = 0) {
  core::Record record{{}, std::move(bytes)};
  record.head = {.stamp = {at_ms(ms), {7}},
                 .value_hash = merkle::value_hash(record.value),
                 .expiry_ms = expiry_ms};
  return record;
}

// A replica without a node.
struct Fixture {
  explicit Fixture(testing::FakeStore disk = {}, core::Hlc horizon = {})
      : store{std::move(disk)}, bare{store, store.tree(horizon)} {
    settle();
    REQUIRE(replica.storage.is_loaded());
  }

  void put(const std::string& name, core::Record record) {
    const auto key = core::encode_key(name);
    replica.storage.when_readable({key}, ports::Want::heads, 1,
                                  [this, key, record = std::move(record)]() mutable {
                                    replica.storage.records.merge_in(key, std::move(record));
                                  });
  }

  // Ends turns and performs their requests until a turn has none, without passing time.
  void settle() {
    for (;;) {
      auto requests = bare.end_turn();
      for (auto& request : requests) perform(request);
      while (!holds_listings && !listings.empty()) answer();
      // The index takes a large batch over in several turns.
      const bool is_due = replica.next_deadline().value_or(now.instant + 1h) <= now.instant;
      if (is_due) replica.on_time();
      if (requests.empty() && !is_due) return;
    }
  }
  void pass(core::Duration duration) {
    now = testing::after(now, duration);
    bare.set_now(now);
    replica.storage.index.advance(bare.clock.hlc());
    replica.on_time();
    settle();
  }
  void step_to(std::uint64_t horizon_ms, std::uint64_t bound_ms) {
    replica.set_horizon(at_ms(horizon_ms), at_ms(bound_ms));
    settle();
  }

  // Steps to this horizon. The listing of what the store may purge is left unanswered.
  void begin_purge(std::uint64_t horizon_ms) {
    holds_listings = true;
    step_to(horizon_ms, horizon_ms);
    answer();
    settle();
  }

  void answer() {
    auto [done, listing] = std::move(listings.front());
    listings.pop_front();
    done(std::move(listing));
  }

  void answer(FetchRecords& fetch) {
    FetchRecords::Found found;
    for (const auto& key : fetch.keys) found.emplace_back(key, store.fetch(key, fetch.want));
    fetch.done(std::move(found));
  }

  void finish_write() {
    replica.on(Written{batches.at(0)});
    batches.pop_front();
  }

  bool is_stored(const std::string& name) const {
    return store.records.contains(core::encode_key(name));
  }
  std::uint64_t in_tree() const { return replica.storage.index.newest().count; }

  testing::FakeStore store;
  core::Now now = testing::noon_now;
  testing::BareReplica bare;
  Replica& replica = bare.replica;
  const Purger& purger = replica.purger();
  bool holds_listings = false;
  std::deque<std::pair<decltype(ListPurgeable::done), ports::PurgeListing>> listings;
  bool holds_ranges = false;
  std::deque<std::pair<decltype(ListRange::done), ports::Listing>> ranges;
  bool holds_writes = false;
  std::deque<std::uint64_t> batches;
  bool holds_fetches = false;
  std::deque<FetchRecords> fetches;
  std::size_t largest_batch = 0;
  std::size_t spans_purged = 0;

 private:
  void perform(Request& request) {
    if (auto* write = std::get_if<WriteBatch>(&request)) {
      largest_batch = std::max(largest_batch, write->changes.removals.size());
      if (write->changes.purged) ++spans_purged;
      store.write(write->changes);
      holds_writes ? batches.push_back(write->batch) : replica.on(Written{write->batch});
    } else if (auto* sync = std::get_if<SyncStore>(&request)) {
      replica.on(Synced{sync->sync});
    } else if (auto* list = std::get_if<ListRange>(&request)) {
      auto listing = store.list(store.records, list->range, list->options);
      if (!holds_ranges) return list->done(std::move(listing));
      ranges.emplace_back(std::move(list->done), std::move(listing));
    } else if (auto* purgeable = std::get_if<ListPurgeable>(&request)) {
      listings.emplace_back(
          std::move(purgeable->done),
          store.list_purgeable(purgeable->after, purgeable->up_to, purgeable->entries_max));
    } else if (auto* fetch = std::get_if<FetchRecords>(&request)) {
      holds_fetches ? fetches.push_back(std::move(*fetch)) : answer(*fetch);
    }
  }
};

TEST_CASE(
    "records that the horizon passes leave the tree, and up to the purge bound also the store") {
  Fixture host;
  host.put("a", deleted(100));
  host.put("b", deleted(200));
  host.put("c", deleted(300));
  host.put("d", value(100, "stays"));
  host.put("e", value(100, "expires", 200));
  host.settle();
  CHECK(host.in_tree() == 5);
  CHECK(host.purger.has_purgeable_at(at_ms(100)));
  CHECK_FALSE(host.purger.has_purgeable_at(at_ms(99)));

  host.step_to(200, 100);
  CHECK_FALSE(host.purger.is_stepping());
  CHECK(host.in_tree() == 2);
  CHECK_FALSE(host.is_stored("a"));
  CHECK(host.is_stored("b"));
  CHECK(host.is_stored("e"));
  CHECK(host.replica.storage.records.passed_records() == 2);
  CHECK(host.replica.storage.counters.purged == 1);
  CHECK_FALSE(host.purger.has_purgeable_at(at_ms(299)));
  CHECK(host.purger.has_purgeable_at(at_ms(300)));

  host.replica.set_horizon(at_ms(200), at_ms(200));
  host.pass(1s);
  CHECK_FALSE(host.is_stored("b"));
  CHECK_FALSE(host.is_stored("e"));
  CHECK(host.is_stored("c"));
  CHECK(host.is_stored("d"));
  CHECK(host.replica.storage.records.passed_records() == 0);
  CHECK(host.replica.storage.records.tombstones() == 1);
  CHECK(host.replica.storage.records.live_records()[0] == 1);
  CHECK(host.in_tree() == 2);
}

TEST_CASE("no root may be sent during a step of the horizon") {
  Fixture host;
  host.put("a", deleted(100));
  host.settle();
  host.holds_listings = true;
  host.replica.set_horizon(at_ms(100), {});
  CHECK(host.purger.is_stepping());
  host.settle();
  CHECK(host.purger.is_stepping());
  CHECK_FALSE(host.purger.next_deadline().has_value());
  host.answer();
  CHECK_FALSE(host.purger.is_stepping());
  CHECK(host.in_tree() == 0);
}

TEST_CASE("a large step runs in parts, and a large purge in passes and batches") {
  Fixture host;
  for (int i = 0; i < 20'000; ++i) host.put("k" + std::to_string(i), deleted(100));
  host.settle();
  const auto leaves = host.replica.storage.index.leaves();
  CHECK(leaves > 200);
  host.step_to(100, 100);
  CHECK(host.in_tree() == 0);
  CHECK(host.replica.storage.index.leaves() == 1);
  CHECK(host.store.records.size() == 10'000);
  CHECK(host.largest_batch == replica::limits::purge_batch_records_max);
  CHECK(host.purger.next_deadline() == host.now.instant + 1s);
  host.pass(1s);
  CHECK(host.store.records.empty());
  CHECK(host.spans_purged == 40);
  CHECK_FALSE(host.replica.storage.index.has_splits_pending());
}

TEST_CASE("on a full disk a purge may use twice what deletes of clients may") {
  Fixture host;
  for (int i = 10'000; i < 15'000; ++i) host.put("k" + std::to_string(i), deleted(100));
  host.settle();
  constexpr auto part = replica::limits::purge_batch_records_max;
  const auto part_bytes = part * core::encode_key("k10000").size();
  const auto free = 16 * part_bytes * 5 / 4;
  host.replica.storage.on_disk_measured(DiskMeasured{free, 1000 * free, false, free + 1});
  REQUIRE(host.replica.storage.disk.is_full());
  REQUIRE(host.replica.storage.disk.allowance() == part_bytes * 5 / 4);
  host.step_to(100, 100);
  // Each batch must fit, with the node's notes in it, so the purge misses by only a few keys.
  CHECK(host.replica.storage.counters.purged > part * 5 / 2 - 8);
  CHECK(host.replica.storage.counters.purged < part * 5 / 2 + 8);
}

TEST_CASE("a purge waits while the store is out of space, and needs no free byte to go on") {
  constexpr std::uint64_t disk_bytes = 1024 * 1024 * 1024;
  Fixture host;
  for (int i = 10'000; i < 11'000; ++i) host.put("k" + std::to_string(i), deleted(100));
  host.settle();
  host.replica.storage.on_disk_measured(DiskMeasured{0, disk_bytes, true, disk_bytes / 16});
  host.step_to(100, 100);
  CHECK(host.replica.storage.counters.purged == 0);
  host.replica.storage.on_disk_measured(DiskMeasured{0, disk_bytes, false, disk_bytes / 16, 1});
  host.settle();
  CHECK(host.replica.storage.counters.purged > 20);
}

TEST_CASE("a record that arrives between those that are being purged is purged later") {
  Fixture host;
  host.put("a", deleted(100));
  host.put("c", deleted(300));
  host.settle();
  host.begin_purge(400);
  REQUIRE(host.listings.size() == 1);
  host.put("b", deleted(200));
  host.settle();
  host.answer();
  host.settle();
  CHECK_FALSE(host.is_stored("a"));
  CHECK_FALSE(host.is_stored("c"));
  CHECK(host.is_stored("b"));
  CHECK(host.spans_purged == 0);
  host.holds_listings = false;
  host.step_to(500, 500);
  host.pass(1s);
  CHECK_FALSE(host.is_stored("b"));
  CHECK(host.spans_purged == 1);
}

TEST_CASE("a purge does not wait until its former part is written") {
  Fixture host;
  const auto part = replica::limits::purge_batch_records_max;
  for (std::size_t i = 0; i < part + 10; ++i) host.put("k" + std::to_string(i), deleted(100));
  host.settle();
  host.begin_purge(100);
  host.answer();
  host.holds_writes = true;
  host.settle();
  REQUIRE(host.batches.size() == 1);
  REQUIRE(host.listings.size() == 1);
  host.answer();
  host.finish_write();
  host.settle();
  CHECK(host.store.records.empty());
  CHECK(host.spans_purged == 2);
}

TEST_CASE("a record on its way to the store keeps its entry of the purge index") {
  Fixture host;
  host.put("a", deleted(100));
  host.put("c", deleted(300));
  host.settle();
  host.begin_purge(400);
  host.holds_writes = true;
  host.put("b", deleted(200));
  host.settle();
  REQUIRE(host.batches.size() == 1);
  host.answer();
  host.finish_write();
  host.settle();
  CHECK_FALSE(host.is_stored("a"));
  CHECK(host.is_stored("b"));
  CHECK(host.spans_purged == 0);
}

TEST_CASE("for records that change during a listing, the present version decides") {
  Fixture host;
  for (const auto* name : {"back", "again", "same"}) host.put(name, deleted(100));
  host.settle();
  host.holds_listings = true;
  host.replica.set_horizon(at_ms(200), at_ms(200));
  host.settle();
  host.put("back", value(300, "re-created"));
  host.put("again", deleted(150));
  host.put("new", deleted(120));
  host.settle();
  host.answer();
  CHECK_FALSE(host.purger.is_stepping());
  CHECK(host.in_tree() == 1);
  CHECK(host.replica.storage.records.passed_records() == 3);

  // The same applies between the request for records to purge and its answer.
  host.settle();
  host.put("same", value(400, "re-created"));
  host.settle();
  host.answer();
  host.settle();
  CHECK(host.store.records.at(core::encode_key("same")).value == "re-created");
  CHECK_FALSE(host.is_stored("again"));
  CHECK_FALSE(host.is_stored("new"));
  CHECK(host.store.records.at(core::encode_key("back")).value == "re-created");
  CHECK(host.in_tree() == 2);
  CHECK(host.replica.storage.records.live_records()[0] == 2);
  CHECK(host.replica.storage.records.tombstones() == 0);
  CHECK(host.replica.storage.records.passed_records() == 0);
}

TEST_CASE("a key for which an operation waits is purged later") {
  Fixture host;
  host.put("k", deleted(100));
  host.settle();
  host.store.evicted.insert(core::encode_key("k"));
  host.holds_fetches = true;
  host.put("k", value(50, "old"));
  host.settle();
  REQUIRE(host.fetches.size() == 1);
  host.step_to(100, 100);
  CHECK(host.is_stored("k"));
  host.answer(host.fetches.front());
  host.pass(1s);
  CHECK_FALSE(host.is_stored("k"));
  CHECK(host.in_tree() == 0);
}

TEST_CASE("a purge bound that falls stops the purge at once") {
  Fixture host;
  host.put("a", deleted(100));
  host.settle();
  host.begin_purge(100);
  REQUIRE(host.listings.size() == 1);
  host.replica.set_horizon(at_ms(100), {});
  host.answer();
  host.settle();
  CHECK(host.is_stored("a"));
  CHECK(host.in_tree() == 0);
}

TEST_CASE("a corrupt record is not removed from the tree twice, but is purged from the store") {
  Fixture host;
  host.put("k", value(50, "expires", 100));
  host.settle();
  const auto key = core::encode_key("k");
  host.store.corrupt.insert(key);
  CHECK(host.replica.storage.records.on_corrupt(key, host.store.records.at(key).head));
  CHECK(host.in_tree() == 0);
  host.step_to(100, 100);
  CHECK(host.in_tree() == 0);
  CHECK_FALSE(host.is_stored("k"));
  CHECK_FALSE(host.replica.storage.records.is_missing(key));
  CHECK(host.replica.storage.records.live_records()[0] == 0);
}

TEST_CASE("the horizon does not remove a corrupt record again while its replacement is unwritten") {
  Fixture host;
  host.put("k", value(50, "expires", 100));
  host.settle();
  const auto key = core::encode_key("k");
  auto& records = host.replica.storage.records;
  host.store.corrupt.insert(key);
  REQUIRE(records.on_corrupt(key, host.store.records.at(key).head));
  host.holds_listings = true;
  host.step_to(100, 100);
  REQUIRE(host.listings.size() == 1);

  host.put("k", value(200, "stays"));
  REQUIRE_FALSE(records.is_missing(key));
  host.answer();
  host.holds_listings = false;
  host.settle();
  CHECK(host.is_stored("k"));
  CHECK(host.in_tree() == 1);
}

// Extends `name` until its key is a boundary of the tree, or until it is none.
std::string extended(std::string name, bool is_boundary) {
  const merkle::DigestKey digest_key{testing::replica_options().cluster_secret};
  for (;; name += 'x') {
    const auto level = merkle::boundary_level(digest_key.key_hash(core::encode_key(name)));
    if ((level != merkle::no_boundary) == is_boundary) return name;
  }
}

TEST_CASE("a corrupt record that is replaced during the listing for a split is counted once") {
  // The index has seen no change of this record, so it needs a listing to split the leaf.
  const auto left = core::encode_key(extended("a", false));
  const auto name = extended("z", false);
  const auto key = core::encode_key(name);
  testing::FakeStore disk;
  disk.records.emplace(left, value(50, "left"));
  disk.records.emplace(key, value(50, "right"));
  Fixture host{disk};
  auto& storage = host.replica.storage;
  host.store.corrupt.insert(key);
  REQUIRE(storage.records.on_corrupt(key, disk.records.at(key).head));
  host.holds_ranges = true;
  host.put(extended("m", true), value(60, "boundary"));
  host.settle();
  REQUIRE_FALSE(host.ranges.empty());

  host.put(name, value(50, "right"));
  host.settle();
  REQUIRE_FALSE(storage.records.is_missing(key));
  host.holds_ranges = false;
  for (auto& [done, listing] : host.ranges) done(std::move(listing));
  host.settle();
  REQUIRE(storage.index.leaves() == 2);
  CHECK(storage.index.leaf_at(left).second.count == 1);
  CHECK(storage.index.leaf_at(key).second.count == 2);
}

TEST_CASE("after a start the tree matches the horizon, and the purge continues") {
  testing::FakeStore disk;
  disk.records.emplace(core::encode_key("a"), deleted(100));
  disk.records.emplace(core::encode_key("b"), deleted(200));
  Fixture host{disk, at_ms(100)};
  CHECK(host.in_tree() == 1);
  CHECK_FALSE(host.purger.is_stepping());
  CHECK(host.replica.storage.records.passed_records() == 1);
  CHECK_FALSE(host.purger.has_purgeable_at(at_ms(150)));
  CHECK(host.is_stored("a"));
  host.replica.set_horizon(at_ms(100), at_ms(100));
  host.settle();
  CHECK_FALSE(host.is_stored("a"));
  CHECK(host.is_stored("b"));
}

}
}
