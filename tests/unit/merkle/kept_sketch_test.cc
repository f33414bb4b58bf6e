#include "merkle/kept_sketch.h"

#include <doctest/doctest.h>

#include <map>

#include "merkle/limits.h"
#include "support/heads.h"

namespace starling::merkle::kept_sketch_test {
namespace {

using testing::digests;
using testing::head_at;

using Set = std::map<core::Bytes, core::RecordHead>;

std::vector<KeyHead> listing_of(const Set& set) {
  std::vector<KeyHead> records;
  for (const auto& [key, head] : set) records.push_back({key, head});
  return records;
}

bool holds(const KeptSketch& sketch, const Set& set) {
  Sketch expected{.cells = std::vector<SketchCell>(sketch.whole().cells.size())};
  for (const auto& [key, head] : set) expected.move(digests.key_hash(key), {}, head.stamp.hlc);
  return sketch.whole() == expected;
}

}

TEST_CASE("a sketch without cells keeps nothing and requests nothing") {
  KeptSketch off{digests, 0};
  const auto head = head_at(1);
  off.on_change("ua", nullptr, &head);
  CHECK_FALSE(off.take_request().has_value());
  CHECK_FALSE(off.is_complete());
  CHECK(off.bytes() == 0);
}

TEST_CASE(
    "the sketch is complete when listings have covered everything; it requests one at a time") {
  KeptSketch sketch{digests, 64};
  const auto whole = sketch.take_request();
  REQUIRE(whole.has_value());
  CHECK(*whole == core::all_keys());
  CHECK_FALSE(sketch.take_request().has_value());

  sketch.on_listed("um", listing_of({{"ua", head_at(1)}, {"ub", head_at(2)}}));
  CHECK_FALSE(sketch.is_complete());
  const auto rest = sketch.take_request();
  REQUIRE(rest.has_value());
  CHECK(*rest == core::Range{"um", core::Bytes{core::keys_end}});
  sketch.on_listed(core::keys_end, listing_of({{"uz", head_at(3)}}));
  CHECK(sketch.is_complete());
  CHECK_FALSE(sketch.take_request().has_value());
  CHECK(holds(sketch, {{"ua", head_at(1)}, {"ub", head_at(2)}, {"uz", head_at(3)}}));
}

TEST_CASE("a change counts once, wherever the filling stands") {
  KeptSketch sketch{digests, 64};
  const auto one = head_at(1);
  const auto two = head_at(2);
  sketch.on_change("ua", nullptr, &one);  // Before the snapshot: the listing contains it.
  sketch.take_request();
  // After the snapshot, and the listing contains the old version.
  sketch.on_change("ua", &one, &two);
  sketch.on_change("ub", &one, nullptr);  // Gone.
  sketch.on_change("uc", nullptr, &two);  // New.
  sketch.on_change("ux", nullptr, &two);  // Outside the range that the listing will cover.
  sketch.on_listed("um", listing_of({{"ua", one}, {"ub", one}, {"ud", one}}));
  CHECK(holds(sketch, {{"ua", two}, {"uc", two}, {"ud", one}}));

  sketch.on_change("ud", &one, &two);
  sketch.on_change("uc", &two, nullptr);
  CHECK(holds(sketch, {{"ua", two}, {"ud", two}}));
  sketch.take_request();
  sketch.on_listed(core::keys_end, listing_of({{"ux", two}}));
  CHECK(holds(sketch, {{"ua", two}, {"ud", two}, {"ux", two}}));
}

TEST_CASE("a record that was removed while a listing was running does not return through it") {
  KeptSketch sketch{digests, 64};
  const auto one = head_at(1);
  sketch.take_request();
  sketch.on_change("ua", &one, nullptr);
  sketch.on_listed(core::keys_end, {});  // The listing lacks the record, like any unreadable one.
  CHECK(holds(sketch, {}));
}

TEST_CASE("an amendment changes the sketch") {
  KeptSketch sketch{digests, 64};
  const auto one = head_at(1);
  sketch.take_request();
  sketch.on_listed(core::keys_end, listing_of({{"ua", one}}));
  auto amended = one;
  amended.amend(core::ChangeKind::ttl_change, head_at(2).stamp);
  sketch.on_change("ua", &one, &amended);
  CHECK(holds(sketch, {{"ua", head_at(2)}}));
}

TEST_CASE("a sketch that starts again forgets its records and its open request") {
  KeptSketch sketch{digests, 64};
  sketch.take_request();
  sketch.on_listed("um", listing_of({{"ua", head_at(1)}}));
  sketch.take_request();
  sketch.start_again();
  sketch.on_listed(core::keys_end, listing_of({{"uz", head_at(2)}}));
  CHECK_FALSE(sketch.is_complete());
  CHECK(sketch.take_request() == core::all_keys());
  sketch.on_listed(core::keys_end, listing_of({{"uz", head_at(2)}}));
  CHECK(holds(sketch, {{"uz", head_at(2)}}));
}

TEST_CASE("a listing is ignored if too many keys changed meanwhile") {
  KeptSketch sketch{digests, 64};
  const auto one = head_at(1);
  sketch.take_request();
  for (std::size_t i = 0; i <= merkle::limits::watched_changes_max; ++i) {
    sketch.on_change("u" + std::to_string(i), nullptr, &one);
  }
  sketch.on_listed(core::keys_end, {});
  CHECK_FALSE(sketch.is_complete());
  CHECK(holds(sketch, {}));
  const auto again = sketch.take_request();
  REQUIRE(again.has_value());
  CHECK(*again == core::all_keys());
}

}
