#include "store/listing.h"

#include <doctest/doctest.h>

#include "support/records.h"

namespace starling::store::listing_test {
namespace {

using ports::Want;

const auto small = core::encode_record(testing::make_value(1, "small"));
constexpr std::size_t key_cost = 2 + core::record_header_bytes_max;

StoredRecord stored() { return *decode_stored(small); }

TEST_CASE("the first record always fits") {
  const ListingBuilder listing{core::all_keys(), {Want::values, 0, 0}};
  CHECK(listing.has_capacity("ua", 16'000'000));
}

TEST_CASE("a listing of heads counts keys and headers, a listing of values counts values too") {
  ListingBuilder heads{core::all_keys(), {Want::heads, 9, 2 * key_cost}};
  heads.add_head("ua", stored());
  CHECK(heads.has_capacity("ub", 1000));
  CHECK_FALSE(heads.has_capacity("ubb", 0));

  ListingBuilder values{core::all_keys(), {Want::values, 9, 2 * key_cost + 5 + 1}};
  values.add("ua", stored(), read_result(stored(), "small"));
  CHECK(values.has_capacity("ub", 1));
  CHECK_FALSE(values.has_capacity("ub", 2));
}

TEST_CASE("corrupt records count towards the limits") {
  ListingBuilder listing{core::all_keys(), {Want::heads, 2, 1000}};
  listing.add_corrupt("ua");
  listing.add_corrupt("ub");
  CHECK_FALSE(listing.has_capacity("uc", 0));
  CHECK(listing.take(false).covered == core::Range{"u", core::Bytes("ub\0", 3)});
}

TEST_CASE("a record that reads as corrupt is listed as corrupt") {
  ListingBuilder listing{core::all_keys(), {Want::values, 9, 1000}};
  listing.add("ua", stored(), read_result(stored(), "smell"));
  listing.add("ub", stored(), read_result(stored(), "small"));
  const auto done = listing.take(true);
  CHECK(done.corrupt == std::vector<core::Bytes>{"ua"});
  REQUIRE(done.records.size() == 1);
  CHECK(done.records[0].key == "ub");
  CHECK(done.records[0].record.value == "small");
  CHECK(done.covered == core::all_keys());
}

TEST_CASE("only the key space of users is searched") {
  CHECK(ListingBuilder{{"", "\xFF"}, {Want::heads, 1, 1}}.searched() == core::all_keys());
  CHECK(ListingBuilder{{"ub", "uc"}, {Want::heads, 1, 1}}.searched() == core::Range{"ub", "uc"});
  CHECK(ListingBuilder{{"s", "t"}, {Want::heads, 1, 1}}.searched().is_empty());
}

TEST_CASE("a listing of purgeable records ends at its limit and says where to continue") {
  const auto at = [](std::uint64_t hlc) { return core::PurgePoint{{hlc}, "uk"}; };
  const core::RecordHead head{.stamp = {{5}, {1}}, .tombstone = true};
  PurgeListingBuilder listing{{}, {7}, 2};
  CHECK(listing.has_capacity(at(5)));
  listing.add(at(5), PurgeValue{head});
  CHECK(listing.has_capacity(at(6)));
  listing.add(at(6), PurgeValue{head});  // An entry that contradicts itself is skipped.
  CHECK_FALSE(listing.has_capacity(at(7)));
  const auto part = listing.take(false);
  CHECK(part.records == std::vector{ports::Purgeable{"uk", head}});
  CHECK(part.covered == at(6));
  CHECK_FALSE(part.is_complete);

  PurgeListingBuilder rest{part.covered, {7}, 2};
  CHECK(rest.covered() == at(6));
  CHECK(rest.has_capacity(at(7)));
  rest.add(at(7), std::nullopt);
  CHECK_FALSE(rest.has_capacity(at(8)));
  const auto last = rest.take(false);
  CHECK(last.records.empty());
  CHECK(last.is_complete);
  CHECK(last.next == core::Hlc{8});
  CHECK(PurgeListingBuilder{at(7), {7}, 2}.take(true).is_complete);
}

TEST_CASE("at least one entry is examined, whatever the limit") {
  PurgeListingBuilder listing{{}, {7}, 0};
  CHECK(listing.has_capacity({{5}, "uk"}));
}

}
}
