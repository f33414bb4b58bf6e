#include "membership/rings.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <set>

#include "membership/roster.h"

namespace starling::membership::rings_test {
namespace {

using Fit = Rings::Fit;
using Ids = std::set<core::NodeId>;

std::vector<core::NodeId> ids_up_to(std::uint64_t last) {
  std::vector<core::NodeId> ids;
  for (std::uint64_t id = 1; id <= last; ++id) ids.push_back({id});
  return ids;
}

// Whom each of the members that are not gone chooses.
std::map<core::NodeId, Ids> choices_of(std::uint64_t members, const Ids& gone) {
  const auto ids = ids_up_to(members);
  std::map<core::NodeId, Ids> all;
  for (const auto self : ids) {
    if (gone.contains(self)) continue;
    const auto fit = [&](core::NodeId id, bool) {
      return gone.contains(id) ? Fit::is_gone : Fit::fits;
    };
    for (const auto& choice : Rings{self, ids, 3}.choose(fit)) all[self].insert(choice.id);
  }
  return all;
}

TEST_CASE("members that know the same deaths choose each other, six at most") {
  for (const auto& gone : {Ids{}, Ids{{3}, {50}, {51}, {99}}}) {
    const auto all = choices_of(100, gone);
    for (const auto& [self, chosen] : all) {
      CHECK(chosen.size() >= 4);
      CHECK(chosen.size() <= 6);
      CHECK(std::ranges::all_of(
          chosen, [&](auto other) { return other != self && all.at(other).contains(self); }));
    }
  }
}

TEST_CASE("a death or a join changes the choices of its neighbours alone") {
  const auto before = choices_of(100, {});
  for (const auto& after : {choices_of(100, {{100}}), choices_of(99, {})}) {
    for (const auto& [self, chosen] : after) {
      CHECK((chosen != before.at(self)) == before.at(self).contains({100}));
    }
  }
}

TEST_CASE("a choice tells whether the member before it is gone, and a ring may stay empty") {
  const Rings rings{{1}, ids_up_to(20), 2};
  const auto first = rings.choose([](core::NodeId, bool) { return Fit::fits; }).front();
  CHECK_FALSE(first.follows_gone);
  for (const auto fit : {Fit::is_gone, Fit::is_unfit}) {
    const auto chosen = rings.choose([&](core::NodeId id, bool is_last_ring) {
      return is_last_ring ? Fit::is_unfit : id == first.id ? fit : Fit::fits;
    });
    REQUIRE(chosen.size() == 2);
    CHECK(chosen.front().id != first.id);
    CHECK(chosen.front().follows_gone == (fit == Fit::is_gone));
  }
}

// ---- rosters in parts --------------------------------------------------------------------------

Roster roster_up_to(std::uint64_t last) {
  RosterContents contents;
  for (const auto id : ids_up_to(last))
    contents.entries.push_back({.interval = {id}, .key = core::Bytes(32, 'k')});
  return Roster::from(contents).value();
}

TEST_CASE("a roster is rebuilt from the parts that differ, and from nothing less") {
  const auto ours = roster_up_to(300);
  auto theirs = roster_up_to(301);
  auto history = theirs.membership_history();
  history.forget({7}, {5});
  REQUIRE(theirs.follow(history));
  theirs.set_keys({.id = {9}, .key = core::Bytes(32, 'n')});

  const auto parts = parts_that_differ(ours.parts(), theirs.parts());
  CHECK(parts == (PartSet{1} << part_of({301}) | 1 << 7 | 1 << 9));
  CHECK(theirs.contents(parts).entries.size() == 14);
  CHECK(ours.rebuild(theirs.contents(parts), parts, theirs.parts()).value() == theirs);

  const auto fewer = parts & ~PartSet{1 << 7};
  CHECK_FALSE(ours.rebuild(theirs.contents(fewer), fewer, theirs.parts()));
  CHECK_FALSE(ours.rebuild(theirs.contents(), parts, theirs.parts()));  // Some entries twice.
}

}
}
