#include "replica/cache/recent_records.h"

#include <doctest/doctest.h>

#include <optional>
#include <string>

#include "support/heads.h"

namespace starling::replica::recent_records_test {
namespace {

constexpr std::size_t cache_capacity = 200'000;

HashedKey key_of(int number) {
  static std::string key;
  key = "key " + std::to_string(number);
  return {starling::testing::digests.key_hash(key), key};
}

ports::ReadResult holding(std::string value) {
  return {ports::Presence::found, {{}, std::move(value)}};
}

struct Fixture {
  RecentRecords recent{cache_capacity};

  void keep(int number, std::size_t bytes = 100) {
    recent.keep(key_of(number), holding(std::string(bytes, 'v')));
  }
  std::optional<ports::ReadResult> find(int number, ports::Want want = ports::Want::values) {
    ports::ReadResult result{ports::Presence::found, {{}, "of an earlier call"}, 7};
    return recent.find(key_of(number), want, result) ? std::optional{result} : std::nullopt;
  }
  bool has(int number) { return find(number).has_value(); }
};

TEST_CASE("large records stay within the budget, too") {
  constexpr std::size_t budget = 32 * 1024 * 1024;
  RecentRecords recent{budget};
  for (int i = 0; i < 1000; ++i) recent.keep(key_of(i), holding(std::string(400'000, 'v')));
  CHECK(recent.bytes() <= budget + 400'000);
  CHECK(recent.bytes() > budget / 2);
}

TEST_CASE_FIXTURE(Fixture,
                  "the newest result for a key is cached, also when the record is absent") {
  CHECK_FALSE(has(1));
  keep(1, 3);
  CHECK(find(1).value().record.value == "vvv");
  recent.keep(key_of(1), holding("newer"));
  CHECK(find(1).value().record.value == "newer");
  const auto head = find(1, ports::Want::heads).value();
  CHECK(head.record.value.empty());
  CHECK(head.bytes_left_out == 5);
  recent.keep(key_of(1), {});
  CHECK(find(1).value().presence == ports::Presence::absent);
  recent.forget(key_of(1));
  CHECK_FALSE(has(1));
  CHECK(recent.bytes() == 0);
}

TEST_CASE_FIXTURE(Fixture, "a record that is used often stays in the cache") {
  for (int i = 0; i < 10'000; ++i) {
    keep(i);
    for (int often = 0; often < 20; ++often) {
      if (!has(often)) keep(often);
    }
    CHECK(recent.bytes() <= cache_capacity);
  }
  CHECK(recent.bytes() > cache_capacity / 2);
  int left = 0;
  for (int often = 0; often < 20; ++often) left += has(often) ? 1 : 0;
  CHECK(left > 15);
  CHECK_FALSE(has(5'000));
}

TEST_CASE_FIXTURE(Fixture, "large records also stay within the size of the cache") {
  for (int i = 0; i < 1'000; ++i) {
    keep(i, cache_capacity / 100);
    CHECK(recent.bytes() < cache_capacity + cache_capacity / 50);
  }
  CHECK(recent.bytes() > cache_capacity / 2);
}

TEST_CASE_FIXTURE(Fixture,
                  "a large or unreadable record is not cached, and replaces the cached copy") {
  keep(1);
  keep(1, cache_capacity / 10);
  CHECK_FALSE(has(1));
  keep(2);
  recent.keep(key_of(2), {ports::Presence::corrupt, {}});
  CHECK_FALSE(has(2));
  CHECK(recent.bytes() == 0);
}

TEST_CASE_FIXTURE(Fixture, "a small cache that must become smaller does so at once") {
  for (int i = 0; i < 10'000; ++i) keep(i);
  CHECK(recent.bytes() > cache_capacity / 2);
  recent.limit(cache_capacity / 4);
  CHECK(recent.bytes() <= cache_capacity / 4);
  recent.limit(0);
  CHECK(recent.bytes() == 0);
}

TEST_CASE("a large cache that must become smaller does so in steps") {
  constexpr std::size_t budget = 96 * 1024 * 1024;
  RecentRecords recent{budget};
  for (int i = 0; i < 250; ++i) recent.keep(key_of(i), holding(std::string(400'000, 'v')));
  recent.limit(budget / 4);
  CHECK(recent.bytes() > budget / 4);
  for (int turn = 0; turn < 100; ++turn) recent.limit(budget / 4);
  CHECK(recent.bytes() == 0);
}

TEST_CASE_FIXTURE(Fixture, "a cache that must become much smaller starts afresh, once") {
  for (int i = 0; i < 10'000; ++i) keep(i);
  recent.limit(cache_capacity / 2);
  CHECK(recent.bytes() == 0);
  for (int i = 0; i < 10'000; ++i) keep(i);
  recent.limit(cache_capacity / 2);
  CHECK(recent.bytes() > cache_capacity / 4);
}

TEST_CASE_FIXTURE(Fixture,
                  "a cache that must become a little smaller evicts many records at once") {
  for (int i = 0; i < 10'000; ++i) keep(i);
  const auto before = recent.bytes();
  for (auto limit = cache_capacity; recent.bytes() == before; --limit) recent.limit(limit);
  CHECK(recent.bytes() + 10 * 100 < before);
  CHECK(recent.bytes() > before / 4 * 3);
}

TEST_CASE("a large cache drops its first records once, and then has room for its whole budget") {
  constexpr int records = 50'000;
  RecentRecords recent{32 * 1024 * 1024};
  for (int i = 0; i < records; ++i) recent.keep(key_of(i), holding(std::string(100, 'v')));
  ports::ReadResult result;
  int missing = 0;
  for (int i = 0; i < records; ++i) missing += !recent.find(key_of(i), ports::Want::values, result);
  CHECK(missing > 0);
  CHECK(missing < 2500);
}

TEST_CASE("a cache of size zero keeps nothing") {
  RecentRecords recent{0};
  recent.keep({1, "k"}, holding("v"));
  ports::ReadResult result;
  CHECK_FALSE(recent.find({1, "k"}, ports::Want::values, result));
}

}
}
