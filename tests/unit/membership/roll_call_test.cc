// The safety of the rule is tested in tests/model/forget_after_test.cc.

#include "membership/roll_call.h"

#include <doctest/doctest.h>

#include <chrono>

#include "membership/absences.h"
#include "support/rosters.h"

namespace starling::membership::roll_call_test {
namespace {

using namespace std::chrono_literals;
using enum Presence;

constexpr VoterStanding voter{1, VoterStanding::Tenure::established};
constexpr VoterStanding stopped = voter.in(VoterStanding::Phase::handed_over);

TEST_CASE("no member expires for which the list of forgotten ids has no room") {
  std::vector<RollEntry> roll{
      {{1}, voter, present}, {{2}, stopped, overdue}, {{3}, stopped, overdue}};
  for (const std::size_t capacity : {0U, 1U, 2U})
    CHECK(changes_after(roll, {1}, capacity).standings.size() == capacity);
  roll[2].standing.tenure = VoterStanding::Tenure::expired;
  CHECK(changes_after(roll, {1}, 1).removals.size() == 1);
  CHECK(changes_after(roll, {1}, 1).standings.empty());
  CHECK(changes_after(roll, {1}, 0).is_empty());
}

TEST_CASE("a member that has handed over does not remove its receiver") {
  const std::vector<RollEntry> roll{{{1}, stopped, present},
                                    {{2}, {1, VoterStanding::Tenure::expired}, present}};
  CHECK(changes_after(roll, {1}, 1).is_empty());
}

TEST_CASE("a member that shuts down keeps a vote that the others cannot spare") {
  std::vector<RollEntry> roll{{{1}, voter, present}, {{2}, {}, present}};
  CHECK(can_spare_vote(roll, {1}));
  roll.push_back({{3}, voter, away});
  CHECK_FALSE(can_spare_vote(roll, {1}));
  roll[1].standing = voter;
  CHECK(can_spare_vote(roll, {1}));
  roll.push_back({{4}, voter, away});
  CHECK_FALSE(can_spare_vote(roll, {1}));
}

TEST_CASE("a standing is stored and merged with the roster, and leaves roots comparable") {
  const auto before = starling::testing::make_roster({{{1}, "a", ""}, {{2}, "b", ""}});
  auto after = before;
  CHECK(after.raise_standing({2}, stopped));
  CHECK_FALSE(after.raise_standing({2}, voter));
  CHECK(after.set_contact({{2}, "renamed"}));
  CHECK(after.hash() == before.hash());
  CHECK(after.hash_of_keys() != before.hash_of_keys());
  CHECK(Roster::decode(after.encode()).value() == after);
  CHECK(before.with(after).find({2})->standing == stopped);
  CHECK(after.with(before).find({2})->standing == stopped);
}

TEST_CASE("the strictest reason of a removal counts, in either order") {
  using enum stability::RemovalReason;
  stability::MembershipHistory one, other;
  one.forget({1}, {5}, absent);
  other.forget({1}, {5}, forgotten);
  CHECK(one.hash() != other.hash());
  one.forget({1}, {5}, forgotten);
  other.forget({1}, {5}, absent);
  CHECK(one == other);
  CHECK(one.removal_reason({1}) == forgotten);
}

TEST_CASE("a member that has never dialled this node is remembered over a restart") {
  Absences first;
  first.on_linked({2}, true);
  for (const core::NodeId id : {core::NodeId{1}, core::NodeId{2}}) {
    first.on_linked(id, false);
    first.on_seen(id, {});
  }
  const Absences second{first.save()};
  CHECK(second.is_one_way({1}));
  CHECK_FALSE(second.is_one_way({2}));
  CHECK_FALSE(second.is_one_way({3}));
}

TEST_CASE("the only member that a store has met becomes its sole path after an hour") {
  Absences first;
  first.on_met({1});
  first.on_only_link({1}, 59min);
  CHECK_FALSE(first.sole_path());
  first.on_only_link({1}, 1min);
  CHECK(first.stored() == Absences::Stored::outdated);

  Absences second{first.save()};
  second.on_met({1});
  CHECK(second.sole_path() == core::NodeId{1});
  second.on_met({2});
  CHECK_FALSE(second.sole_path());
}

TEST_CASE("a store that has met two members never has a sole path, even after their removal") {
  Absences first;
  first.on_met({1});
  first.on_met({2});
  first.keep_only({});
  Absences second{first.save()};
  second.on_met({1});
  second.on_only_link({1}, 24h);
  CHECK_FALSE(second.sole_path());
}

core::Hlc at_second(std::uint64_t second) { return core::Hlc::from_ms(second * 1000); }

TEST_CASE("absences survive a restart, and a return must be saved at once") {
  Absences first;
  first.on_seen({1}, at_second(100));
  first.on_missed({1}, 9s, at_second(109));
  first.on_missed({2}, 9s, at_second(109));
  first.on_seen({3}, at_second(109));
  Absences second{first.save(), at_second(200)};
  const auto absence = second.absence_of({1}, at_second(500), {});
  CHECK(absence.running_time == 9s);
  CHECK(absence.node_time == 400s);
  CHECK(absence.observed == 0s);
  CHECK(second.absence_of({3}, at_second(500), {}).node_time == 300s);
  CHECK(second.was_ever_seen({1}));
  CHECK_FALSE(second.was_ever_seen({2}));
  CHECK(second.stored() == Absences::Stored::exact);
  second.on_seen({1}, at_second(500));
  CHECK(second.stored() == Absences::Stored::outdated);
  CHECK_FALSE(Absences{first.save() + "x"}.was_ever_seen({1}));
}

// The stores in tests/golden/release-0.5 have this layout.
TEST_CASE("absences are read although they do not say whom the store has met") {
  const auto stored =
      core::Bytes(8, '\0') + core::Bytes{"\1\0\0\0\0\0\0\0\x09\0\0\0\2", 13} + core::Bytes(8, '\0');
  const Absences absences{stored, at_second(200)};
  CHECK(absences.absence_of({1}, at_second(500), {}).running_time == 9s);
  CHECK(absences.is_one_way({1}));
  CHECK_FALSE(absences.sole_path());
}

TEST_CASE("the absences of release 0.4 are read") {
  const Absences absences{core::Bytes{"\1\0\0\0\0\0\0\0\x09\0\0\0\2", 13}, at_second(200)};
  CHECK(absences.absence_of({1}, at_second(500), {}).running_time == 9s);
  CHECK(absences.is_one_way({1}));
}

}
}
