#include "stability/former_position.h"

#include <doctest/doctest.h>

#include "stability/history_merge.h"
#include "stability/stability.h"

namespace starling::stability::former_position_test {
namespace {

MembershipHistory history_of(std::initializer_list<MembershipInterval> intervals) {
  MembershipHistory history;
  for (const auto& interval : intervals) history.add(interval);
  history.begin();
  return history;
}

MembershipInterval member(std::uint64_t id) { return {.id = {id}}; }
MembershipInterval forgotten(std::uint64_t id, std::uint64_t until) {
  return {.id = {id}, .until = {until}};
}

// Node 1, which has purged up to 100.
FormerPosition position_in(std::initializer_list<MembershipInterval> intervals) {
  return {{1}, history_of(intervals), {120}, {100}, {130}, {{core::NodeId{2}, core::Hlc{50}}}};
}

TEST_CASE("a host that was forgotten and has forgotten nobody needs no consent") {
  const auto former = position_in({member(1), member(2)});
  const auto there = history_of({forgotten(1, 70), member(2)});
  CHECK_FALSE(former.diverges_from(there));
  CHECK_FALSE(former.needs_consent(there, true));
  CHECK_FALSE(
      former.needs_consent(history_of({forgotten(1, 70), forgotten(2, 70), member(3)}), true));
}

TEST_CASE("a host needs consent if it has purged without the members that it joins") {
  auto former = position_in({member(1), member(2)});
  MembershipHistory there;
  bool is_return = true;
  SUBCASE("it has forgotten one of them") {
    former.history.add(forgotten(3, 40));
    there = history_of({member(1), member(2), member(3)});
  }
  SUBCASE("they know only its copy") { there = history_of({member(1), member(3)}); }
  SUBCASE("they know only a copy of its inviter") { there = history_of({member(2), member(3)}); }
  SUBCASE("they have begun from a backup") {
    there = history_of({forgotten(1, 40), forgotten(2, 40), member(3)});
    is_return = false;
  }
  CHECK(former.diverges_from(there));
  CHECK(former.needs_consent(there, is_return));
  former.purged = {};
  CHECK_FALSE(former.needs_consent(there, is_return));
}

TEST_CASE(
    "a host that was always alone needs consent only to join its copy, or its backup's cluster") {
  const auto former = position_in({member(1)});
  CHECK_FALSE(former.needs_consent(history_of({member(3), member(4)}), false));
  CHECK(former.needs_consent(history_of({member(2), member(3)}), false));
  CHECK(former.needs_consent(history_of({member(1), member(3)}), true));
}

TEST_CASE("a position outlives a restart, and a second new id before it has caught up") {
  const auto former = position_in({member(1), forgotten(2, 0)});
  FormerPosition next{.self = {9}, .left_at = former.left_at};
  next.inherit(FormerPosition::decode(former.encode()));
  CHECK(next == former);
  CHECK(next.may_have_deleted({{50}, {2}}));
  CHECK_FALSE(next.may_have_deleted({{51}, {2}}));
  CHECK(FormerPosition::decode(former.encode().substr(0, 60)) == FormerPosition{});
}

TEST_CASE("groups of two copies that have both purged do not unite by themselves") {
  const Position home{{1}, history_of({member(1), member(2)}), {100}, {120}};
  const Position away{{3}, history_of({member(1), member(3)}), {100}, {120}};
  CHECK(merge_histories(home, away).relation == Relation::separate);
  CHECK(merge_histories(away, home).relation == Relation::separate);
}

TEST_CASE("a horizon says nothing of what a forgotten or unknown writer held") {
  Stability stability{{1}, {100}, {100}};
  stability.set_membership_history(history_of({member(1), forgotten(2, 40)}));
  CHECK(stability.held_by_all({2}, {1}) == core::Hlc{40});
  CHECK(stability.held_by_all({3}, {1}) == core::Hlc{});
}

}
}
