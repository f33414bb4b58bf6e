#include "reconcile/common/listings.h"

#include <doctest/doctest.h>

#include "unit/reconcile/fixture.h"

namespace starling::reconcile::listings_test {
namespace {

using testing::answer;
using testing::only;

ports::Listing covering(core::Range range) {
  ports::Listing listing;
  listing.covered = std::move(range);
  return listing;
}

TEST_CASE("a few ranges are read ahead, and their listings are returned in order") {
  Listings listings;
  for (char c = 'a'; c < 'a' + 20; ++c) {
    listings.add({core::Bytes{'u', c}, core::Bytes{'u', static_cast<char>(c + 1)}});
  }
  Effects effects;
  listings.ask(effects, testing::no_next_step);
  listings.ask(effects, testing::no_next_step);
  auto asked = only<List>(effects);
  REQUIRE(asked.size() == 8);

  auto second = covering(asked[1].range);
  answer(asked[1], second);
  CHECK_FALSE(listings.take().has_value());
  auto first = covering(asked[0].range);
  answer(asked[0], first);
  CHECK(listings.take()->listing.covered == asked[0].range);
  CHECK(listings.take()->is_whole);
  CHECK(listings.size() == 18);
  listings.drop_front();
  answer(asked[2], covering(asked[2].range));
  CHECK_FALSE(listings.take().has_value());
}

TEST_CASE("a range whose listing ends early stays until the rest has been read") {
  Listings listings;
  listings.add({"ua", "uz"});
  Effects effects;
  listings.ask(effects, testing::no_next_step);
  auto part = covering({"ua", "um"});
  answer(only<List>(effects)[0], part);
  CHECK_FALSE(listings.take()->is_whole);
  CHECK(listings.front() == core::Range{"um", "uz"});
  effects.clear();
  listings.ask(effects, testing::no_next_step);
  REQUIRE(only<List>(effects).size() == 1);
  CHECK(only<List>(effects)[0].range == core::Range{"um", "uz"});
  listings.drop_front();
  CHECK(listings.is_empty());
}

}
}
