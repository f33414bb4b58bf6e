#include "replica/replica.h"

#include <doctest/doctest.h>

#include <variant>
#include <vector>

#include "merkle/hash.h"
#include "replica/state/stored_writes.h"
#include "support/bare_replica.h"
#include "support/fake_store.h"

namespace starling::replica::replica_test {
namespace {

constexpr core::Hlc horizon{1000};
constexpr core::NodeId stranger{77};
const core::Bytes the_key = core::encode_key("k");

// A replica without a node, over a store in memory.
struct Bare {
  // `acknowledged`, `shared`: see Persisted.
  explicit Bare(core::Hlc completeness, core::Hlc acknowledged = {}, core::NodeId former = {})
      : bare{store, persisted(completeness, acknowledged, former)} {
    stability::MembershipHistory members;
    members.add({.id = {1}});
    members.add({.id = {2}});
    replica.storage.stability.set_membership_history(members);
  }
  static Persisted persisted(core::Hlc completeness, core::Hlc acknowledged, core::NodeId former) {
    Persisted recalled;
    recalled.horizon = horizon;
    recalled.completeness = completeness;
    recalled.acknowledged = acknowledged;
    recalled.former_origin = former;
    return recalled;
  }

  void turn() {
    for (auto requests = bare.end_turn(); !requests.empty(); requests = bare.end_turn()) {
      for (auto& request : requests) {
        if (const auto* write = std::get_if<WriteBatch>(&request)) {
          store.write(write->changes);
          replica.on(Written{write->batch});
        } else if (auto* fetch = std::get_if<FetchRecords>(&request)) {
          FetchRecords::Found found;
          for (const auto& key : fetch->keys)
            found.emplace_back(key, store.fetch(key, fetch->want));
          fetch->done(std::move(found));
        }
      }
    }
  }
  std::uint64_t merge(core::Hlc stamped, const stability::RepairTerms& terms) {
    core::Record record{{.stamp = {stamped, {2}}, .value_hash = merkle::value_hash("v")}, "v"};
    std::uint64_t won = 0;
    replica.merger.merge({{the_key, record}}, terms, [&](Merger::Merged all) { won = all.taken; });
    turn();
    return won;
  }
  // Stores an element or share that node 2 has written.
  core::RecordHead merge_element(const core::Bytes& key, const core::Bytes& value,
                                 core::Hlc stamped, const stability::RepairTerms& terms) {
    core::RecordHead head{.stamp = {stamped, {2}}, .value_hash = merkle::value_hash(value)};
    if (core::is_share(key)) head.kind = core::ChangeKind::increment;
    replica.merger.merge({{key, core::Record{head, value}}}, terms, [](Merger::Merged) {});
    turn();
    REQUIRE(store.records.contains(key));
    return head;
  }
  Merger::Merged merge_rumour(core::Record record) {
    Merger::Merged merged{.taken = 99, .refused = 99};
    replica.merger.merge_rumours({{the_key, std::move(record)}},
                                 [&](Merger::Merged all) { merged = all; });
    turn();
    return merged;
  }
  Merger::Merged merge_rumour(core::Hlc stamped) {
    return merge_rumour({{.stamp = {stamped, {2}}, .value_hash = merkle::value_hash("v")}, "v"});
  }
  // Uses a record of `origin`, stamped 900.
  void set_aside(core::NodeId origin, core::Hlc terms, std::uint64_t stored_at = 900) {
    core::RecordHead head{.stamp = {{900}, origin}, .value_hash = merkle::value_hash("v")};
    auto stored = head;
    stored.stamp.hlc = {stored_at};
    store.records[the_key] = {stored, "v", false};
    replica.storage.index.load({the_key, stored});
    replica.storage.index.finish_loading();
    replica.storage.when_readable({the_key}, ports::Want::values, 1,
                                  [&] { replica.writer.set_aside(the_key, head, terms); });
    turn();
  }

  testing::FakeStore store;
  testing::BareReplica bare;
  Replica& replica = bare.replica;
};

stability::RepairTerms session_terms(core::Hlc of, bool is_giver_current, bool is_taker_current) {
  return {.horizon = of, .are_we_current = is_taker_current, .is_peer_current = is_giver_current};
}

TEST_CASE("below the horizon a record is taken only from a current peer with the same horizon") {
  Bare behind{{0}};
  SUBCASE("from a current side") {
    CHECK(behind.merge(horizon, session_terms(horizon, true, false)) == 1);
  }
  SUBCASE("from a side that is behind") {
    CHECK(behind.merge(horizon, session_terms(horizon, false, false)) == 0);
    CHECK(behind.merge({horizon.value + 1}, session_terms(horizon, false, false)) == 1);
  }
  SUBCASE("under the horizon before") {
    CHECK(behind.merge(horizon, session_terms({999}, true, false)) == 0);
    CHECK(behind.merge({horizon.value + 1}, session_terms({999}, true, false)) == 1);
  }
  CHECK(behind.replica.storage.counters.lost_below_horizon == 0);
}

// Otherwise two nodes would push it back and forth, and a full one would never get to purge.
TEST_CASE(
    "a tombstone that the horizon has passed wins against older records, not against itself") {
  Bare behind{{0}};
  behind.replica.storage.index.finish_loading();
  behind.replica.set_horizon(horizon, {});
  const auto winners_against = [&](core::Hlc stamped) {
    Merger::Merged merged;
    const core::Record tombstone{{.stamp = {stamped, {2}}, .tombstone = true}};
    behind.replica.merger.merge({{the_key, tombstone}}, session_terms(horizon, true, false),
                                [&](Merger::Merged all) { merged = all; });
    behind.turn();
    return merged.passed_winners.size();
  };
  auto members = behind.replica.storage.stability.membership_history();
  members.add({.id = {2}, .until = {1}, .reason = {}, .newest = {1}});
  behind.replica.storage.stability.set_membership_history(members);
  CHECK(winners_against({900}) == 0);
  CHECK(winners_against({900}) == 0);
  CHECK(winners_against({800}) == 1);
}

TEST_CASE("a rumour is taken above the horizon, and only if its writer was a member") {
  Bare bare{horizon};
  CHECK(bare.merge_rumour(horizon).refused == 1);
  CHECK(bare.merge_rumour(core::Hlc{horizon.value + 1}).taken == 1);
  auto membership_history = bare.replica.storage.stability.membership_history();
  membership_history.add({.id = {2}, .since = {2000}});
  bare.replica.storage.stability.set_membership_history(std::move(membership_history));
  CHECK(bare.merge_rumour(core::Hlc{2000}).refused == 1);
  CHECK(bare.merge_rumour(core::Hlc{2001}).taken == 1);
}

// If its writer is removed, the write must be merged on its return, not taken for a deleted one.
TEST_CASE("a write that a full disk has refused does not count as stored after a crash") {
  Bare bare{horizon};
  auto& storage = bare.replica.storage;
  REQUIRE(bare.merge_rumour(core::Hlc{2000}).taken == 1);
  storage.disk.on_measured({.free_bytes = 1, .total_bytes = 1 << 30});
  REQUIRE(bare.merge_rumour(core::Hlc{3000}).is_short_of_space);

  // The next process finds these stamps beside the saved leaves.
  StoredWrites restarted{std::vector<core::Stamp>{}};
  restarted.on_loaded(storage.origins.all());
  CHECK(restarted.newest({2}) == core::Hlc{2000});
}

// An amendment of the value that merge_rumour(stamped) writes, without that value.
core::Record bare_amendment(std::uint64_t stamped, std::uint64_t at, std::uint64_t expiry_ms) {
  const core::RecordHead head{.stamp = {{stamped}, {2}},
                              .value_hash = merkle::value_hash("v"),
                              .kind = core::ChangeKind::ttl_change,
                              .expiry_ms = expiry_ms,
                              .amended = {{at}, {1}}};
  return {head, {}, true};
}

TEST_CASE("a change of TTL without the value is taken where that very value is held") {
  Bare bare{horizon};
  CHECK(bare.merge_rumour(bare_amendment(1001, 1005, 77)).refused == 1);
  CHECK(bare.store.records.empty());
  CHECK(bare.merge_rumour(core::Hlc{1001}).taken == 1);
  CHECK(bare.merge_rumour(bare_amendment(1001, 1005, 77)).taken == 1);
  CHECK(bare.store.records.at(the_key).value == "v");
  CHECK(bare.store.records.at(the_key).head.expiry_ms == 77);
  CHECK(bare.merge_rumour(bare_amendment(1001, 1004, 99)).taken == 0);  // An older change.
  CHECK(bare.store.records.at(the_key).head.expiry_ms == 77);
  CHECK(bare.merge_rumour(core::Hlc{1002}).taken == 1);  // A write that had not seen the change.
  CHECK(bare.store.records.at(the_key).head.expiry_ms == 0);
  CHECK(bare.merge_rumour(bare_amendment(1001, 1009, 99)).refused == 0);  // Nothing is missing.
  CHECK(bare.store.records.at(the_key).head.expiry_ms == 0);
  CHECK(bare.replica.storage.counters.same_stamp_conflicts == 0);
}

TEST_CASE("a record whose kind does not fit its key is refused, even without its value") {
  Bare bare{horizon};
  REQUIRE(bare.merge_rumour(core::Hlc{1001}).taken == 1);
  auto forged = bare_amendment(1001, 1005, 0);
  forged.head.kind = core::ChangeKind::reset;
  CHECK(bare.merge_rumour(forged).refused == 1);
  CHECK(bare.store.records.at(the_key).head.is_live(0));
}

core::Record written(std::uint64_t hlc, std::uint64_t origin, core::Bytes value) {
  const core::RecordHead head{.stamp = {{hlc}, {origin}}, .value_hash = merkle::value_hash(value)};
  return {head, std::move(value)};
}

TEST_CASE("a large batch is merged in slices, and clients are served in between") {
  Bare bare{horizon};
  std::vector<ports::KeyedRecord> records;
  for (std::uint64_t i = 0; i < 300; ++i) {
    records.push_back({core::encode_key(std::to_string(i)), written(1001 + i, 2, "v")});
  }
  std::uint64_t taken = 0;
  bare.replica.merger.merge(std::move(records), session_terms(horizon, true, true),
                            [&](Merger::Merged all) { taken = all.taken; });
  int turns = 0;
  for (; taken == 0 && turns < 10; ++turns) {
    bare.turn();
    CHECK(bare.store.records.size() == static_cast<std::size_t>(turns) * 128);
    CHECK(bare.replica.next_deadline() <= bare.bare.clock.instant());
    bare.replica.on_time();
    bare.turn();
  }
  CHECK(turns == 3);
  CHECK(taken == 300);
}

TEST_CASE("a newer write whose TTL was changed does not get the value of an older one") {
  Bare bare{horizon};
  auto older = written(1001, 2, "older");
  older.head.amend(core::ChangeKind::ttl_change, {{1009}, {2}});
  CHECK(bare.merge_rumour(older).taken == 1);
  auto newer = bare_amendment(1003, 1005, 77);
  CHECK(bare.merge_rumour(newer).refused == 1);
  CHECK(bare.store.records.at(the_key).head == older.head);
  newer.value = "v";
  newer.is_bare = false;
  CHECK(bare.merge_rumour(newer).taken == 1);
  CHECK(bare.store.records.at(the_key).value == "v");
}

TEST_CASE("the version that is unreadable here comes back from any member, or a newer one") {
  Bare current{horizon};
  CHECK(current.merge({900}, session_terms(horizon, true, true)) == 1);
  current.store.corrupt.insert(the_key);
  current.replica.storage.records.forget(the_key);
  CHECK(current.merge({899}, session_terms(horizon, false, true)) == 0);
  SUBCASE("the same") { CHECK(current.merge({900}, session_terms(horizon, false, true)) == 1); }
  SUBCASE("a newer one, of which the others know nothing") {
    CHECK(current.merge_rumour(core::Hlc{901}).taken == 0);
    CHECK(current.merge({901}, session_terms(horizon, false, true)) == 1);
  }
}

TEST_CASE("a write of the former id is marked as unsent unless the store has acknowledged it") {
  SUBCASE("written after our last acknowledgement") {
    Bare behind{{0}, {899}, {2}};
    behind.set_aside({2}, horizon);
    CHECK(behind.store.records.empty());
    CHECK(behind.replica.storage.records.rescued().unsent == 1);
  }
  SUBCASE("written before it") {
    Bare behind{{0}, {900}, {2}};
    behind.set_aside({2}, horizon);
    CHECK(behind.store.records.empty());
    CHECK(behind.replica.storage.records.rescued().unmarked == 1);
  }
}

TEST_CASE("the loser of a conflict is in the journal with its value, whichever arrives first") {
  const auto early = written(1001, 2, core::Bytes(20'000, 'x'));  // Stored apart from its head.
  const auto late = written(1002, 1, "late");
  Bare bare{horizon};
  const auto& journal = bare.store.conflicts;
  SUBCASE("the loser") {
    bare.merge_rumour(early);
    bare.merge_rumour(late);
  }
  SUBCASE("the winner") {
    bare.merge_rumour(late);
    bare.merge_rumour(early);
  }
  REQUIRE(journal.size() == 1);
  CHECK(journal[0].key == the_key);
  CHECK(journal[0].record == early);
  CHECK(journal[0].winner == late);
  CHECK(bare.replica.storage.counters.conflicts == 1);
  CHECK(bare.store.records.at(the_key).value == "late");

  auto aware = written(1005, 2, "has seen both");
  aware.context = {late.head.stamp};
  bare.merge_rumour(aware);
  auto same = written(1006, 1, "has seen both");  // An equal value.
  bare.merge_rumour(same);
  CHECK(journal.size() == 1);
}

TEST_CASE("a corrupt loser is in the journal without its value") {
  const auto early = written(1001, 2, "early");
  const auto late = written(1002, 1, "late");
  Bare bare{horizon};
  const auto& journal = bare.store.conflicts;
  bare.merge_rumour(late);
  bare.store.corrupt.insert(the_key);
  bare.merge_rumour(early);  // Takes the place of the corrupt one until that returns.
  CHECK(journal.empty());
  bare.store.corrupt.insert(the_key);
  bare.merge_rumour(late);
  REQUIRE(journal.size() == 1);
  CHECK(journal[0].record.head == early.head);
  CHECK(journal[0].record.is_bare);
}

TEST_CASE("the TTL of a value from below the horizon can still change") {
  Bare current{horizon};
  CHECK(current.merge({900}, session_terms(horizon, true, false)) == 1);
  CHECK(current.merge_rumour(bare_amendment(900, 1005, 77)).taken == 1);
  // Also by a node that is behind.
  const auto terms = session_terms(horizon, false, true);
  std::uint64_t won = 0;
  current.replica.merger.merge({{the_key, bare_amendment(900, 1006, 78)}}, terms,
                               [&](Merger::Merged all) { won = all.taken; });
  current.turn();
  CHECK(won == 1);
  CHECK(current.store.records.at(the_key).head.expiry_ms == 78);
  CHECK(current.replica.storage.counters.lost_below_horizon == 0);
}

TEST_CASE("a change of TTL of an old value that crosses a write is no refusal") {
  Bare current{horizon};
  auto amendment = bare_amendment(900, 1005, 77);
  amendment.value = "v";
  amendment.is_bare = false;
  CHECK(current.merge_rumour(amendment).refused == 1);
  CHECK(current.merge_rumour(core::Hlc{1002}).taken == 1);
  CHECK(current.merge_rumour(amendment).refused == 0);
  CHECK(current.store.records.at(the_key).head.expiry_ms == 0);
}

TEST_CASE("a late change of TTL counts at the cut before the write that replaced the value") {
  Bare first{horizon};
  Bare second{horizon};
  const auto cut_ms = horizon.ms() + 5'000;
  const auto change = bare_amendment(900, core::Hlc::from_ms(cut_ms - 10).value, 0);
  const auto later = written(core::Hlc::from_ms(cut_ms + 10).value, 2, "later");
  for (auto* bare : {&first, &second}) {
    bare->replica.storage.index.finish_loading();
    CHECK(bare->merge({900}, session_terms(horizon, true, false)) == 1);
  }
  first.merge_rumour(change);
  first.merge_rumour(later);
  second.merge_rumour(later);
  CHECK(second.merge_rumour(change).refused == 0);
  for (auto* bare : {&first, &second}) {
    bare->replica.storage.index.advance(core::Hlc::from_ms(cut_ms + 3'000));
    CHECK(bare->store.records.at(the_key).value == "later");
  }
  const core::Cut cut{cut_ms / 1000};
  CHECK(first.replica.storage.index.root(cut) == second.replica.storage.index.root(cut));
  CHECK(first.replica.storage.index.root(cut).count == 1);
}

TEST_CASE("a change of TTL that only a node behind had made is no loss") {
  Bare current{horizon};
  CHECK(current.merge({900}, session_terms(horizon, true, false)) == 1);
  const auto merge = [&](const core::Record& amendment, bool is_giver_current) {
    current.replica.merger.merge({{the_key, amendment}},
                                 session_terms(horizon, is_giver_current, true),
                                 [](Merger::Merged all) { CHECK(all.taken == 1); });
    current.turn();
  };
  merge(bare_amendment(900, 950, 77), false);
  CHECK(current.replica.storage.counters.lost_below_horizon == 0);
  merge(bare_amendment(900, 960, 78), true);
  CHECK(current.replica.storage.counters.lost_below_horizon == 1);
}

TEST_CASE("a current node that gains a record from below the horizon raises an alarm") {
  Bare current{horizon};
  CHECK(current.merge({horizon.value + 1}, session_terms(horizon, true, true)) == 1);
  CHECK(current.replica.storage.counters.lost_below_horizon == 0);
  Bare other{horizon};
  CHECK(other.merge(horizon, session_terms(horizon, true, true)) == 1);
  CHECK(other.replica.storage.counters.lost_below_horizon == 1);
}

TEST_CASE(
    "a record that no current member holds is listed, and marked if its origin is no member") {
  Bare behind{{0}};
  SUBCASE("a member's") {
    behind.set_aside({2}, horizon);
    CHECK(behind.store.records.empty());
    CHECK(behind.store.rescued.size() == 1);
    CHECK(behind.replica.storage.records.rescued().unsent == 0);
  }
  SUBCASE("a stranger's") {
    behind.set_aside(stranger, horizon);
    CHECK(behind.store.records.empty());
    REQUIRE(behind.store.rescued.size() == 1);
    CHECK(behind.store.rescued.begin()->second.value == "v");
    CHECK(behind.replica.storage.records.rescued().unsent == 1);
  }
  SUBCASE("on a full disk, as long as the value fits") {
    for (const std::uint64_t free_bytes : {0U, 1000U}) {
      Bare full{{0}};
      DiskMeasured measured{};
      measured.total_bytes = 1 << 30;
      measured.free_bytes = free_bytes;
      full.replica.storage.disk.on_measured(measured);
      REQUIRE(full.replica.storage.disk.is_full());
      full.set_aside(stranger, horizon);
      CHECK(full.store.records.empty() == (free_bytes > 0));
      CHECK(full.store.records.size() + full.store.rescued.size() == 1);
    }
  }
  SUBCASE("on a disk that is low on space, only if it is marked") {
    for (const bool is_marked : {false, true}) {
      Bare low{{0}};
      low.replica.storage.disk.on_measured({.free_bytes = 100 << 20, .total_bytes = 1 << 30});
      REQUIRE(low.replica.storage.disk.state() == DiskWatch::State::low);
      low.set_aside(is_marked ? stranger : core::NodeId{2}, horizon);
      CHECK(low.store.records.empty());
      CHECK(low.store.rescued.size() == (is_marked ? 1 : 0));
      CHECK(low.replica.writer.take_discarded() == (is_marked ? 0 : 1));
    }
  }
  SUBCASE("another record by now") {
    behind.set_aside({2}, horizon, 901);
    CHECK(behind.store.records.size() == 1);
  }
  SUBCASE("under the horizon before") {
    behind.set_aside({2}, {999});
    CHECK(behind.store.records.size() == 1);
  }
}

TEST_CASE("a TTL is refused for increments whose value may still arrive") {
  const auto refusal = [](core::Hlc complete, core::Hlc value, core::Kind kind) {
    Bare host{complete};
    const core::Stamp written{value, {2}};
    const auto element = crdt::element_key(the_key, kind, {});
    const bool is_field = kind == core::Kind::field;
    host.merge_element(
        is_field ? core::encode_share(core::encode_field_ttl(element, written), {{{1}, {}}}, {2}, 0)
                 : core::encode_share(element, {written}, {2}, 0),
        crdt::Share::of({crdt::Decimal::from_integer(5)}, {1004}).encode(), {1004},
        session_terms(horizon, true, true));
    auto& transaction = host.replica.transaction;
    transaction.begin(Transaction::Role::admitted);
    auto& collection = transaction.collection(the_key);
    const auto end_ms = transaction.now_ms() + 1000;
    is_field ? collection.amend_field({}, end_ms) : collection.amend(end_ms);
    const auto why = transaction.refusal();
    transaction.drop();
    return why;
  };
  for (const auto kind : {core::Kind::number, core::Kind::field}) {
    CHECK(refusal(horizon, {1003}, kind) == Refusal::value_in_transit);
    // Only a current node knows that a value below the horizon was deleted.
    CHECK(refusal({0}, {900}, kind) == Refusal::value_in_transit);
    CHECK(!refusal(horizon, {900}, kind));
    CHECK(!refusal({1003}, {1003}, kind));  // No member has the value.
  }
}

// A returning host brings such records. It refuses the share, so it never catches up with a member
// that keeps it.
TEST_CASE("a field's TTL that arrives below the horizon starts the sweep of its increments") {
  const auto passed = core::Hlc::from_ms(5'000);
  const auto terms = session_terms(passed, true, false);
  Bare host{{0}};
  host.replica.storage.index.finish_loading();
  host.replica.set_horizon(passed, {});
  const core::Stamp written{core::Hlc::from_ms(1'000), {2}};
  const auto field = crdt::element_key(the_key, core::Kind::field, "f");
  const auto ttl = core::encode_field_ttl(field, written);
  const core::Generation of_key{{core::Hlc::from_ms(900), {}}};
  const auto added = core::Hlc::from_ms(1'500);
  host.merge_element(core::encode_share(ttl, of_key, {2}, 0),
                     crdt::Share::of({crdt::Decimal::from_integer(5)}, added).encode(), added,
                     terms);
  REQUIRE(host.replica.sweeper.pending() == 0);

  ports::KeyedRecord ender;
  SUBCASE("in its TTL record") {
    ender = {ttl, {crdt::ttl_record(2'000, {added, {2}})}};
    ender.record.head.value_hash = merkle::value_hash("");
  }
  SUBCASE("in the field itself") {
    const auto value = crdt::element_value(of_key, "f", "1");
    ender = {
        field,
        {{.stamp = written, .value_hash = merkle::value_hash(value), .expiry_ms = 2'000}, value}};
  }
  host.replica.merger.merge({ender}, terms, [](Merger::Merged) {});
  host.turn();
  REQUIRE(host.store.records.contains(ender.key));
  CHECK(host.replica.sweeper.pending() == 1);
}

TEST_CASE("a dropped element invalidates its key metadata before any waiting operation runs") {
  Bare behind{{0}};
  auto& storage = behind.replica.storage;
  storage.index.finish_loading();
  const auto field = crdt::element_key(the_key, core::Kind::field, "f");
  const auto value = crdt::element_value({.id = {{800}, {}}}, "f", "v");
  const auto head = behind.merge_element(field, value, {900}, session_terms(horizon, true, false));

  // The repair that drops the field waits for the disk, and a read queues behind it.
  const auto metadata = core::metadata_key(the_key);
  storage.records.forget(metadata);
  behind.store.evicted.insert(metadata);
  storage.when_readable({field, metadata}, ports::Want::values, 1,
                        [&] { behind.replica.writer.set_aside(field, head, horizon); });
  std::optional<std::uint64_t> size;
  storage.when_readable({metadata}, ports::Want::values, 1, [&] {
    auto& transaction = behind.replica.transaction;
    transaction.begin(Transaction::Role::admitted);
    size = transaction.collection(the_key).state().size;
    transaction.drop();
  });
  REQUIRE(!size);
  behind.turn();
  CHECK(!behind.store.records.contains(field));
  CHECK(size.value() == 0);
}

TEST_CASE("a walk sees a corrupt element for as long as reads see its good copy") {
  Bare host{horizon};
  auto& records = host.replica.storage.records;
  const auto field = crdt::element_key(the_key, core::Kind::field, "f");
  host.merge_element(field, crdt::element_value({.id = {{1001}, {}}}, "f", "v"), {1002},
                     session_terms(horizon, true, true));
  const auto in_use = records.pin(field, ports::Want::values);
  host.store.corrupt.insert(field);
  const auto range = crdt::range_of_element(field);
  const auto listing = host.store.list(host.store.records, range, {ports::Want::values, 10, 1000});
  REQUIRE(listing.corrupt.size() == 1);
  CHECK(records.fill_range(records.watch_range(range), listing).at(0)->count == 1);
  records.unpin(in_use.value());
}

TEST_CASE("observers learn once that a record was dropped") {
  for (const bool is_observed : {true, false}) {
    Bare behind{{0}};
    behind.replica.set_observed(is_observed);
    behind.set_aside({2}, horizon);
    CHECK(behind.replica.take_missed_changes() == is_observed);
    CHECK_FALSE(behind.replica.take_missed_changes());
  }
}

TEST_CASE("a node that has become current meanwhile drops no records") {
  Bare current{horizon};
  current.set_aside({2}, horizon);
  CHECK(current.store.records.size() == 1);
}

}
}
