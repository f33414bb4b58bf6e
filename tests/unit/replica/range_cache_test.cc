#include "replica/cache/range_cache.h"

#include <doctest/doctest.h>

#include <string>

namespace starling::replica::range_cache_test {
namespace {

constexpr auto forwards = core::Direction::forwards;
constexpr std::size_t ample_bytes = 1024 * 1024;

core::Bytes key_at(int number) { return std::to_string(1'000'000 + number); }

RangeCache::Chunks list(RangeCache& cache, int begin, int end, bool are_deleted = false) {
  ports::Listing listing;
  listing.covered = {key_at(begin), key_at(end)};
  for (int at = begin; at < end; ++at) {
    listing.records.push_back({key_at(at), {{.tombstone = are_deleted}}});
  }
  return cache.fill(listing, {});
}

// From the first key up to the first gap.
RangeCache::Passed walk(RangeCache& cache) {
  const auto* const first = cache.find(key_at(0), forwards);
  REQUIRE(first != nullptr);
  const auto rest = cache.pass_from(*first, "9", forwards, UINT64_MAX);
  return {rest.last, rest.rows + first->count, rest.chunks + 1};
}

TEST_CASE("many short listings become one chunk, but not while a call holds them") {
  RangeCache cache;
  auto held = list(cache, 0, 1);
  for (int at = 1; at < 500; ++at) list(cache, at, at + 1, at % 10 != 0);
  cache.limit(ample_bytes);
  CHECK(held.front()->range.end == key_at(1));
  held.clear();
  cache.limit(ample_bytes);
  CHECK(walk(cache).chunks == 1);
  CHECK(walk(cache).last->rows_in(key_at(10), key_at(500)).size() == 49);
}

TEST_CASE("a sliding window leaves no empty chunks behind") {
  RangeCache cache;
  cache.fill({{}, {}, {key_at(0), "9"}}, {});
  const core::Record member;
  for (int now = 0; now < 5000; ++now) {
    cache.on_change(key_at(now), false, &member);
    if (now >= 300) cache.on_change(key_at(now - 300), true, nullptr);
    cache.limit(ample_bytes);
  }
  CHECK(walk(cache).rows == 300);
  CHECK(walk(cache).chunks <= 4);
}

TEST_CASE("the counts of chunks outlast idle turns and other listings, unless there is no memory") {
  RangeCache cache;
  list(cache, 0, 12'800);
  for (int turn = 0; turn < 5000; ++turn) {
    list(cache, 20'000 + 10 * turn, 20'005 + 10 * turn);
    cache.limit(ample_bytes);
  }
  CHECK(cache.bytes() < ample_bytes / 4);
  CHECK(walk(cache).rows == 12'800);
  for (int turn = 0; turn < 3; ++turn) cache.limit(0);
  CHECK(cache.bytes() == 0);
}

}
}
