// The contract of ports/history.h. Each test runs on every store.

#include <doctest/doctest.h>

#include "contract/store_homes.h"
#include "store/limits.h"
#include "store/set_aside.h"
#include "support/rows.h"
#include "support/writes.h"

namespace starling::history_contract_test {
namespace {

using namespace testing;
using core::encode_key;
using ports::Family;
using Rows = std::vector<ports::Row>;

void write_rows(ports::Store& store, Rows rows) {
  ports::Batch batch;
  batch.rows = std::move(rows);
  batch.meta.emplace_back(ports::Meta::history, "a ledger");
  REQUIRE(store.write_blocking(batch).has_value());
}

TEST_CASE_TEMPLATE("rows are listed by position, across families, pages and restarts", Home,
                   MemoryHome, RocksHome) {
  const auto key = encode_key({"a\0\1sb", 5});
  auto value = make_amended(make_value(1, "v"), 2, 99);
  value.context.push_back({{5}, {6}});
  Rows rows{make_row(key, value, 3, Family::days),
            make_row(key, value, 4),
            make_row(key, value, 4, Family::hours),
            make_row(core::encode_sibling(key, {9}), value, 3),
            make_row(core::encode_key_ttl(key, value.head.stamp), make_tombstone(1), 3),
            make_row(core::encode_element(key, core::Kind::field, "f"), value, 3, Family::hours),
            make_row(encode_key("", 15), value, 5)};
  rows[4].ending = ports::Ending::removed;
  rows[4].successor = {};
  Home home;
  write_rows(home.store(), {rows.rbegin(), rows.rend()});
  home.restart();
  write_rows(home.store(), {rows[1]});
  const auto snapshot = home.store().snapshot();
  write_rows(home.store(), {make_row(encode_key("later"), value, 9)});

  Rows found;
  std::size_t pages = 0;
  for (auto rest = core::all_keys(); !rest.is_empty(); ++pages) {
    const auto page = snapshot->list_rows(rest, {}, {ports::Want::values, 1, 1000}).value();
    found.insert(found.end(), page.rows.begin(), page.rows.end());
    rest.begin = page.covered_end;
  }
  CHECK(found == rows);
  CHECK(pages == 6);
  CHECK(all_rows(*snapshot, 4).rows == Rows{rows.back()});
  const core::Range part{position_of(rows[3]), position_of(rows[4])};
  CHECK(snapshot->list_rows(part, {}, {ports::Want::values, 9, 1000})->rows == Rows{rows[3]});
}

TEST_CASE_TEMPLATE("a listing passes a bounded number of old rows", Home, MemoryHome, RocksHome) {
  Home home;
  Rows rows{make_row(encode_key("new"), make_tombstone(1), 9)};
  for (std::size_t i = 0; i < store::limits::rows_passed_max; ++i)
    rows.push_back(make_row(encode_key(std::to_string(i)), make_tombstone(1), 2));
  write_rows(home.store(), rows);
  const auto listing = all_rows(*home.store().snapshot(), 2);
  CHECK(listing.rows.empty());
  CHECK(listing.covered_end == position_of(rows[0]));
}

TEST_CASE_TEMPLATE("a row shares a large value, also one of its own batch", Home, MemoryHome,
                   RocksHome) {
  Home home;
  const auto a = make_value(1, make_noise(5000, 1)), b = make_value(1, make_noise(6000, 2));
  ports::Batch batch;
  batch.records = testing::change_list({make_change("a", a)});
  REQUIRE(home.store().write_blocking(batch).has_value());
  batch.records = testing::change_list({make_change("b", b)});
  delete_sharing(batch, "a", a, 2);
  delete_sharing(batch, "b", b, 2);
  REQUIRE(home.store().write_blocking(batch).has_value());
  home.restart();
  const auto snapshot = home.store().snapshot();
  CHECK(all_rows(*snapshot).rows ==
        Rows{make_row(encode_key("a"), a, 2), make_row(encode_key("b"), b, 2)});
  CHECK(snapshot->list_rows(core::all_keys(), {}, {ports::Want::values, 9, 4000})->rows.size() ==
        1);
}

TEST_CASE_TEMPLATE("local tables are apart, ordered, and outlast the history", Home, MemoryHome,
                   RocksHome) {
  using enum ports::Table;
  Home home;
  ports::Batch batch;
  batch.tables = {{audit, "d", "4"}, {audit, "a", "1"},          {audit, "c", "3"},
                  {audit, "b", "2"}, {audit, "c", std::nullopt}, {anchored, "e", "5"}};
  REQUIRE(home.store().write_blocking(batch).has_value());
  REQUIRE(store::set_aside_above(home.store(), core::Hlc::from_ms(5)).has_value());
  home.restart();
  core::Bytes seen;
  const auto visit = [&](core::BytesView key, core::BytesView value) {
    seen.append(key).append(value);
    return key != "a";
  };
  for (const auto* from : {"b", ""})
    REQUIRE(home.store().snapshot()->walk(audit, from, visit).has_value());
  CHECK(seen == "b2d4a1");
}

TEST_CASE_TEMPLATE("setting records aside drops the history", Home, MemoryHome, RocksHome) {
  Home home;
  write_rows(home.store(), {make_row(encode_key("a"), make_value(1, "v"), 9000)});
  REQUIRE(store::set_aside_above(home.store(), core::Hlc::from_ms(5)).has_value());
  CHECK_FALSE(home.store().read_meta(ports::Meta::history)->has_value());
  const Rows later{make_row(encode_key("b"), make_value(1, "v"), 6)};
  write_rows(home.store(), later);
  home.restart();
  const auto listing = all_rows(*home.store().snapshot());
  CHECK(listing.rows == later);
  CHECK(listing.dropped == ports::Dropped{});
}

TEST_CASE("a simulated disk keeps its history within the bound, and says what it has dropped") {
  store::Disk disk{core::Prng{1}};
  store::MemoryStore store{disk};
  disk.set_history_bytes(2000);
  for (std::uint64_t end = 1; end <= 100; ++end) {
    write_rows(store, {make_row(encode_key("a"), make_value(1, "v"), end)});
    const auto listing = all_rows(*store.snapshot());
    REQUIRE(listing.rows.size() == end - listing.dropped[0].ms());
    REQUIRE(store.history_usage().bytes <= 2000);
  }
}

}
}
