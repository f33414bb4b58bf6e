#include "stability/history_merge.h"

#include <doctest/doctest.h>

#include <initializer_list>

namespace starling::stability::history_merge_test {
namespace {

using core::Hlc;
using core::NodeId;

constexpr NodeId ann{1};
constexpr NodeId bob{2};
constexpr NodeId cat{3};
constexpr NodeId dan{4};

// A position of a current node among first members.
Position standing(NodeId self, std::initializer_list<NodeId> members, Hlc horizon = {},
                  Hlc reach = {}) {
  Position made{self, {}, horizon, std::max(horizon, reach), true};
  for (const auto id : members) made.membership_history.add({.id = id});
  return made;
}

TEST_CASE("the records of a newcomer count from the reach of its peer on") {
  const auto member = standing(ann, {ann, bob}, {50}, {60});
  Position joiner{cat, member.membership_history, {}, {1}};
  joiner.membership_history.add({.id = cat, .since = {1}});
  for (const auto& met : {merge_histories(member, joiner), merge_histories(joiner, member)}) {
    REQUIRE(met.relation == Relation::one);
    CHECK(met.membership_history.find(cat)->since == Hlc{60});
    CHECK(met.membership_history.find(ann)->since == Hlc{});
    CHECK(met.horizon == Hlc{50});
  }
}

TEST_CASE("only a current node refuses a horizon that has moved without it") {
  auto old_disk = standing(ann, {ann}, {70});
  auto shop = standing(bob, {ann, bob}, {50});
  shop.membership_history.add({.id = bob, .since = {40}});
  auto expected = Relation::one;
  SUBCASE("all conditions hold") { expected = Relation::separate; }
  SUBCASE("it is behind") { shop.is_current = false; }
  SUBCASE("the horizon is not above its since") { old_disk.horizon = {40}; }
  SUBCASE("it is known there") { old_disk.membership_history = shop.membership_history; }
  CHECK(merge_histories(old_disk, shop).relation == expected);
  CHECK(merge_histories(shop, old_disk).relation == expected);
}

// Ann has removed bob as absent. Bob's host returns as cat, and has admitted dan in the meantime.
struct Return {
  Position office = standing(ann, {ann, bob}, {50}, {60});
  Position shop{cat, office.membership_history, {}, {1}};

  Return() {
    office.membership_history.add({.id = bob, .until = {10}, .newest = {15}});
    shop.membership_history.add({.id = cat, .since = {1}, .former = bob});
    shop.membership_history.add({.id = dan, .since = {10}});
  }

  MergedHistory merge() const {
    auto met = merge_histories(office, shop);
    REQUIRE(met.relation == Relation::one);
    CHECK(merge_histories(shop, office).membership_history == met.membership_history);
    CHECK(met.membership_history.contains(cat));
    return met;
  }
};

TEST_CASE_FIXTURE(Return, "a host that joined an absent one is absent too, with unseen writes") {
  const auto met = merge();
  CHECK(met.membership_history.removal_reason(dan) == RemovalReason::absent);
  CHECK(met.membership_history.is_unseen({{11}, dan}));
  CHECK_FALSE(met.membership_history.is_unseen({{10}, dan}));

  // Neither a repeated introduction nor a member that hears of it later changes that.
  const Position informed{ann, met.membership_history, met.horizon, {60}, true};
  for (const auto& late : {shop, office})
    CHECK(merge_histories(informed, late).membership_history == met.membership_history);
  auto till = standing(dan, {ann, bob}, {}, {10});
  till.membership_history.add({.id = dan, .since = {10}});
  CHECK(merge_histories(till, informed).relation == Relation::we_renew);
}

TEST_CASE_FIXTURE(Return, "other hosts in the roster of a returning one become members") {
  SUBCASE("no horizon can have passed it") {
    shop.membership_history.add({.id = dan, .since = {60}});
  }
  SUBCASE("it is returning itself") { shop.membership_history.add({.id = dan, .former = bob}); }
  SUBCASE("the members know it") { office.membership_history.add({.id = dan}); }
  SUBCASE("an operator has forgotten the former id") {
    office.membership_history.forget(bob, {10}, RemovalReason::forgotten);
  }
  CHECK(merge().membership_history.contains(dan));
}

TEST_CASE_FIXTURE(Return, "a host that has joined and left an absent site has unseen writes") {
  shop.membership_history.add(
      {.id = dan, .until = {5}, .reason = RemovalReason::left, .newest = {10}});
  CHECK(merge().membership_history.is_unseen({{11}, dan}));
}

TEST_CASE_FIXTURE(Return, "a returning host falls behind, even if it has become current") {
  shop.is_current = true;
  CHECK(merge().membership_history.find(cat)->since == Hlc{60});
}

TEST_CASE_FIXTURE(Return, "a host that has rejoined without its purge still falls behind") {
  shop.is_current = true;
  shop.membership_history.add(*office.membership_history.find(bob));
  CHECK(merge_histories(shop, office).relation == Relation::separate);
  office.membership_history.add({.id = bob, .returns_after = {40}});
  CHECK(merge().membership_history.find(cat)->since == Hlc{60});
}

TEST_CASE_FIXTURE(Return, "a host that has returned through an absent member falls behind") {
  constexpr NodeId eve{5}, fay{6};
  shop.is_current = true;
  shop.membership_history.add(*office.membership_history.find(bob));
  for (const auto id : {eve, fay}) shop.membership_history.add({.id = id});
  office.membership_history.add({.id = eve, .until = {20}, .newest = {25}});
  office.membership_history.add({.id = fay});
  const auto met = merge();
  CHECK(met.membership_history.find(cat)->since == Hlc{60});
  CHECK(met.membership_history.removal_reason(dan) == RemovalReason::absent);

  // The office may owe its majority to that.
  office.membership_history.forget(fay, {20}, RemovalReason::forgotten);
  CHECK(merge_histories(shop, office).relation == Relation::separate);
  // It may have voted for the shop's side before that removed it.
  shop.membership_history.forget(fay, {20}, RemovalReason::absent);
  CHECK(merge_histories(shop, office).relation == Relation::separate);
  shop.membership_history.forget(fay, {20}, RemovalReason::forgotten);
  CHECK(merge_histories(shop, office).relation == Relation::one);
}

// Dan was a member, too. It was removed both by the office and in the shop, which has its writes.
struct TwoRemovals : Return {
  TwoRemovals() {
    office.membership_history.add({.id = dan, .since = {10}, .until = {12}, .newest = {15}});
  }

  void remove_in_shop(RemovalReason reason) {
    shop.membership_history.add({.id = dan,
                                 .until = {11},
                                 .reason = reason,
                                 .received = {40},
                                 .newest = {40},
                                 .newest_at_removal = {40}});
  }
};

TEST_CASE_FIXTURE(TwoRemovals, "a removal at an absent site leaves the host's writes unseen") {
  SUBCASE("it has left") { remove_in_shop(RemovalReason::left); }
  SUBCASE("it was forgotten") { remove_in_shop(RemovalReason::forgotten); }
  const auto met = merge();
  CHECK(*met.membership_history.find(dan) ==
        MembershipInterval{.id = dan, .since = {10}, .until = {11}, .newest = {15}});

  // The shop gets the answer of an office that has merged already.
  office.membership_history = met.membership_history;
  CHECK(merge().membership_history == met.membership_history);
}

TEST_CASE_FIXTURE(TwoRemovals, "an expulsion counts even if an absent site has made it") {
  remove_in_shop(RemovalReason::expelled);
  CHECK(merge().membership_history.find(dan)->is_expelled());
}

TEST_CASE_FIXTURE(TwoRemovals, "a host that has returned can forget absent ids, even its own") {
  office.membership_history = shop.membership_history = merge().membership_history;
  for (const auto id : {bob, dan}) shop.membership_history.forget(id, {10});
  CHECK(merge().membership_history == shop.membership_history);
}

TEST_CASE_FIXTURE(TwoRemovals, "a member keeps its removals when it meets an outdated host") {
  remove_in_shop(RemovalReason::forgotten);
  shop.membership_history.forget(bob, {10});
  CHECK(merge().membership_history.is_unseen({{30}, dan}));

  // Now it has long been admitted, and the office has missed that. Dan's write may be deleted.
  shop.membership_history.add({.id = cat, .since = {70}});
  shop.horizon = shop.reach = Hlc{80};
  const auto met = merge();
  CHECK(met.membership_history.removal_reason(dan) == RemovalReason::forgotten);
  CHECK_FALSE(met.membership_history.is_unseen({{30}, dan}));
}

TEST_CASE("in one history, a member unknown to the other side counts from that side's reach on") {
  auto left = standing(ann, {ann, bob}, {50});
  auto right = standing(bob, {ann, bob}, {80});
  left.membership_history.add({.id = cat, .since = {50}});
  right.membership_history.add({.id = dan, .since = {60}});
  const auto met = merge_histories(left, right);
  CHECK(met.horizon == Hlc{80});
  CHECK(met.membership_history.find(cat)->since == Hlc{80});
  CHECK(met.membership_history.find(dan)->since == Hlc{60});
  CHECK(merge_histories(right, left).membership_history == met.membership_history);
}

TEST_CASE("two clusters with separate pasts stay separate") {
  const auto left = standing(ann, {ann, bob}, {50});
  const auto right = standing(cat, {cat, dan}, {60});
  CHECK(merge_histories(left, right).relation == Relation::separate);
  CHECK(merge_histories(right, left).relation == Relation::separate);
}

TEST_CASE("a forgotten node renews its id, whichever side notices") {
  auto left = standing(ann, {ann, bob}, {50});
  const auto right = standing(bob, {ann, bob}, {50});
  left.membership_history.forget(bob, {50});
  CHECK(merge_histories(left, right).relation == Relation::they_renew);
  CHECK(merge_histories(right, left).relation == Relation::we_renew);
}

}
}
