// The table "Returning on the old key" in src/membership/README.md, and the upgraded flag.

#include <doctest/doctest.h>

#include <string_view>
#include <vector>

#include "membership/key_line.h"
#include "membership/roster.h"
#include "support/rosters.h"

namespace starling::membership::return_keys_test {
namespace {

using stability::RemovalReason;
using starling::testing::make_roster;

const core::Bytes last_key(32, 'k');
const Contact shop{.id = {2}, .name = "shop", .key = last_key};

Roster removing(Roster roster, const Contact& member, RemovalReason reason) {
  auto history = roster.membership_history();
  history.forget(member.id, {50}, reason);
  REQUIRE(roster.follow(history));
  roster.add_return_key(member);
  return roster;
}

struct Rosters {
  Roster before = make_roster({{{1}, "office"}, shop, {{3}, "thief"}});
  Roster after = removing(before, shop, RemovalReason::absent);

  // Checks that the order of the merge makes no difference.
  bool may_return_after_merge(const Roster& other) const {
    const auto one = after.with(other);
    const auto two = other.with(after);
    CHECK(one.hash_of_keys() == two.hash_of_keys());
    CHECK(one.with(after).hash_of_keys() == one.hash_of_keys());
    return !one.return_key(shop.id).empty();
  }
};

Roster not_upgraded(const Roster& roster) {
  auto contents = roster.contents();
  contents.is_upgraded = false;
  return Roster::from(contents).value();
}

}

TEST_CASE_FIXTURE(Rosters, "the key of an absent member is stored, and spreads with its removal") {
  CHECK(after.return_key(shop.id) == last_key);
  CHECK(may_return_after_merge(before));
  CHECK(Roster::decode(after.encode()).value() == after);
  const auto parts = parts_that_differ(before.parts(), after.parts());
  CHECK(before.rebuild(after.contents(parts), parts, after.parts()).value() == after);
}

TEST_CASE_FIXTURE(Rosters, "a host that has left, or that an operator has removed, has no key") {
  using enum RemovalReason;
  for (const auto reason : {left, forgotten, expelled}) {
    CHECK(removing(before, shop, reason).return_key(shop.id).empty());
    CHECK(removing(after, shop, reason).return_key(shop.id).empty());
    CHECK_FALSE(may_return_after_merge(removing(before, shop, reason)));
  }
}

TEST_CASE_FIXTURE(Rosters, "a removal that a returning host brings revokes the key") {
  using enum RemovalReason;
  auto history = after.membership_history();
  history.add({.id = shop.id, .newest = {60}});
  REQUIRE(after.follow(history));
  for (const auto reason : {left, forgotten}) {
    const auto site = removing(before, shop, reason);
    auto by_key = after;
    REQUIRE(by_key.follow(history, site));
    CHECK(by_key.return_key(shop.id).empty());
    const auto invited = after.with(Roster::of_forgotten(site, after));
    CHECK(invited.membership_history() == history);
    CHECK(invited.with(after).return_key(shop.id).empty());
  }
  const auto kept = Roster::of_forgotten(removing(before, shop, expelled), after);
  CHECK(after.with(kept).membership_history().removal_reason(shop.id) == forgotten);
}

TEST_CASE_FIXTURE(Rosters, "a return key is revoked if another member knows a different key") {
  auto rotated = shop;
  rotated.key = core::Bytes(32, 'n');
  before.set_keys(rotated);
  CHECK_FALSE(may_return_after_merge(before));
  CHECK_FALSE(may_return_after_merge(removing(before, rotated, RemovalReason::absent)));
}

TEST_CASE_FIXTURE(Rosters, "a roster that has only missed a rotation does not revoke the key") {
  const auto rotate = [](Contact member, std::string_view letters) {
    for (const auto letter : letters)
      follow_keys(member, std::vector{member.key, core::Bytes(32, letter)}, {7});
    return member;
  };
  const auto first = rotate(shop, "a");
  before.set_keys(first);
  after = removing(before, rotate(first, "bc"), RemovalReason::absent);
  CHECK(Roster::decode(after.encode()).value() == after);
  CHECK(may_return_after_merge(before));

  // A thief cannot hide a fork by rotating more often.
  before.set_keys(rotate(first, "x"));
  CHECK_FALSE(may_return_after_merge(before));

  before.set_keys(first);
  after = removing(before, rotate(first, "bcdef"), RemovalReason::absent);
  CHECK_FALSE(may_return_after_merge(before));
  before.set_keys(rotate(first, "b"));
  CHECK(may_return_after_merge(before));
}

TEST_CASE_FIXTURE(Rosters, "a return key follows a rotation that only one roster has seen") {
  const auto rotated = [](Contact member, std::string_view letters) {
    for (const char letter : letters)
      follow_keys(member, std::vector{member.key, core::Bytes(32, letter)}, {60});
    return member;
  };
  const auto listing = [this](const Contact& member) {
    auto roster = before;
    roster.set_keys(member);
    return roster;
  };
  const auto key_after = [](const Roster& one, const Roster& other) {
    CHECK(one.with(other).hash_of_keys() == other.with(one).hash_of_keys());
    CHECK(Roster::decode(one.with(other).encode()).value() == one.with(other));
    return core::Bytes{one.with(other).return_key(shop.id)};
  };
  const auto without = [&](const Contact& member) {
    return removing(listing(member), member, RemovalReason::absent);
  };
  const auto older = rotated(shop, "a");
  const auto newer = rotated(older, "bcde");
  CHECK(key_after(without(older), listing(newer)) == newer.key);
  CHECK(key_after(without(newer), listing(older)) == newer.key);
  CHECK(key_after(without(older), without(newer)) == newer.key);

  SUBCASE("but not a fork") {
    CHECK(key_after(without(rotated(older, "t")), listing(newer)).empty());
    CHECK(key_after(without(newer), listing(rotated(older, "t"))).empty());
  }
  SUBCASE("nor one that an expelled host may have planted") {
    auto aware = listing(older);
    aware.add_expulsion({.id = {3}, .by = {1}, .mark = 77});
    CHECK(key_after(removing(aware, older, RemovalReason::absent), listing(newer)).empty());
  }
  SUBCASE("and a revoked key stays revoked") {
    auto revoked = without(older);
    revoked.revoke_return_key(shop.id);
    CHECK(key_after(revoked, listing(newer)).empty());
    CHECK(key_after(revoked, without(newer)).empty());
  }
}

TEST_CASE_FIXTURE(Rosters, "a return key admits only one successor") {
  auto history = before.membership_history();
  history.add({.id = {9}, .former = shop.id});
  REQUIRE(before.follow(history));
  CHECK_FALSE(may_return_after_merge(before));
  CHECK(removing(before, shop, RemovalReason::absent).return_key(shop.id).empty());
}

TEST_CASE_FIXTURE(Rosters, "a roster that has missed an expulsion contributes no return key") {
  before.add_expulsion({.id = {3}, .by = {1}, .mark = 77});
  CHECK_FALSE(may_return_after_merge(before));
  // The thief can repeat its expulsion there, but does not know the mark.
  after.add_expulsion({.id = {3}, .by = {1}, .mark = 78});
  CHECK(after.return_key(shop.id).empty());
  after = removing(after, {.id = {4}, .key = last_key}, RemovalReason::absent);
  CHECK(before.with(after).valid_return_keys().empty());
}

TEST_CASE_FIXTURE(Rosters, "a host that is removed after an expulsion may return") {
  auto aware = before;
  aware.add_expulsion({.id = {3}, .by = {1}, .mark = 77});
  after = removing(aware, shop, RemovalReason::absent);
  CHECK(may_return_after_merge(before));
}

TEST_CASE_FIXTURE(Rosters, "revoking a token revokes the return keys, and adding one does not") {
  TokenTable tokens;
  REQUIRE(tokens.add({7, last_key, last_key}));
  before.set_tokens(tokens);
  after.set_tokens(tokens);
  CHECK(may_return_after_merge(before));
  REQUIRE(tokens.revoke(7));
  before.set_tokens(tokens);
  CHECK_FALSE(may_return_after_merge(before));
  after.set_tokens(tokens);
  CHECK(after.return_key(shop.id).empty());
}

TEST_CASE_FIXTURE(Rosters, "a roster is stored as release 0.4 reads it, until it is upgraded") {
  const auto mixed = removing(not_upgraded(before), shop, RemovalReason::absent);
  CHECK(mixed.encode().front() == 7);
  CHECK(Roster::decode(mixed.encode()).value() == mixed);
  CHECK(mixed.return_key(shop.id).empty());

  const auto upgraded = mixed.with(before);
  CHECK(upgraded.is_upgraded());
  CHECK(upgraded.with(mixed).is_upgraded());
  CHECK(upgraded.encode().front() == 8);
  CHECK(upgraded.hash_of_keys() != mixed.hash_of_keys());
  const auto parts = parts_that_differ(mixed.parts(), upgraded.parts());
  CHECK(mixed.rebuild(upgraded.contents(parts), parts, upgraded.parts()).value() == upgraded);
}

TEST_CASE_FIXTURE(Rosters, "a joining node brings nothing that release 0.4 would drop") {
  auto history = after.membership_history();
  history.add(
      {.id = shop.id, .reason = {}, .received = {60}, .newest = {70}, .returns_after = {80}});
  REQUIRE(after.follow(history));
  CHECK(Roster::decode(after.encode()).value() == after);
  const auto mixed = not_upgraded(make_roster({{{1}, "office"}}));
  CHECK(mixed.with(Roster::of_forgotten(after, mixed)).encode().front() == 7);
  const auto upgraded = make_roster({{{1}, "office"}});
  const auto kept = Roster::of_forgotten(after, upgraded);
  CHECK(kept.membership_history().find(shop.id)->newest == core::Hlc{70});
  CHECK(kept.valid_return_keys().empty());
}

}
