#include "stability/stability.h"

#include <doctest/doctest.h>

#include "core/guards.h"
#include "core/limits.h"
#include "core/prng.h"
#include "stability/settling.h"

namespace starling::stability::stability_test {
namespace {

using core::Cut;
using core::end_of;
using core::Hlc;
using core::NodeId;

constexpr NodeId us{1};
constexpr NodeId ann{2};
constexpr NodeId bob{3};
MembershipHistory membership_history_of(std::initializer_list<NodeId> members) {
  MembershipHistory membership_history;
  for (const auto id : members) membership_history.add({.id = id});
  return membership_history;
}

const std::uint64_t roster = membership_history_of({us, ann, bob}).hash();

Stability of_three(Hlc horizon = {}, Hlc completeness = {}) {
  Stability stability{us, horizon, completeness};
  stability.set_membership_history(membership_history_of({us, ann, bob}));
  return stability;
}

void hear_all(Stability& stability, Cut cut) {
  stability.on_own_cut(cut);
  stability.on_equal(ann, cut, {});
  stability.on_equal(bob, cut, {});
  stability.on_acknowledged(ann, roster, cut);
  stability.on_acknowledged(bob, roster, cut);
}

TEST_CASE("one member lets a node catch up, but only all make it current") {
  auto stability = of_three(end_of({90}));
  stability.on_own_cut({100});
  stability.on_equal(ann, {89}, {});
  CHECK_FALSE(stability.has_caught_up());
  stability.on_equal(ann, {95}, {});
  CHECK(stability.has_caught_up());
  CHECK_FALSE(stability.is_current());
  stability.start_from_nothing();
  CHECK_FALSE(stability.has_caught_up());
}

TEST_CASE("the acknowledgement is the least frontier") {
  auto stability = of_three();
  stability.on_own_cut({100});
  CHECK(stability.acknowledgement() == Cut{0});
  stability.on_equal(ann, {95}, {});
  CHECK(stability.acknowledgement() == Cut{0});
  stability.on_equal(bob, {90}, {});
  CHECK(stability.acknowledgement() == Cut{90});
  CHECK(stability.completeness() == end_of({90}));
}

TEST_CASE("the largest acknowledgement outlives changes of the roster; alone, none is given") {
  auto stability = of_three();
  hear_all(stability, {100});
  CHECK(stability.acknowledged() == end_of({100}));
  stability.start_from_nothing();
  stability.set_membership_history(membership_history_of({us}));
  stability.on_own_cut({200});
  CHECK(stability.acknowledgement() == Cut{200});
  CHECK(stability.acknowledged() == end_of({100}));
}

TEST_CASE("what members held before another one joined tells nothing about that one") {
  Stability stability{us, {}, {}};
  auto members = membership_history_of({us, ann});
  const auto agree_on = [&](Cut cut) {
    stability.on_own_cut(cut);
    for (const auto member : members.members()) {
      if (member == us) continue;
      stability.on_equal(member, cut, {});
      stability.on_acknowledged(member, members.hash(), cut);
    }
  };
  stability.set_membership_history(members);
  agree_on({100});
  CHECK(stability.held_by_all(us, ann) == end_of({100}));
  CHECK(stability.held_by_all(ann, bob) == Hlc{});

  members.add({.id = bob, .since = end_of({90})});
  stability.set_membership_history(members);
  CHECK(stability.held_by_all(us, ann) == end_of({100}));
  CHECK(stability.held_by_all(ann, bob) == Hlc{});
  agree_on({110});
  CHECK(stability.held_by_all(ann, bob) == end_of({110}));
  stability.set_horizon(end_of({90}));  // Where it was when bob joined.
  CHECK(stability.held_by_all(ann, bob) == end_of({110}));
}

TEST_CASE("a frontier sent by a peer counts up to the cut of the equal roots") {
  auto stability = of_three();
  stability.on_own_cut({100});
  const Cut told[] = {{99}, {100}, {97}};
  SUBCASE("cuts below it count") {
    stability.on_equal(ann, {100}, told);
    CHECK(stability.acknowledgement() == Cut{97});
  }
  SUBCASE("cuts above it are limited to it") {
    stability.on_equal(ann, {80}, told);
    CHECK(stability.acknowledgement() == Cut{80});
  }
  SUBCASE("a frontier of another length is ignored") {
    stability.on_equal(ann, {100}, std::span{told}.first(2));
    CHECK(stability.acknowledgement() == Cut{0});
  }
}

TEST_CASE("the horizon follows the acknowledgements of all members for this roster, in steps") {
  auto stability = of_three();
  hear_all(stability, {95});
  constexpr auto step = core::limits::horizon_step_seconds;
  CHECK(stability.next_horizon() == end_of({95 / step * step}));
  CHECK(stability.horizon() == Hlc{});

  stability.set_horizon(stability.next_horizon());
  CHECK(stability.is_current());
  stability.set_horizon({});
  CHECK(stability.horizon() == end_of({90}));
}

TEST_CASE("an acknowledgement for another roster is ignored") {
  auto stability = of_three();
  stability.on_own_cut({95});
  stability.on_equal(ann, {95}, {});
  stability.on_equal(bob, {95}, {});
  stability.on_acknowledged(ann, roster, {95});
  stability.on_acknowledged(bob, roster + 1, {95});
  CHECK(stability.next_horizon() == Hlc{});
}

TEST_CASE("a new first member resets acknowledgements, but not completeness") {
  auto stability = of_three();
  hear_all(stability, {95});
  stability.set_membership_history(membership_history_of({us, ann, bob, NodeId{4}}));
  CHECK(stability.acknowledgement() == Cut{0});
  CHECK(stability.next_horizon() == Hlc{});
  CHECK(stability.acknowledgements() == std::vector<Cut>{{0}, {0}, {0}, {0}});
  CHECK(stability.completeness() == end_of({95}));
}

// All three have acknowledged cut 95. Then a fourth member joins.
struct Joined {
  static constexpr NodeId newcomer{4};

  Joined() {
    hear_all(stability, {95});
    change({.id = newcomer, .since = end_of({70})});
  }
  void change(const MembershipInterval& interval) {
    members.add(interval);
    stability.set_membership_history(members);
  }

  MembershipHistory members = membership_history_of({us, ann, bob});
  Stability stability = of_three();
  std::uint64_t collection = stability.collection();
};

TEST_CASE_FIXTURE(Joined,
                  "a join keeps frontiers, and acknowledgements up to the newcomer's since") {
  CHECK(stability.frontier() == std::vector<Cut>{{95}, {95}, {95}, {0}});
  CHECK(stability.acknowledgements() == std::vector<Cut>{{0}, {70}, {70}, {0}});
  CHECK(stability.collection() == collection);
  CHECK(stability.next_horizon() == Hlc{});

  stability.on_equal(newcomer, {95}, {});
  stability.on_acknowledged(newcomer, members.hash(), {95});
  CHECK(stability.next_horizon() == end_of({60}));
}

TEST_CASE_FIXTURE(Joined, "if the newcomer's since is raised, the earlier one is the limit") {
  stability.on_equal(ann, {95}, {});
  stability.on_equal(newcomer, {95}, {});
  change({.id = newcomer, .since = end_of({80})});
  CHECK(stability.frontier() == std::vector<Cut>{{95}, {70}, {70}, {0}});
  CHECK(stability.collection() == collection);
}

TEST_CASE_FIXTURE(Joined, "a removal keeps acknowledgements, and frontiers up to the removed one") {
  stability.on_equal(newcomer, {65}, {});
  change({.id = newcomer, .until = end_of({30})});
  CHECK(stability.frontier() == std::vector<Cut>{{95}, {65}, {65}});
  CHECK(stability.next_horizon() == end_of({60}));

  change({.id = {5}, .since = end_of({70}), .until = end_of({30})});  // It was unknown here.
  CHECK(stability.frontier() == std::vector<Cut>{{95}, {0}, {0}});
  CHECK(stability.acknowledgements() == std::vector<Cut>{{0}, {70}, {70}});
  CHECK(stability.collection() == collection);
}

TEST_CASE_FIXTURE(Joined, "only a record that the joiner brings delays the purge") {
  stability.forget_above(end_of({70}));
  CHECK(stability.spread_up_to() == end_of({70}));
  const core::Stamp brought{end_of({50}), newcomer};
  CHECK(stability.may_arrive_late(brought));
  CHECK_FALSE(stability.may_arrive_late({brought.hlc, ann}));
  stability.on_stored(brought);
  for (const auto member : {newcomer, ann, bob}) {
    CHECK(stability.spread_up_to() == end_of({49}));
    stability.on_equal(member, {95}, {});
  }
  stability.on_own_cut({96});
  for (const auto member : {newcomer, ann, bob}) {
    stability.on_equal(member, {96}, {});
    stability.on_acknowledged(member, members.hash(), {95});
    CHECK(stability.spread_up_to() == end_of({49}));
    stability.on_acknowledged(member, members.hash(), {96});
  }
  CHECK(stability.spread_up_to() == end_of({96}));
  stability.set_horizon(end_of({90}));
  CHECK_FALSE(stability.may_arrive_late(brought));
}

TEST_CASE_FIXTURE(Joined, "a placeholder delays the purge until the joiner has caught up") {
  stability.forget_above(end_of({70}));
  CHECK(stability.on_placeholder());
  CHECK_FALSE(stability.on_placeholder());
  for (const auto member : {newcomer, ann, bob}) stability.on_equal(member, {95}, {});
  stability.on_own_cut({96});
  for (const auto member : {ann, bob, newcomer}) {
    CHECK(stability.spread_up_to() == end_of({0}));
    stability.on_equal(member, {96}, {});
    stability.on_acknowledged(member, members.hash(), {96});
  }
  CHECK(stability.spread_up_to() == end_of({96}));
  CHECK_FALSE(stability.on_placeholder());
}

TEST_CASE_FIXTURE(Joined, "an expulsion or a loss begins the collection anew") {
  SUBCASE("a member is expelled") {
    change({.id = newcomer, .until = end_of({90}), .reason = RemovalReason::expelled});
  }
  SUBCASE("a member has lost data") { change({.id = bob, .lost = end_of({90})}); }
  CHECK(stability.frontier_of(ann) == Cut{0});
  CHECK(stability.acknowledgements()[1] == Cut{0});
  CHECK(stability.collection() != collection);
}

TEST_CASE_FIXTURE(Joined, "a record from before its writer joined lowers the frontiers") {
  const auto revision = stability.revision();
  stability.on_stored({end_of({50}), ann});
  stability.on_stored({Hlc{end_of({70}).value + 1}, newcomer});
  CHECK(stability.frontier_of(bob) == Cut{95});
  CHECK(stability.revision() == revision);

  stability.on_stored({end_of({70}), newcomer});
  CHECK(stability.frontier() == std::vector<Cut>{{95}, {69}, {69}, {0}});
  CHECK(stability.revision() != revision);
}

TEST_CASE("the least cuts are exact in whatever order members report") {
  MembershipHistory members;
  for (std::uint64_t id = 1; id <= 6; ++id) members.add({.id = {id}});
  Stability stability{us, {}, {}, 1};
  stability.set_membership_history(members);
  stability.on_own_cut({1000});
  core::Prng random{1};
  for (std::uint64_t now = 4; now < 1000; ++now) {
    const auto cut = [&] { return Cut{now / 4 + random.below(3)}; };
    stability.on_equal({2 + random.below(5)}, cut(), {});
    stability.on_acknowledged({2 + random.below(5)}, members.hash(), cut());
    REQUIRE(stability.acknowledgement() == std::ranges::min(stability.frontier()));
    REQUIRE(stability.next_horizon() == end_of(std::ranges::min(stability.acknowledgements())));
  }
}

TEST_CASE("what is pending settles across a join, but not across a new collection") {
  Settling settling;
  CHECK(settling.on_reached(end_of({30}), end_of({33}), 1) == Hlc{});
  CHECK(settling.on_reached({}, end_of({40}), 1) == Hlc{});  // The newcomer starts from zero.
  SUBCASE("the same collection") {
    CHECK(settling.on_reached(end_of({60}), end_of({63}), 1) == end_of({30}));
    CHECK(settling.on_reached({}, end_of({70}), 1) == Hlc{});
  }
  SUBCASE("another one") { CHECK(settling.on_reached(end_of({60}), end_of({63}), 2) == Hlc{}); }
}

TEST_CASE("a node is current again when it holds everything, or when an operator declares it") {
  auto stability = of_three(end_of({60}), end_of({30}));
  CHECK(!stability.is_current());
  SUBCASE("holds") { hear_all(stability, {61}); }
  SUBCASE("declared") { stability.declare_complete(stability.must_be_complete_to()); }
  CHECK(stability.is_current());
  stability.start_from_nothing();
  CHECK(!stability.is_current());
}

TEST_CASE("a joiner is behind until it is complete up to the moment it joined") {
  auto stability = of_three();
  hear_all(stability, {95});
  auto membership_history = membership_history_of({ann, bob});
  membership_history.add({.id = us, .since = end_of({100})});
  stability.set_membership_history(membership_history);
  CHECK(stability.completeness() == Hlc{});
  CHECK(!stability.is_current());
  hear_all(stability, {99});
  CHECK(!stability.is_current());
  hear_all(stability, {100});
  CHECK(stability.is_current());
}

TEST_CASE("a node that lost data is behind until it is complete up to the loss again") {
  auto stability = of_three();
  hear_all(stability, {95});
  stability.start_from_nothing();
  auto membership_history = stability.membership_history();
  membership_history.add({.id = us, .lost = end_of({97})});
  stability.set_membership_history(membership_history);
  CHECK(!stability.is_current());
  hear_all(stability, {97});
  CHECK(stability.is_current());
}

TEST_CASE("in a cluster of one, durable data is held by all") {
  Stability stability{us, {}, {}};
  stability.set_membership_history(membership_history_of({us}));
  stability.on_own_cut({100});
  CHECK(stability.acknowledgement() == Cut{100});
  CHECK(stability.next_horizon() == end_of({90}));
}

TEST_CASE("no horizon above our reach is possible without our acknowledgement") {
  auto stability = of_three(end_of({60}), end_of({90}));
  CHECK(stability.reach({}) == end_of({60}));
  CHECK(stability.reach(end_of({90})) == end_of({90}));
  CHECK(stability.known_to_all() == end_of({60}));
  CHECK(of_three(end_of({60}), end_of({30})).known_to_all() == end_of({30}));
}

TEST_CASE("an acknowledgement that was never sent can be taken back, and is not relayed") {
  auto stability = of_three();
  hear_all(stability, {95});
  CHECK(stability.acknowledgements({60}) == std::vector<Cut>{{60}, {95}, {95}});
  stability.forget_above(end_of({60}));
  CHECK(stability.completeness() == end_of({60}));
  stability.forget_above(end_of({70}));
  CHECK(stability.completeness() == end_of({60}));
}

TEST_CASE("a node that waits for others acknowledges nothing") {
  auto stability = of_three();
  stability.wait_for_others(true);
  hear_all(stability, {95});
  CHECK(stability.acknowledgement() == Cut{0});
  stability.wait_for_others(false);
  CHECK(stability.acknowledgement() == Cut{95});
}

}
}
