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

// A position of first members; with a history id if a horizon is given.
Position standing(NodeId self, std::initializer_list<NodeId> members, Hlc horizon = {},
                  Hlc reach = {}) {
  Position made{self, {}, horizon, std::max(horizon, reach)};
  for (const auto id : members) made.membership_history.add({.id = id});
  if (horizon != Hlc{}) made.membership_history.begin();
  return made;
}

Position after(const Position& before, const MergedHistory& met) {
  return {before.self, met.membership_history, met.horizon, std::max(before.reach, met.horizon)};
}

TEST_CASE("two nodes without a past unite as first members") {
  const auto met = merge_histories(standing(ann, {ann, bob}), standing(cat, {cat}));
  CHECK(met.relation == Relation::one);
  CHECK(met.membership_history == standing(ann, {ann, bob, cat}).membership_history);
  CHECK(met.horizon == Hlc{});
}

TEST_CASE("a horizon that a node moved while it was alone is taken back") {
  const auto met = merge_histories(standing(ann, {ann}, {50}), standing(cat, {cat, dan}));
  CHECK(met.membership_history == standing(ann, {ann, cat, dan}).membership_history);
  CHECK(met.horizon == Hlc{});
}

TEST_CASE("a host admits a newcomer, whose records count from the host's reach on") {
  const auto host = standing(ann, {ann, bob}, {50}, {60});
  const auto joiner = standing(cat, {cat, dan});
  CHECK(merge_histories(joiner, host).relation == Relation::awaits_host);
  const auto taken_in = merge_histories(host, joiner);
  CHECK(taken_in.relation == Relation::one);
  CHECK(taken_in.membership_history.find(cat)->since == Hlc{60});
  CHECK(taken_in.membership_history.find(dan)->since ==
        Hlc{60});  // Came with `cat` and has not heard of the host yet.
  CHECK(taken_in.membership_history.find(ann)->since == Hlc{});
  const auto there = merge_histories(joiner, after(host, taken_in));
  CHECK(there.relation == Relation::one);
  CHECK(there.membership_history == taken_in.membership_history);
  CHECK(there.horizon == Hlc{50});
}

TEST_CASE("a node that was admitted without knowing it is a joiner, whatever it did meanwhile") {
  auto host = standing(ann, {ann, bob}, {50});
  host.membership_history.add({.id = cat, .since = {50}});
  host.membership_history.add({.id = dan, .since = {50}});
  const auto joiner = standing(cat, {cat, dan}, {70});
  const auto met = merge_histories(joiner, host);
  CHECK(met.relation == Relation::one);
  CHECK(met.membership_history == host.membership_history);
  CHECK(met.horizon == Hlc{50});
  CHECK(merge_histories(host, joiner).membership_history == host.membership_history);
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

TEST_CASE("first members that chose different ids before they met share one history") {
  auto left = standing(bob, {bob, cat, dan}, {50});
  left.horizon = {};  // It cannot have moved without `dan`.
  const auto right = standing(dan, {ann, bob, dan}, {60});
  const auto met = merge_histories(left, right);
  CHECK(met.relation == Relation::one);
  CHECK(met.membership_history.history_id() == ann);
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
