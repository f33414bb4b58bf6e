// The contract of ports/store.h. Each test runs on every store.

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "contract/store_homes.h"
#include "core/limits.h"
#include "store/encoding/key_layout.h"
#include "support/writes.h"

namespace starling::store_contract_test {
namespace {

using core::encode_key;
using ports::Meta;
using ports::Presence;
using ports::Want;
using testing::make_change;
using testing::make_noise;
using testing::make_tombstone;
using testing::make_value;
using testing::MemoryHome;
using testing::RocksHome;

constexpr std::size_t plenty = 1'000'000'000;
constexpr ports::ListOptions all_heads{Want::heads, plenty, plenty};
constexpr ports::ListOptions all_values{Want::values, plenty, plenty};
constexpr core::Hlc at_last{~std::uint64_t{0}};

void write(ports::Store& store, std::vector<testing::Write> changes) {
  ports::Batch batch;
  batch.records = testing::change_list(changes);
  const auto outcome = store.write(batch);
  REQUIRE(outcome.has_value());
  REQUIRE(*outcome == ports::WriteOutcome::written);
}

core::Record read(const ports::Store& store, core::BytesView user_key) {
  const auto result = store.read(encode_key(user_key), ports::Want::values);
  REQUIRE(result.presence == Presence::found);
  return result.record;
}

ports::ReadResult fetch(const ports::Store& store, core::BytesView user_key) {
  auto result = store.fetch(encode_key(user_key), ports::Want::values);
  REQUIRE(result.has_value());
  return *result;
}

// What was fetched is in memory, unless the store has dropped it since. Then it is fetched again.
core::Record fetch_and_read(const ports::Store& store, core::BytesView user_key) {
  for (int tries = 0; tries < 1'000; ++tries) {
    fetch(store, user_key);
    const auto result = store.read(encode_key(user_key), ports::Want::values);
    if (result.presence == Presence::found) return result.record;
  }
  return read(store, user_key);
}

ports::Listing list(const ports::Store& store, const core::Range& range,
                    ports::ListOptions options) {
  auto listing = store.snapshot()->list(range, options);
  REQUIRE(listing.has_value());
  return *std::move(listing);
}

ports::Removal make_removal(core::BytesView user_key, const core::Record& before) {
  return {encode_key(user_key), before.head};
}

void remove(ports::Store& store, std::vector<ports::Removal> removals) {
  ports::Batch batch;
  batch.removals = std::move(removals);
  const auto outcome = store.write(batch);
  REQUIRE(outcome.has_value());
  REQUIRE(*outcome == ports::WriteOutcome::written);
}

ports::PurgeListing list_purgeable(const ports::Store& store, const core::PurgePoint& after,
                                   core::Hlc up_to, std::size_t entries_max = plenty) {
  auto listing = store.snapshot()->list_purgeable(after, up_to, entries_max);
  REQUIRE(listing.has_value());
  return *std::move(listing);
}

ports::KeptListing list_rescued(const ports::Store& store, const core::Range& range,
                                ports::ListOptions options) {
  auto listing = store.snapshot()->list_kept(ports::KeptList::rescue, range, options);
  REQUIRE(listing.has_value());
  return *std::move(listing);
}

std::vector<core::Bytes> keys_of(const auto& listing) {
  std::vector<core::Bytes> keys;
  for (const auto& listed : listing.records) keys.push_back(listed.key);
  return keys;
}

TEST_CASE_TEMPLATE("a written record is read, fetched and listed", Home, MemoryHome, RocksHome) {
  Home home;
  const auto value = make_value(1, "one", 900);
  const auto tombstone = make_tombstone(2);
  const auto expired = make_value(3, "old", 800);
  write(home.store(),
        {make_change("a", value), make_change("b", tombstone), make_change("c", expired)});

  CHECK(home.store().read(encode_key("nobody"), ports::Want::values).presence == Presence::absent);
  CHECK(fetch(home.store(), "nobody").presence == Presence::absent);
  CHECK(read(home.store(), "a") == value);
  CHECK(read(home.store(), "b") == tombstone);
  CHECK(read(home.store(), "c") == expired);
  CHECK(fetch(home.store(), "a").record == value);
  const auto listing = list(home.store(), core::all_keys(), all_values);
  REQUIRE(keys_of(listing) == std::vector{encode_key("a"), encode_key("b"), encode_key("c")});
  CHECK(listing.records[0].record == value);
  CHECK(listing.records[1].record == tombstone);
  CHECK(listing.records[2].record == expired);
  CHECK(listing.covered == core::all_keys());
}

TEST_CASE_TEMPLATE("values of every size are returned complete", Home, MemoryHome, RocksHome) {
  Home home;
  for (const std::size_t size :
       {std::size_t{0}, std::size_t{1}, std::size_t{4095}, std::size_t{4096},
        std::size_t{200 * 1024}, core::limits::value_bytes_max}) {
    CAPTURE(size);
    const auto key = "value of " + std::to_string(size);
    const auto value = make_value(size + 1, make_noise(size, size));
    write(home.store(), {make_change(key, value)});
    CHECK(read(home.store(), key) == value);
    home.restart();
    CHECK(fetch(home.store(), key).record == value);

    const auto range = core::range_of_prefix(key);
    const auto heads = list(home.store(), range, all_heads);
    REQUIRE(heads.records.size() == 1);
    CHECK(heads.records[0].record.head == value.head);
    CHECK(heads.records[0].record.value.empty());
    CHECK(heads.records[0].value_bytes == size);
    const auto values = list(home.store(), range, all_values);
    REQUIRE(values.records.size() == 1);
    CHECK(values.records[0].record == value);
    CHECK(values.records[0].value_bytes == size);
  }
}

TEST_CASE_TEMPLATE("a key may change between a large value, a small value and no record", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const std::vector history{make_value(1, make_noise(9000, 1)), make_value(2, "small"),
                            make_value(3, make_noise(8000, 3)), make_tombstone(4),
                            make_value(5, make_noise(9000, 5)), make_value(6, "")};
  std::optional<core::Record> before;
  for (const auto& record : history) {
    write(home.store(), {make_change("k", record, before)});
    CHECK(read(home.store(), "k") == record);
    before = record;
  }
  write(home.store(), {make_change("k", make_value(7, make_noise(9000, 7)), before),
                       make_change("k", history[1], make_value(7, ""))});
  CHECK(read(home.store(), "k") == history[1]);
}

TEST_CASE_TEMPLATE("keys may contain any bytes and keep their order", Home, MemoryHome, RocksHome) {
  Home home;
  using namespace std::string_literals;
  std::vector<core::Bytes> user_keys{""s,
                                     "\0"s,
                                     "\0\0"s,
                                     "\0\xFF"s,
                                     "\x01"s,
                                     "a"s,
                                     "a\0"s,
                                     "a\0b"s,
                                     "aa"s,
                                     "\xFF\xFF"s,
                                     core::Bytes(4096, '\0')};
  std::vector<testing::Write> changes;
  for (const auto& key : user_keys) changes.push_back(make_change(key, make_value(1, key)));
  write(home.store(), std::move(changes));

  std::ranges::sort(user_keys);
  const auto listing = list(home.store(), core::all_keys(), all_values);
  REQUIRE(listing.records.size() == user_keys.size());
  for (std::size_t i = 0; i < user_keys.size(); ++i) {
    CHECK(listing.records[i].key == encode_key(user_keys[i]));
    CHECK(listing.records[i].record.value == user_keys[i]);
    CHECK(read(home.store(), user_keys[i]).value == user_keys[i]);
  }
}

TEST_CASE_TEMPLATE("entries that begin alike keep their order, and the last write of each counts",
                   Home, MemoryHome, RocksHome) {
  Home home;
  core::Prng prng{1};
  std::map<core::Bytes, core::Bytes> expected;
  ports::Batch batch;
  for (int number = 0; number < 3000; ++number) {
    // One derived key may be the beginning of another. Lengths from 128 on take two bytes.
    auto key = core::Bytes{core::index_prefix}.append(prng.below(2) * 110 + prng.below(12), '\0');
    for (auto left = prng.below(4); left > 0; --left) key += "\x00\x01\x80\xFF"[prng.below(4)];
    batch.records.add_derived(key, expected[key] = std::to_string(number));
  }
  REQUIRE(home.store().write_blocking(batch).has_value());
  const core::Range all{"sz", "sz\xFF\xFF\xFF\xFF"};
  for (int round = 0; round < 2; ++round, home.restart()) {
    const auto listed = list(home.store(), all, all_values).records;
    CHECK(std::ranges::equal(listed, expected, [](const auto& one, const auto& entry) {
      return one.key == entry.first && one.record.value == entry.second;
    }));
  }
}

TEST_CASE_TEMPLATE("facts about the node are stored", Home, MemoryHome, RocksHome) {
  Home home;
  CHECK(*home.store().read_meta(Meta::identity) == std::nullopt);
  ports::Batch batch;
  for (const auto meta : {Meta::identity, Meta::incarnation, Meta::clock_lease, Meta::roster,
                          Meta::horizon, Meta::completeness, Meta::frozen, Meta::acknowledged,
                          Meta::last_addresses, Meta::max_ttl}) {
    batch.meta.emplace_back(meta, "fact " + std::to_string(static_cast<int>(meta)));
  }
  testing::add_write(batch.records, make_change("beside them", make_value(1, "in one batch")));
  REQUIRE(home.store().write_blocking(batch).has_value());
  home.restart();
  for (const auto& [meta, value] : batch.meta) CHECK(*home.store().read_meta(meta) == value);
  CHECK(fetch(home.store(), "beside them").record.value == "in one batch");
}

TEST_CASE_TEMPLATE("a listing ends at its limits and can be continued there", Home, MemoryHome,
                   RocksHome) {
  Home home;
  std::vector<testing::Write> changes;
  for (int i = 100; i < 150; ++i) {
    changes.push_back(
        make_change(std::to_string(i), make_value(1, make_noise(i % 2 ? 50 : 5000, 1))));
  }
  write(home.store(), std::move(changes));
  const auto whole = list(home.store(), core::all_keys(), all_values);
  REQUIRE(whole.records.size() == 50);

  const auto walk = [&](ports::ListOptions options) {
    std::vector<core::Bytes> keys;
    std::size_t largest = 0;
    for (core::Range rest = core::all_keys(); !rest.is_empty();) {
      const auto part = list(home.store(), rest, options);
      REQUIRE(!part.records.empty());
      CHECK(part.covered.begin == rest.begin);
      const auto is_last = part.covered.end == rest.end;
      CHECK((is_last || part.covered.end == part.records.back().key + '\0'));
      for (const auto& listed : part.records) keys.push_back(listed.key);
      largest = std::max(largest, part.records.size());
      rest.begin = part.covered.end;
    }
    CHECK(keys == keys_of(whole));
    return largest;
  };
  CHECK(walk({Want::heads, 7, plenty}) == 7);
  CHECK(walk({Want::heads, 50, plenty}) == 50);
  CHECK(walk({Want::heads, 0, plenty}) == 1);
  CHECK(walk({Want::heads, plenty, 0}) == 1);
  CHECK(walk({Want::values, plenty, 4000}) == 1);
  // A listing of heads counts only heads, not the values.
  CHECK(walk({Want::heads, plenty, 400}) == 400 / (7 + core::record_header_bytes_max));
}

TEST_CASE_TEMPLATE("a range includes its begin and excludes its end", Home, MemoryHome, RocksHome) {
  Home home;
  write(home.store(), {make_change("a", make_value(1, "")), make_change("b", make_value(1, "")),
                       make_change("c", make_tombstone(1))});
  const auto listed = [&](core::Range range) {
    return keys_of(list(home.store(), range, all_heads));
  };
  CHECK(listed({encode_key("a"), encode_key("c")}) ==
        std::vector{encode_key("a"), encode_key("b")});
  CHECK(listed({encode_key("b"), encode_key("b")}).empty());
  CHECK(listed({encode_key("c"), encode_key("a")}).empty());
  // The store's own keys (c has one) are not records and are never listed.
  CHECK(listed({"", "\xFF"}).size() == 3);
  CHECK(listed({"s", "t"}).empty());
}

TEST_CASE_TEMPLATE("a corrupt record is listed by key, and its value is never returned", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const std::vector<std::pair<core::Bytes, core::Record>> sound{
      {"large", make_value(1, make_noise(50'000, 1))}, {"small", make_value(1, "small")}};
  for (const auto& [key, record] : sound) {
    CAPTURE(key);
    write(home.store(), {make_change(key, record), make_change(key + "+", make_value(1, "well"))});
    home.rot(key);
    const auto fetched = fetch(home.store(), key);
    CHECK(fetched.presence == Presence::corrupt);
    CHECK(fetched.record.value.empty());
    CHECK(fetched.record.head == record.head);
    CHECK(home.store().read(encode_key(key), ports::Want::values).presence != Presence::found);

    const auto listing = list(home.store(), core::range_of_prefix(key), all_values);
    CHECK(listing.corrupt == std::vector{encode_key(key)});
    CHECK(keys_of(listing) == std::vector{encode_key(key + "+")});

    write(home.store(), {make_change(key, record, record)});
    CHECK(read(home.store(), key) == record);
  }
}

TEST_CASE_TEMPLATE("bytes that do not decode to a record are corrupt, also in a listing of heads",
                   Home, MemoryHome, RocksHome) {
  Home home;
  write(home.store(), {make_change("a", make_tombstone(1)), make_change("b", make_value(1, "b")),
                       make_change("c", make_tombstone(1))});
  home.rot("a");
  home.rot("c");
  CHECK(fetch(home.store(), "a").presence == Presence::corrupt);
  const auto first = list(home.store(), core::all_keys(), {Want::heads, 1, plenty});
  CHECK(first.corrupt == std::vector{encode_key("a")});
  CHECK(first.records.empty());
  CHECK(first.covered.end == encode_key("a") + '\0');
  const auto all = list(home.store(), core::all_keys(), all_heads);
  CHECK(all.corrupt == std::vector{encode_key("a"), encode_key("c")});
  CHECK(keys_of(all) == std::vector{encode_key("b")});
}

TEST_CASE_TEMPLATE("a snapshot does not see later changes", Home, MemoryHome, RocksHome) {
  Home home;
  const auto large = make_value(1, make_noise(9000, 1));
  write(home.store(), {make_change("large", large), make_change("small", make_value(1, "old"))});
  const auto snapshot = home.store().snapshot();
  write(home.store(), {make_change("large", make_tombstone(2), large),
                       make_change("small", make_value(2, "new"), make_value(1, "old")),
                       make_change("fresh", make_value(2, "fresh"))});

  const auto then = snapshot->list(core::all_keys(), all_values);
  REQUIRE(then.has_value());
  REQUIRE(keys_of(*then) == std::vector{encode_key("large"), encode_key("small")});
  CHECK(then->records[0].record == large);
  CHECK(then->records[1].record.value == "old");
  CHECK(list(home.store(), core::all_keys(), all_values).records.size() == 3);
}

TEST_CASE_TEMPLATE("a head alone leaves out a large value and tells its length", Home, MemoryHome,
                   RocksHome) {
  Home home;
  const auto small = make_value(10, "small");
  const auto large = make_value(10, core::Bytes(100'000, 'x'));
  ports::Batch batch;
  testing::add_write(batch.records, make_change("small", small));
  testing::add_write(batch.records, make_change("large", large));
  REQUIRE(home.store().write_blocking(batch).has_value());
  const auto head = home.store().fetch(encode_key("large"), ports::Want::heads).value();
  CHECK(head.presence == Presence::found);
  CHECK(head.record.head == large.head);
  CHECK(head.record.value.empty());
  CHECK(head.value_bytes() == 100'000);
  CHECK(home.store().fetch(encode_key("small"), ports::Want::heads).value().record == small);
}

TEST_CASE_TEMPLATE("a record that is not in memory can be fetched", Home, MemoryHome, RocksHome) {
  Home home;
  const auto small = make_value(1, "small");
  const auto large = make_value(1, make_noise(100'000, 1));
  write(home.store(), {make_change("small", small), make_change("large", large)});
  home.chill();
  CHECK(home.store().read(encode_key("small"), ports::Want::values).presence ==
        Presence::not_in_memory);
  CHECK(home.store().read(encode_key("large"), ports::Want::values).presence ==
        Presence::not_in_memory);
  CHECK(fetch(home.store(), "small").record == small);
  CHECK(fetch(home.store(), "large").record == large);
  home.warm();
  CHECK(fetch_and_read(home.store(), "small") == small);
  CHECK(fetch_and_read(home.store(), "large") == large);
}

TEST_CASE_TEMPLATE("a refused batch changes nothing, and a patient write accepts it", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const auto before = make_value(1, "before");
  write(home.store(), {make_change("k", before)});
  ports::Batch batch;
  batch.records = testing::change_list({make_change("k", make_tombstone(2), before),
                                        make_change("n", make_value(2, make_noise(9000, 2)))});
  batch.meta = {{Meta::horizon, "moved"}};

  home.stall();
  const auto refused = home.store().write(batch);
  REQUIRE(refused.has_value());
  CHECK(*refused == ports::WriteOutcome::refused);
  CHECK(read(home.store(), "k") == before);
  CHECK(fetch(home.store(), "n").presence == Presence::absent);
  CHECK(*home.store().read_meta(Meta::horizon) == std::nullopt);

  home.warm();
  REQUIRE(home.store().write_blocking(batch).has_value());
  CHECK(read(home.store(), "k") == make_tombstone(2));
  CHECK(read(home.store(), "n").value.size() == 9000);
  CHECK(*home.store().read_meta(Meta::horizon) == "moved");
}

TEST_CASE_TEMPLATE("written records are there after a restart, synced or not", Home, MemoryHome,
                   RocksHome) {
  Home home;
  REQUIRE(home.store().sync().has_value());
  write(home.store(), {make_change("synced", make_value(1, "s"))});
  REQUIRE(home.store().sync().has_value());
  write(home.store(), {make_change("written", make_value(2, "w"))});
  home.restart();
  CHECK(fetch(home.store(), "synced").record.value == "s");
  CHECK(fetch(home.store(), "written").record.value == "w");
}

TEST_CASE_TEMPLATE("the purge index lists what a horizon may purge, oldest first", Home, MemoryHome,
                   RocksHome) {
  Home home;
  const auto entry = [](std::uint64_t ms, core::BytesView user_key) {
    return store::purge_key(core::Hlc::from_ms(ms), encode_key(user_key));
  };
  write(
      home.store(),
      {make_change("deleted", make_tombstone(40)), make_change("expiring", make_value(10, "e", 30)),
       make_change("late", make_value(50, "written after its expiry", 20)),
       make_change("expired", make_value(5, "old", 15)), make_change("plain", make_value(1, "p"))});
  CHECK(home.system_keys() == std::vector{entry(15, "expired"), entry(30, "expiring"),
                                          entry(40, "deleted"), entry(50, "late")});

  write(home.store(), {make_change("deleted", make_value(60, "back"), make_tombstone(40)),
                       make_change("expiring", make_value(60, "e", 90), make_value(10, "e", 30)),
                       make_change("plain", make_tombstone(60), make_value(1, "p")),
                       make_change("plain", make_tombstone(70), make_tombstone(60)),
                       make_change("late", make_value(50, "same entry", 40),
                                   make_value(50, "written after its expiry", 20))});
  CHECK(home.system_keys() == std::vector{entry(15, "expired"), entry(50, "late"),
                                          entry(70, "plain"), entry(90, "expiring")});
}

TEST_CASE_TEMPLATE("the conflict journal lists the newest loser first, and each loser once", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const auto winner = make_value(9, "won");
  const auto lost = [&](const char* key, core::Record loser) {
    const auto bytes = loser.value.size();
    return ports::Kept{encode_key(key), std::move(loser), winner, core::Hlc::from_ms(10), bytes};
  };
  const std::vector expected{lost("b", make_tombstone(5)), lost("a", make_value(3, "three")),
                             lost("c", make_value(1, make_noise(9000, 1)))};
  ports::Batch batch;
  batch.conflicts = {expected[1], expected[2], expected[0], expected[1]};
  REQUIRE(home.store().write(batch).value() == ports::WriteOutcome::written);
  home.restart();
  const auto snapshot = home.store().snapshot();
  CHECK(snapshot->list_kept(ports::KeptList::conflicts, {}, all_values)->records == expected);
  const auto first = snapshot->list_kept(ports::KeptList::conflicts, {}, {Want::heads, 2, plenty});
  REQUIRE(first->records.size() == 2);
  CHECK(first->records[1].record.is_bare);
  CHECK(first->records[1].value_bytes == 5);
  const auto rest = snapshot->list_kept(ports::KeptList::conflicts, {first->rest, {}}, all_values);
  CHECK(rest->records == std::vector{expected[2]});
  CHECK(rest->rest.empty());

  batch.conflicts_dropped = expected;
  batch.conflicts = {expected[1]};
  REQUIRE(home.store().write(batch).value() == ports::WriteOutcome::written);
  CHECK(home.store().snapshot()->list_kept(ports::KeptList::conflicts, {}, all_values)->records ==
        batch.conflicts);
}

TEST_CASE_TEMPLATE("long keys end a listing of the purge index early", Home, MemoryHome,
                   RocksHome) {
  Home home;
  for (int i = 0; i < 100; ++i)
    write(home.store(),
          {make_change(std::to_string(i) + std::string(4000, '\0'), make_tombstone(1))});
  const auto first = list_purgeable(home.store(), {}, core::Hlc::from_ms(2));
  CHECK_FALSE(first.is_complete);
  const auto rest = list_purgeable(home.store(), first.covered, core::Hlc::from_ms(2));
  CHECK(first.records.size() + rest.records.size() == 100);
}

TEST_CASE_TEMPLATE("the purge index is counted without reading any record", Home, MemoryHome,
                   RocksHome) {
  Home home;
  write(
      home.store(),
      {make_change("deleted", make_tombstone(40)), make_change("also", make_tombstone(20)),
       make_change("expiring", make_value(10, "e", 30)), make_change("plain", make_value(1, "p"))});
  const auto count = home.store().count_purgeable(core::Hlc::from_ms(30), 1);
  REQUIRE(count.has_value());
  CHECK(count->tombstones == 2);
  CHECK(count->expiring[0] == 1);
  CHECK(count->tombstone_key_bytes == encode_key("deleted").size() + encode_key("also").size());
  CHECK(count->passed == 2);
  CHECK(count->passed_keys == std::vector{encode_key("also")});
  CHECK(count->next == core::Hlc::from_ms(40));
}

TEST_CASE_TEMPLATE("saved leaves are returned in key order, without the dropped ones", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const auto apply = [&](const ports::Batch& batch) {
    REQUIRE(home.store().write(batch).value() == ports::WriteOutcome::written);
  };
  ports::Batch first;
  first.leaves = {{"u", "1"}, {"um", "2"}, {"uk", "3"}};
  first.leaves_dropped = {"um"};
  apply(first);
  home.restart();
  using Leaves = std::vector<ports::SavedLeaf>;
  CHECK(home.store().read_leaves().value() == Leaves{{"u", "1"}, {"uk", "3"}});
  ports::Batch second;
  second.drops_all_leaves = true;
  second.leaves = {{"up", "4"}};
  apply(second);
  CHECK(home.store().read_leaves().value() == Leaves{{"up", "4"}});
}

TEST_CASE_TEMPLATE("a removed record is gone completely, and a record written after it stays", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const auto large = make_value(1, make_noise(9000, 1), 50);
  const auto small = make_value(2, "small");
  const auto tombstone = make_tombstone(3);
  const auto expired = make_value(4, "old", 40);
  write(home.store(), {make_change("large", large), make_change("small", small),
                       make_change("tombstone", tombstone), make_change("expired", expired),
                       make_change("stays", make_value(5, "stays"))});
  home.restart();
  auto before = home.store().snapshot();
  remove(home.store(), {make_removal("large", large), make_removal("small", small),
                        make_removal("tombstone", tombstone), make_removal("nobody", tombstone)});
  for (const auto* key : {"large", "small", "tombstone", "nobody"}) {
    CAPTURE(key);
    CHECK(fetch(home.store(), key).presence == Presence::absent);
  }
  CHECK(keys_of(list(home.store(), core::all_keys(), all_values)) ==
        std::vector{encode_key("expired"), encode_key("stays")});
  CHECK(keys_of(list_purgeable(home.store(), {}, at_last)) == std::vector{encode_key("expired")});
  CHECK(before->list(core::all_keys(), all_values)->records.size() == 5);
  CHECK(keys_of(*before->list_purgeable({}, at_last, plenty)).size() == 3);
  before.reset();
  CHECK(home.stored_values() == 0);

  // One batch may remove a record and write its key again.
  ports::Batch batch;
  batch.removals = {make_removal("expired", expired)};
  batch.records = testing::change_list({make_change("expired", make_value(6, "anew"))});
  REQUIRE(home.store().write_blocking(batch).has_value());
  home.restart();
  CHECK(fetch(home.store(), "expired").record.value == "anew");
  CHECK(fetch(home.store(), "tombstone").presence == Presence::absent);
  CHECK(home.system_keys().empty());
}

TEST_CASE_TEMPLATE("a part of the purge index goes as a whole, and later entries stay", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const auto first = make_tombstone(10);
  const auto second = make_tombstone(20);
  write(home.store(),
        {make_change("a", first), make_change("b", second), make_change("c", make_tombstone(30))});
  home.restart();
  ports::Batch batch;
  batch.removals = {make_removal("a", first), make_removal("b", second)};
  batch.purged = core::PurgeSpan{{}, {core::Hlc::from_ms(20), encode_key("b")}};
  // The same batch may write into this part again.
  batch.records = testing::change_list({make_change("d", make_tombstone(15))});
  REQUIRE(home.store().write_blocking(batch).has_value());
  home.restart();
  CHECK(keys_of(list_purgeable(home.store(), {}, at_last)) ==
        std::vector{encode_key("d"), encode_key("c")});
  CHECK(fetch(home.store(), "a").presence == Presence::absent);
  CHECK(fetch(home.store(), "b").presence == Presence::absent);
  CHECK(home.system_keys().size() == 2);
}

TEST_CASE_TEMPLATE("purgeable records are listed in purge order, part by part", Home, MemoryHome,
                   RocksHome) {
  Home home;
  CHECK(list_purgeable(home.store(), {}, at_last).is_complete);
  CHECK(list_purgeable(home.store(), {}, at_last).next == std::nullopt);
  write(home.store(),
        {make_change("z", make_tombstone(10)), make_change("b", make_tombstone(20)),
         make_change("a", make_tombstone(20)),
         make_change("large", make_value(5, make_noise(9000, 1), 30)),
         make_change("plain", make_value(1, "p")), make_change("late", make_tombstone(40))});
  const auto ms = [](std::uint64_t at) { return core::Hlc::from_ms(at); };

  const auto all = list_purgeable(home.store(), {}, ms(30));
  REQUIRE(keys_of(all) ==
          std::vector{encode_key("z"), encode_key("a"), encode_key("b"), encode_key("large")});
  CHECK(all.records[1].head == make_tombstone(20).head);
  CHECK(all.records[3].head.expiry_ms == 30);
  CHECK(all.covered == core::PurgePoint{ms(30), encode_key("large")});
  CHECK(all.is_complete);
  CHECK(all.next == ms(40));

  // A part ends after the allowed number of entries, and the next part begins behind them.
  const auto first = list_purgeable(home.store(), {}, ms(30), 2);
  CHECK(keys_of(first) == std::vector{encode_key("z"), encode_key("a")});
  CHECK(first.covered == core::PurgePoint{ms(20), encode_key("a")});
  CHECK_FALSE(first.is_complete);
  const auto second = list_purgeable(home.store(), first.covered, ms(30), 2);
  CHECK(keys_of(second) == std::vector{encode_key("b"), encode_key("large")});
  CHECK(second.is_complete);
  CHECK(keys_of(list_purgeable(home.store(), {}, ms(30), 0)) == std::vector{encode_key("z")});

  const auto none = list_purgeable(home.store(), second.covered, ms(39));
  CHECK(none.records.empty());
  CHECK(none.covered == second.covered);
  CHECK(none.next == ms(40));
  const auto last = list_purgeable(home.store(), second.covered, ms(40));
  CHECK(keys_of(last) == std::vector{encode_key("late")});
  CHECK(last.next == std::nullopt);
  CHECK(keys_of(list_purgeable(home.store(), core::PurgePoint::end_of(ms(20)), at_last)) ==
        std::vector{encode_key("large"), encode_key("late")});
}

TEST_CASE_TEMPLATE("an unreadable record stays purgeable, until another record replaces it", Home,
                   MemoryHome, RocksHome) {
  Home home;
  write(home.store(),
        {make_change("rotten", make_tombstone(1)), make_change("there", make_tombstone(3))});
  home.rot("rotten");
  const auto listing = list_purgeable(home.store(), {}, at_last);
  REQUIRE(keys_of(listing) == std::vector{encode_key("rotten"), encode_key("there")});
  CHECK(listing.records[0].head == make_tombstone(1).head);

  // The old purge entry goes, although the batch does not say which one it is. Otherwise a purge
  // would remove the new record.
  auto back = make_change("rotten", make_value(4, "back"));
  back.is_before_unreadable = true;
  ports::Batch batch;
  batch.records =
      testing::change_list({back, make_change("rotten", make_tombstone(5), back.after)});
  REQUIRE(home.store().write_blocking(batch).has_value());
  const auto later = list_purgeable(home.store(), {}, at_last);
  REQUIRE(keys_of(later) == std::vector{encode_key("there"), encode_key("rotten")});
  CHECK(later.records[1].head == make_tombstone(5).head);
}

TEST_CASE_TEMPLATE("the rescue list is separate from the records", Home, MemoryHome, RocksHome) {
  Home home;
  CHECK(home.store().count_rescued()->total() == 0);
  const auto large = make_value(1, make_noise(50'000, 1), 90);
  const auto small = make_value(2, "small");
  ports::Batch batch;
  batch.rescues = {{encode_key("large"), large},
                   {encode_key("small"), small},
                   {encode_key("deleted"), make_tombstone(3)}};
  batch.records = testing::change_list({make_change("small", make_value(9, "another"))});
  REQUIRE(home.store().write_blocking(batch).has_value());
  home.restart();

  CHECK(home.store().count_rescued()->total() == 3);
  const auto all = list_rescued(home.store(), core::all_keys(), all_values);
  REQUIRE(keys_of(all) ==
          std::vector{encode_key("deleted"), encode_key("large"), encode_key("small")});
  CHECK(all.records[0].record == make_tombstone(3));
  CHECK(all.records[1].record == large);
  CHECK(all.records[2].record == small);
  const auto heads = list_rescued(home.store(), core::all_keys(), {Want::heads, 2, plenty});
  REQUIRE(heads.records.size() == 2);
  CHECK(heads.records[1].record.value.empty());
  CHECK(heads.records[1].value_bytes == 50'000);
  CHECK(keys_of(list_rescued(home.store(), {heads.rest, core::Bytes{core::keys_end}}, all_heads)) ==
        std::vector{encode_key("small")});
  // Rescued records are not read or listed as records, and no horizon purges them.
  CHECK(fetch(home.store(), "large").presence == Presence::absent);
  CHECK(keys_of(list(home.store(), core::all_keys(), all_heads)) ==
        std::vector{encode_key("small")});
  CHECK(list_purgeable(home.store(), {}, at_last).records.empty());

  const auto snapshot = home.store().snapshot();
  ports::Batch next;
  for (const auto& [key, record, mark] : {batch.rescues[1], batch.rescues[2]})
    next.rescues_dropped.push_back(ports::rescue_key(key, record.head, mark));
  next.rescues = {{encode_key("small"), make_value(4, "newer")}};
  REQUIRE(home.store().write_blocking(next).has_value());
  const auto left = list_rescued(home.store(), core::all_keys(), all_values);
  REQUIRE(keys_of(left) == std::vector{encode_key("large"), encode_key("small")});
  CHECK(left.records[1].record.value == "newer");
  CHECK(home.store().count_rescued()->total() == 2);
  CHECK(snapshot->list_kept(ports::KeptList::rescue, core::all_keys(), all_heads)->records.size() ==
        3);
  CHECK(fetch(home.store(), "small").record.value == "another");
}

TEST_CASE_TEMPLATE("the rescue list keeps all versions with their marks, in key order", Home,
                   MemoryHome, RocksHome) {
  Home home;
  const auto field = core::encode_element(encode_key("k"), core::Kind::field, "f");
  const auto longer = field + core::Bytes(2, '\0');  // As the key of a share.
  ports::Batch batch;
  batch.rescues = {{longer, make_value(3, "share")},
                   {field, make_value(1, "older"), ports::Mark::none},
                   {field, make_value(2, "newer")}};
  REQUIRE(home.store().write_blocking(batch).has_value());
  home.restart();

  CHECK(home.store().count_rescued()->unsent == 2);
  CHECK(home.store().count_rescued()->unmarked == 1);
  const auto all = list_rescued(home.store(), core::all_keys(), all_values);
  REQUIRE(keys_of(all) == std::vector{field, field, longer});
  CHECK(all.records[0].record.value == "newer");
  CHECK(all.records[1].mark == ports::Mark::none);
  const auto of_field = ports::rescue_range({field, field + '\0'});
  CHECK(keys_of(list_rescued(home.store(), of_field, all_heads)) == std::vector{field, field});
}

TEST_CASE_TEMPLATE("a refused batch neither removes nor rescues records", Home, MemoryHome,
                   RocksHome) {
  Home home;
  const auto tombstone = make_tombstone(1);
  write(home.store(), {make_change("k", tombstone)});
  ports::Batch batch;
  batch.removals = {make_removal("k", tombstone)};
  batch.rescues = {{encode_key("aside"), make_value(1, "aside")}};
  home.stall();
  const auto refused = home.store().write(batch);
  REQUIRE(refused.has_value());
  CHECK(*refused == ports::WriteOutcome::refused);
  CHECK(read(home.store(), "k") == tombstone);
  CHECK(home.store().count_rescued()->total() == 0);
  CHECK(keys_of(list_purgeable(home.store(), {}, at_last)) == std::vector{encode_key("k")});
  home.warm();
  REQUIRE(home.store().write_blocking(batch).has_value());
  home.restart();
  CHECK(fetch(home.store(), "k").presence == Presence::absent);
  CHECK(home.store().count_rescued()->total() == 1);
  CHECK(list_purgeable(home.store(), {}, at_last).records.empty());
}

}
}
