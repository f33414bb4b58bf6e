#include "replica/state/record_table.h"

#include <doctest/doctest.h>

#include "support/fake_store.h"

namespace starling::replica::record_table_test {
namespace {

core::Record stamped(std::uint64_t ms, core::Bytes value, std::uint64_t origin = 7) {
  core::Record record{{}, std::move(value)};
  record.head.stamp = {core::Hlc::from_ms(ms), {origin}};
  record.head.value_hash = merkle::value_hash(record.value);
  return record;
}

struct Fixture {
  testing::FakeStore store;
  merkle::Index index{merkle::DigestKey{"secret"}, 1 << 20};
  RecordTable table{store, index};
  core::Bytes key = core::encode_key("k");

  Fixture() { index.finish_loading(); }

  ports::ReadResult read() {
    if (!table.pin(key, ports::Want::values)) return {ports::Presence::not_in_memory, {}};
    auto found = table.pinned(key);
    table.unpin(key);
    return found;
  }
  MergeOutcome merge_in(core::Record record) {
    REQUIRE(table.pin(key, ports::Want::values));
    const auto outcome = table.merge_in(key, std::move(record));
    table.unpin(key);
    return outcome;
  }
  void write_local(core::Record record) {
    REQUIRE(table.pin(key, ports::Want::values));
    table.write_local(table.pin_of(key), std::move(record));
    table.unpin(key);
  }
  void write(std::uint64_t number) {
    store.write(table.take_batch(number));
    table.on_written(number);
  }
};

TEST_CASE_FIXTURE(Fixture, "a turn sees its own changes, the index only written ones") {
  CHECK(merge_in(stamped(10, "a")) == MergeOutcome::taken);
  CHECK(read().record.value == "a");
  CHECK(store.read(key, ports::Want::values).presence == ports::Presence::absent);
  CHECK(index.newest().count == 0);
  write(1);
  CHECK(index.newest().count == 1);
  CHECK(table.live_records()[0] == 1);
}

TEST_CASE_FIXTURE(Fixture,
                  "a peer's write is remembered after a restart, although it was replaced") {
  const auto theirs = stamped(10, "a", 7);
  merge_in(theirs);
  write(1);
  CHECK(store.tables.empty());  // The record itself is found at startup.
  write_local(stamped(20, "b", 8));
  write(2);
  const StoredWrites restarted{StoredWrites::read(testing::FakeSnapshot{store}).value()};
  CHECK(restarted.newest({7}) == theirs.head.stamp.hlc);
}

TEST_CASE_FIXTURE(Fixture, "a write that a peer's record has replaced counts as stored") {
  auto theirs = stamped(20, "b", 8);
  theirs.context = {{core::Hlc::from_ms(10), {7}}};
  merge_in(theirs);
  CHECK(table.stored_writes().newest({7}) == core::Hlc::from_ms(10));
}

// Its context does not name the writer's own value, which a third host may still hold.
TEST_CASE_FIXTURE(Fixture, "a delete counts as a stored write before it is purged") {
  core::Record tombstone;
  tombstone.head.stamp = {core::Hlc::from_ms(20), {8}};
  tombstone.head.tombstone = true;
  merge_in(tombstone);
  CHECK(table.stored_writes().newest({8}) == core::Hlc::from_ms(20));
}

// The winner does not name the deleted value, and may be deleted and purged itself.
TEST_CASE_FIXTURE(Fixture,
                  "a delete that loses counts as stored, with the writes that it replaced") {
  merge_in(stamped(30, "winner", 9));
  core::Record tombstone;
  tombstone.head.stamp = {core::Hlc::from_ms(20), {8}};
  tombstone.head.tombstone = true;
  tombstone.context = {{core::Hlc::from_ms(10), {7}}};
  REQUIRE(merge_in(tombstone) == MergeOutcome::lost);
  write(1);
  const StoredWrites restarted{StoredWrites::read(testing::FakeSnapshot{store}).value()};
  CHECK(restarted.newest({7}) == core::Hlc::from_ms(10));
  CHECK(restarted.newest({8}) == core::Hlc::from_ms(20));
}

TEST_CASE_FIXTURE(Fixture, "merging keeps the larger record and returns the outcome") {
  CHECK(merge_in(stamped(10, "a")) == MergeOutcome::taken);
  CHECK(merge_in(stamped(10, "a")) == MergeOutcome::known);
  CHECK(merge_in(stamped(9, "old")) == MergeOutcome::lost);
  CHECK(merge_in(stamped(11, "new")) == MergeOutcome::taken);
  CHECK(merge_in(stamped(11, "another")) == MergeOutcome::conflict);
  write(1);
  CHECK(index.newest().count == 1);
  CHECK(store.records.at(key).head.stamp.hlc == core::Hlc::from_ms(11));
}

TEST_CASE_FIXTURE(Fixture, "live records and tombstones are counted as they change") {
  merge_in(stamped(10, "a"));
  write(1);
  core::Record tombstone;
  tombstone.head.stamp = {core::Hlc::from_ms(20), {7}};
  tombstone.head.tombstone = true;
  write_local(tombstone);
  write(2);
  CHECK(table.live_records()[0] == 0);
  CHECK(table.tombstones() == 1);
}

TEST_CASE_FIXTURE(Fixture,
                  "a large value is left out where the head is enough, and its length is known") {
  const auto record = stamped(10, core::Bytes(testing::large_value_bytes, 'x'));
  store.records.emplace(key, record);
  REQUIRE(table.pin(key, ports::Want::heads));
  CHECK(table.pinned(key).record.value.empty());
  CHECK(table.merge_in(key, record) == MergeOutcome::known);
  table.write_local(table.pin_of(key), stamped(20, "newer"));
  const auto batch = table.take_batch(1);
  REQUIRE(batch.records.write_count() == 1);
  CHECK(batch.records.all()[0].before_bytes == testing::large_value_bytes);
  table.on_written(1);
  table.unpin(key);
}

TEST_CASE_FIXTURE(Fixture, "a pinned record shows later changes") {
  store.records.emplace(key, stamped(10, "on disk"));
  store.evicted.insert(key);
  CHECK(read().presence == ports::Presence::not_in_memory);
  table.pin(key, store.fetch(key, ports::Want::values));
  CHECK(read().record.value == "on disk");
  table.write_local(table.pin_of(key), stamped(20, "newer"));
  write(1);
  store.evicted.insert(key);
  CHECK(read().record.value == "newer");
  table.unpin(key);
  CHECK(read().presence == ports::Presence::not_in_memory);
}

TEST_CASE_FIXTURE(Fixture,
                  "a corrupt record leaves the index once, and a peer's copy replaces it") {
  merge_in(stamped(10, "a"));
  write(1);
  const auto whole = index.newest();
  store.corrupt.insert(key);
  CHECK(table.on_corrupt(key, stamped(10, "a").head));
  CHECK_FALSE(table.on_corrupt(key, stamped(10, "a").head));
  CHECK(index.newest().count == 0);
  CHECK(table.live_records()[0] == 0);
  CHECK(merge_in(stamped(10, "a")) == MergeOutcome::taken);
  write(2);
  CHECK(index.newest() == whole);
  CHECK(table.live_records()[0] == 1);
}

TEST_CASE_FIXTURE(Fixture, "the store learns that it replaces a record with an unreadable head") {
  table.pin(key, {ports::Presence::corrupt, {}});
  CHECK(table.merge_in(key, stamped(10, "a")) == MergeOutcome::taken);
  CHECK(table.merge_in(key, stamped(11, "b")) == MergeOutcome::taken);
  table.unpin(key);
  const auto batch = table.take_batch(1);
  REQUIRE(batch.records.write_count() == 2);
  CHECK(batch.records.all()[0].is_before_unreadable);
  CHECK_FALSE(batch.records.all()[1].is_before_unreadable);
}

TEST_CASE_FIXTURE(Fixture,
                  "a removed record reads as absent at once and leaves the store and every cut") {
  merge_in(stamped(10, "a"));
  write(1);
  REQUIRE(table.pin(key, ports::Want::values));
  CHECK_FALSE(table.remove(key, stamped(11, "another").head, 7));
  CHECK(table.remove(key, stamped(10, "a").head, 1));
  CHECK(table.batch_bytes() == key.size());  // The store writes no more for a removal.
  CHECK(table.pinned(key).presence == ports::Presence::absent);
  table.unpin(key);
  CHECK(read().presence == ports::Presence::absent);
  CHECK_FALSE(table.remove(key, stamped(10, "a").head, 1));
  CHECK(store.records.contains(key));
  write(2);
  CHECK_FALSE(store.records.contains(key));
  CHECK(read().presence == ports::Presence::absent);
  CHECK(index.newest().count == 0);
  CHECK(table.live_records()[0] == 0);
}

TEST_CASE_FIXTURE(
    Fixture, "a key can be written after its removal in one turn, but not removed after a write") {
  merge_in(stamped(10, "a"));
  write(1);
  REQUIRE(table.remove(key, stamped(10, "a").head, 1));
  CHECK(merge_in(stamped(5, "older")) == MergeOutcome::taken);
  CHECK_FALSE(table.remove(key, stamped(5, "older").head, 5));
  write(2);
  CHECK(store.records.at(key).value == "older");
  CHECK(index.newest().count == 1);
  CHECK(table.live_records()[0] == 1);
}

TEST_CASE_FIXTURE(Fixture,
                  "a watch reports changes of the index, not changes that are not written yet") {
  merge_in(stamped(10, "a"));
  table.begin_watch();
  CHECK(table.end_watch()->empty());
  table.begin_watch();
  write(1);
  CHECK(table.end_watch()->at(key) == stamped(10, "a").head);
  table.begin_watch();
  REQUIRE(table.remove(key, stamped(10, "a").head, 1));
  write(2);
  CHECK(table.end_watch()->at(key) == std::nullopt);
}

TEST_CASE_FIXTURE(Fixture, "the store may skip all but the last write of a key in a batch") {
  merge_in(stamped(10, "a"));
  merge_in(stamped(12, "b"));
  merge_in(stamped(11, "a late loser"));
  const auto changes = table.take_batch(1).records;
  CHECK(changes.write_count() == 2);
  CHECK(changes.all()[0].is_overwritten);
  CHECK_FALSE(changes.all()[1].is_overwritten);
  CHECK(changes.all()[1].record() == stamped(12, "b"));
}

TEST_CASE_FIXTURE(Fixture, "a removal withdraws the writes of its turn") {
  merge_in(stamped(10, "a"));
  write(1);
  merge_in(stamped(11, "b"));
  merge_in(stamped(12, "c"));
  REQUIRE(table.pin(key, ports::Want::heads));
  table.remove_pinned(key);
  const auto batch = table.take_batch(2);
  CHECK(batch.records.write_count() == 0);
  CHECK(batch.removals.at(0).before == stamped(10, "a").head);
  table.on_written(2);
  CHECK(index.newest() == merkle::Summary{});
}

TEST_CASE_FIXTURE(Fixture, "a turn whose only write was withdrawn leaves no trace in the next") {
  merge_in(stamped(10, "a"));
  REQUIRE(table.pin(key, ports::Want::heads));
  table.remove_pinned(key);
  REQUIRE(table.take_batch(1).is_empty());
  CHECK_FALSE(table.is_unwritten(key));
  merge_in(stamped(11, "b"));
  write(1);
  CHECK(store.records.at(key).value == "b");
}

TEST_CASE_FIXTURE(Fixture, "with the filter, only keys that were written are sought in the store") {
  Options options;
  options.stored_keys_bytes = 64 * 1024;
  RecordTable filtered{store, index, {}, options};
  filtered.stored_keys().on_listed({{}, {}, core::all_keys()}, 0);
  store.evicted.insert(key);
  const auto pin = filtered.pin(key, ports::Want::values);
  REQUIRE(pin);
  filtered.merge_in(key, stamped(10, "a"));
  filtered.unpin(*pin);
  store.write(filtered.take_batch(1));
  filtered.on_written(1);
  CHECK(filtered.pin(key, ports::Want::values)->stored().record.value == "a");
}

TEST_CASE_FIXTURE(Fixture, "records enter and leave the rescue list with the turn's batch") {
  const auto record = stamped(10, "aside");
  const auto list_key = ports::rescue_key(key, record.head, ports::Mark::unsent);
  table.rescue({key, record});
  write(1);
  CHECK(store.rescued.at(list_key).value == "aside");
  CHECK(store.read(key, ports::Want::values).presence == ports::Presence::absent);
  table.drop_rescued(list_key);
  write(2);
  CHECK(store.rescued.empty());
}

}
}
