#include "membership/rejoin_rules.h"

#include <doctest/doctest.h>

namespace starling::membership::rejoin_rules_test {
namespace {

using enum stability::RemovalReason;

constexpr Holdings nothing_new{.is_empty = true};
constexpr Holdings own_changes{};

const Contact office{.id = {1}, .key = core::Bytes(32, 'o')};
const Contact shop{.id = {2}, .inviter = office.id};
const Contact till{.id = {3}, .inviter = shop.id};  // The office has never heard of it.

Roster plus(Roster roster, const Contact& member) {
  auto history = roster.membership_history();
  history.add({.id = member.id});
  REQUIRE(roster.follow(history, Roster{member}));
  return roster;
}

Roster minus(Roster roster, const Contact& member, stability::RemovalReason reason) {
  auto history = roster.membership_history();
  history.forget(member.id, {}, reason);
  REQUIRE(roster.follow(history));
  return roster;
}

}

TEST_CASE("a node rejoins by the reason of its removal, or of its inviter's if it is unknown") {
  const auto both = plus(Roster{office}, shop);
  const auto ours = plus(both, till);
  for (const auto self : {shop.id, till.id}) {
    CHECK_FALSE(may_rejoin({self, nothing_new, ours, both, office.key}));
    for (const auto reason : {absent, left, forgotten, expelled}) {
      const auto theirs = minus(both, shop, reason);
      CHECK(may_rejoin({self, own_changes, ours, theirs, office.key}).has_value() ==
            (reason == absent));
      CHECK(may_rejoin({self, nothing_new, ours, theirs, office.key}).has_value() ==
            (reason != expelled));
    }
  }
}

TEST_CASE("after forget, a handover counts only if its receiver was not forgotten, too") {
  const auto both = plus(Roster{office}, shop);
  const auto ours = plus(both, till);
  const auto returns = [&](const Contact& receiver, const Roster& others) {
    const auto theirs = minus(others, shop, forgotten);
    return may_rejoin({shop.id, {.handed_over_to = receiver.id}, ours, theirs, office.key})
        .has_value();
  };
  CHECK(returns(till, ours));
  CHECK_FALSE(returns(till, both));
  for (const auto reason : {absent, left, forgotten, expelled}) {
    CHECK(returns(office, minus(ours, till, reason)));
    CHECK(returns(till, minus(ours, till, reason)) == (reason == absent || reason == left));
  }
}

TEST_CASE("a member does not link to a copy of a host that its operator has removed") {
  const Contact copy{.id = {4}, .key = core::Bytes(32, 'c'), .inviter = shop.id};
  const auto both = plus(Roster{office}, shop);
  for (const auto& theirs : {plus(both, copy), minus(plus(both, copy), shop, forgotten)}) {
    CHECK(may_link_to_inviter({office.id, own_changes, both, theirs, copy.key}));
    for (const auto reason : {absent, left, forgotten, expelled}) {
      const auto ours = minus(both, shop, reason);
      CHECK(may_link_to_inviter({office.id, own_changes, ours, theirs, copy.key}).has_value() ==
            (reason == absent));
    }
  }
}

TEST_CASE("a copy without a voucher shares the removal of its former id") {
  const Contact copy{.id = {4}, .key = core::Bytes(32, 'c')};
  const auto both = plus(Roster{office}, shop);
  auto theirs = plus(both, copy);
  auto history = theirs.membership_history();
  history.add({.id = copy.id, .former = shop.id});
  REQUIRE(theirs.follow(history));
  const auto ours = minus(both, shop, forgotten);
  CHECK_FALSE(may_link_to_inviter({office.id, own_changes, ours, theirs, copy.key}));
}

TEST_CASE("a node that may have joined an impostor cannot rejoin by naming a removed inviter") {
  const auto both = plus(Roster{office}, shop);
  const auto ours = plus(both, till);
  auto theirs = minus(both, shop, absent);
  Rejoin rejoin{till.id, own_changes, ours, theirs, office.key};
  REQUIRE(may_rejoin(rejoin));
  SUBCASE("its inviter did not prove the token") { rejoin.is_confirmed = false; }
  SUBCASE("it has missed an expulsion") { theirs.add_expulsion({{9}, office.id, 77}); }
  CHECK_FALSE(may_rejoin(rejoin));
  rejoin.self = shop.id;  // The cluster itself knows this id.
  CHECK(may_rejoin(rejoin));
}

TEST_CASE("an inviter must show the mark of every expulsion that the returning node knows") {
  const auto both = plus(Roster{office}, shop);
  auto ours = both;
  ours.add_expulsion({{9}, shop.id, 77});
  for (const std::uint64_t mark : {77U, 78U}) {
    auto theirs = both;
    theirs.add_expulsion({{9}, shop.id, mark});
    CHECK(may_link_to_inviter({shop.id, own_changes, ours, theirs, office.key}).has_value() ==
          (mark == 77));
    theirs = minus(theirs, shop, absent);
    CHECK(may_rejoin({shop.id, own_changes, ours, theirs, office.key}).has_value() == (mark == 77));
  }
}

TEST_CASE("a node does not rejoin through a host that its operator has removed") {
  const auto both = plus(Roster{office}, shop);
  const auto theirs = minus(both, shop, absent);
  CHECK(may_rejoin({shop.id, own_changes, minus(both, office, absent), theirs, office.key}));
  CHECK_FALSE(
      may_rejoin({shop.id, own_changes, minus(both, office, forgotten), theirs, office.key}));
  CHECK_FALSE(may_rejoin({shop.id, own_changes, both, theirs, "a key outside its own roster"}));
}

}
