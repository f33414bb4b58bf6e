#include "satellite/scope.h"

#include <doctest/doctest.h>

#include <memory>

#include "satellite/limits.h"
#include "satellite/saved_state.h"

namespace starling::satellite::scope_test {
namespace {

const Scope shops{.name = "shops",
                  .version = {7},
                  .database = 2,
                  .read = {"price:", "to:s17:"},
                  .local_databases = 0b10};

TEST_CASE("a scope reads the base records, siblings and elements under its prefixes") {
  const auto price = core::encode_key("price:4711", 2);
  CHECK(shops.prefix_of(price) == 0);
  CHECK(shops.prefix_of(core::encode_sibling(price, {1})) == 0);
  CHECK(shops.prefix_of(core::encode_element(price, core::Kind::field, "net")) == 0);
  CHECK(shops.prefix_of(core::encode_key("to:s17:", 2)) == 1);

  CHECK_FALSE(shops.reads(core::encode_key("price", 2)));
  CHECK_FALSE(shops.reads(core::encode_key("to:s170:", 2)));
  CHECK_FALSE(shops.reads(core::encode_key("price:4711", 1)));
  CHECK_FALSE(shops.reads(core::encode_key("price:4711", core::documents)));
}

TEST_CASE("a range must lie within one range of one prefix") {
  const auto ranges = shops.ranges();
  for (const auto& range : record_ranges_of(ranges[0])) {
    CHECK(shops.reads(range));
    CHECK_FALSE(shops.reads(core::Range{range.begin, range.end + '\0'}));
    CHECK_FALSE(shops.reads(core::Range{range.begin.substr(0, range.begin.size() - 1), range.end}));
    CHECK_FALSE(shops.reads(core::Range{range.end, range.begin}));
  }
  CHECK_FALSE(shops.reads(core::Range{ranges[0].begin, ranges[1].end}));
  CHECK_FALSE(shops.reads(core::Range{ranges[0].begin, core::elements_of(ranges[0]).end}));
}

TEST_CASE("a scope that breaks a rule is refused") {
  REQUIRE(check(shops));
  auto scope = shops;
  SUBCASE("a name with capitals") { scope.name = "Shops"; }
  SUBCASE("no such database") { scope.database = core::databases; }
  SUBCASE("a mirrored database that is local") { scope.database = 1; }
  SUBCASE("one prefix within another") { scope.read = {"price:", "price:eu:"}; }
  SUBCASE("prefixes out of order") { scope.read = {"to:", "price:"}; }
  SUBCASE("a long prefix") { scope.read = {core::Bytes(limits::prefix_bytes_max + 1, 'p')}; }
  CHECK_FALSE(check(scope));
}

TEST_CASE("the saved state survives a restart, and a damaged one gives no scope") {
  const SavedState state{.scope = std::make_shared<const Scope>(shops),
                         .loaded = {"wprice:"},
                         .erasing = {"wold:"},
                         .own_databases = 0b110000,
                         .horizon = {1},
                         .latest_join = {2},
                         .in_sync_at = {3}};
  const auto bytes = state.encode();
  const auto decoded = SavedState::decode(bytes);
  REQUIRE(decoded.scope);
  CHECK(*decoded.scope == shops);
  CHECK(decoded.encode() == bytes);
  for (std::size_t size = 0; size < bytes.size(); ++size)
    CHECK_FALSE(SavedState::decode(bytes.substr(0, size)).scope);
}

}
}
