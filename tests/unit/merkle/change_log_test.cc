#include "merkle/change_log.h"

#include <doctest/doctest.h>

namespace starling::merkle::change_log_test {
namespace {

using Offset = ChangeLog::Offset;

// Adds one change for each key, linked as one chain.
Offset push(ChangeLog& log, std::initializer_list<const char*> keys,
            Offset chain = ChangeLog::nowhere) {
  for (const auto* key : keys) {
    const auto offset = log.next();
    log.push({key, std::nullopt, std::nullopt, {}}, chain);
    chain = offset;
  }
  return chain;
}

core::Bytes keys_of(const ChangeLog& log, Offset chain, Offset since = ChangeLog::nowhere) {
  core::Bytes keys;
  log.visit_chain(chain, since, [&](const Change& change, Offset) { keys += change.key; });
  return keys;
}

core::RecordHead head(std::uint64_t hlc) { return {.stamp = {{hlc}, {7}}, .value_hash = hlc}; }

}

TEST_CASE("a chain is visited from its latest change back, skipping other chains") {
  ChangeLog log;
  const auto first = push(log, {"a"});
  auto a = push(log, {"b"}, first);
  const auto other = push(log, {"x"});
  a = push(log, {"c"}, a);
  CHECK(keys_of(log, a) == "cba");
  CHECK(keys_of(log, a, first + 1) == "cb");
  CHECK(keys_of(log, other) == "x");
  CHECK(keys_of(log, ChangeLog::nowhere).empty());
  core::Bytes all;
  log.visit_all(first, [&](const Change& change, Offset) { all += change.key; });
  CHECK(all == "abxc");
}

TEST_CASE("a chain ends where changes were dropped") {
  ChangeLog log;
  const auto a = push(log, {"a"});
  const auto b = push(log, {"b"}, a);
  const auto chain = push(log, {"c"}, b);
  log.drop_oldest();
  CHECK(keys_of(log, chain) == "cb");
  CHECK_FALSE(log.find(a));
  CHECK(log.find(b)->key == "b");
  log.drop_oldest();
  log.drop_oldest();
  CHECK(keys_of(log, chain).empty());
  CHECK(log.is_empty());
  CHECK(log.bytes() == 0);
}

TEST_CASE("changes keep all parts of their heads, across many blocks") {
  ChangeLog log;
  auto amended = head(2);
  amended.amend(core::ChangeKind::ttl_change, {{3}, {8}});
  amended.expiry_ms = 9;
  const core::RecordHead tombstone{.stamp = {{4}, {7}}, .tombstone = true};
  const core::Bytes key(5000, 'k');
  constexpr std::size_t changes = 300;
  auto chain = ChangeLog::nowhere;
  for (std::size_t i = 0; i < changes; ++i) {
    const auto offset = log.next();
    log.push({key, i % 2 == 0 ? std::optional{amended} : std::nullopt, tombstone, {i}}, chain);
    chain = offset;
  }
  CHECK(log.size() == changes);
  auto left = changes;
  log.visit_chain(chain, ChangeLog::nowhere, [&](const Change& change, Offset) {
    --left;
    REQUIRE(change.key == key);
    REQUIRE(change.cut.second == left);
    REQUIRE(change.removed == (left % 2 == 0 ? std::optional{amended} : std::nullopt));
    REQUIRE(change.added == tombstone);
  });
  CHECK(left == 0);
  for (std::size_t i = 0; i < changes; ++i) {
    REQUIRE(log.oldest_cut().second == i);
    log.drop_oldest();
  }
  CHECK(log.is_empty());
}

TEST_CASE("a head is replaced in place if there is room, which a longer one leaves behind") {
  ChangeLog log;
  auto amended = head(2);
  amended.amend(core::ChangeKind::ttl_change, {{3}, {7}});
  log.push({"a", head(1), head(2), {}}, ChangeLog::nowhere);
  const auto second = log.next();
  log.push({"b", head(1), amended, {}}, ChangeLog::nowhere);
  CHECK(log.replace_added(1, head(5)));
  CHECK_FALSE(log.replace_added(1, amended));
  CHECK(log.find(1)->added == head(5));
  CHECK(log.replace_added(second, head(5)));
  CHECK(log.replace_added(second, amended));
  CHECK(log.find(second)->added == amended);
  log.clear(second);
  CHECK(log.find(second)->key == "b");
  CHECK_FALSE(log.find(second)->removed);
  CHECK_FALSE(log.find(second)->added);
  CHECK(log.find(1)->removed == head(1));
}

TEST_CASE("a chain divides at a key, and both parts keep their order") {
  ChangeLog log;
  auto left = push(log, {"c", "a", "d", "b", "e"});
  const auto right = log.divide(left, "c");
  CHECK(keys_of(log, left) == "ba");
  CHECK(keys_of(log, right) == "edc");
  CHECK(keys_of(log, log.join(left, right)) == "ebdac");
}

TEST_CASE("dropped changes do not return when chains divide and join") {
  ChangeLog log;
  auto left = push(log, {"a", "z", "b", "y"});
  log.drop_oldest();
  log.drop_oldest();
  const auto right = log.divide(left, "m");
  CHECK(keys_of(log, left) == "b");
  CHECK(keys_of(log, right) == "y");
  CHECK(keys_of(log, log.join(left, ChangeLog::nowhere)) == "b");
}

}
