#include "tools/starling/format/bursts.h"

#include <doctest/doctest.h>

#include "tools/starling/format/text.h"

namespace starling::cli::bursts_test {
namespace {

constexpr std::uint64_t hour_ms = 3'600'000;
const BurstFinder::Source carts{0, "a", "cart:"};

TEST_CASE("a mass delete stands out from steady deletes, with its first and last keys") {
  BurstFinder finder;
  for (std::uint64_t ms = 1000; ms <= hour_ms; ms += 1000) {
    finder.add(carts, ms, {.written = 50, .deleted = 20});
    finder.add({0, "a", "job:"}, ms, {.deleted = 900});
  }
  finder.add(carts, 600'000, {.deleted = 3});
  finder.add(carts, 601'000, {.deleted = 2000});
  finder.add(carts, 602'000, {.deleted = 2});
  const auto bursts = finder.bursts(hour_ms);
  REQUIRE(bursts.size() == 3);
  CHECK(bursts[0].since_ms == 599'000);
  CHECK(bursts[0].until_ms == 602'000);
  CHECK(bursts[0].counts.deleted == 2065);
  CHECK(bursts[1].is_steady);
}

TEST_CASE("a slow script is one burst, and an occasional delete is none") {
  BurstFinder finder;
  for (std::uint64_t ms = 1000; ms < hour_ms; ms += 300'000) finder.add(carts, ms, {.deleted = 1});
  for (std::uint64_t ms = 100'000; ms <= 200'000; ms += 2000) finder.add(carts, ms, {.deleted = 2});
  const auto bursts = finder.bursts(hour_ms);
  REQUIRE(bursts.size() == 2);
  CHECK(bursts[0].since_ms == 99'000);
  CHECK(bursts[0].until_ms == 200'000);
  CHECK(bursts[1].is_steady);
}

TEST_CASE("traffic that fills most of a young history is steady, unless it is a mass delete") {
  BurstFinder finder;
  for (std::uint64_t ms = hour_ms - 15'000; ms <= hour_ms; ms += 1000) {
    finder.add(carts, ms, {.deleted = 900});
    finder.add({0, "b", "job:"}, ms, {.written = 50, .deleted = 20});
  }
  const auto young = finder.bursts(hour_ms, hour_ms - 25'000);
  REQUIRE(young.size() == 2);
  CHECK_FALSE(young[0].is_steady);
  CHECK(young[1].is_steady);
  CHECK_FALSE(finder.bursts(hour_ms).at(1).is_steady);
}

TEST_CASE("a flush is one burst over all prefixes, apart from other members") {
  BurstFinder finder;
  for (std::uint64_t key = 0; key < 10'000; ++key)
    finder.add({0, "a", std::to_string(key) + "-"}, 5000 + key / 1000 * 1000, {.deleted = 1});
  finder.add({0, "b", "cart:"}, 6000, {.deleted = 1});
  const auto bursts = finder.bursts(hour_ms);
  REQUIRE(bursts.size() == 2);
  CHECK(bursts[0].counts.deleted == 10'000);
  CHECK(bursts[0].since_ms == 4000);
  CHECK(bursts[0].until_ms == 14'000);
  CHECK(bursts[0].prefixes.size() <= BurstFinder::sources_max);
}

TEST_CASE("a moment is a whole second in UTC, and a time of day is the last such time") {
  constexpr std::uint64_t now = 1'800'000'000'500;
  const auto read = [](const char* text) { return moment_word(parse_moment(text, now).value()); };
  CHECK(parse_moment("10m", now) == now - 600'500);
  CHECK(read("7:30") == "2027-01-15T07:30:00Z");
  CHECK(read("08:00:01") == "2027-01-15T08:00:01Z");
  CHECK(read("08:00:02 UTC") == "2027-01-14T08:00:02Z");
  CHECK(read("2026-03-01") == "2026-03-01T00:00:00Z");
  CHECK(read("2026-03-01 12:04") == "2026-03-01T12:04:00Z");
  CHECK(read("2026-03-01T12:04:06Z") == "2026-03-01T12:04:06Z");
  for (const auto* wrong : {"", "10", "24:00", "12:60", "2026-02-30", "1969-12-31", "2026-03-01T",
                            "2026-03-01T12:04+02:00", "99999d"})
    CHECK_FALSE(parse_moment(wrong, now));
}

}
}
