#include "membership/roster.h"

#include <doctest/doctest.h>

#include <string>

#include "core/limits.h"
#include "support/rosters.h"

namespace starling::membership::roster_test {
namespace {

using core::Errc;

using starling::testing::make_roster;

TEST_CASE("a roster keeps contacts of members, and only the ids of forgotten ones") {
  auto roster = make_roster({{{1}, "a", ""}, {{2}, "b", "host:2"}});
  auto membership_history = roster.membership_history();
  membership_history.forget({2}, {50});
  membership_history.add({.id = {3}});
  REQUIRE(roster.follow(membership_history,
                        make_roster({{{1}, "other", "host:1"}, {{3}, "c", "host:3"}})));
  CHECK(roster.size() == 2);
  CHECK(roster.find({2}) == nullptr);
  CHECK(*roster.find({1}) == Contact{{1}, "a", "host:1"});  // The address was missing before.
  CHECK(*roster.find({3}) == Contact{{3}, "c", "host:3"});
  const auto contents = roster.contents();
  CHECK(contents.entries.size() == 2);
  CHECK(contents.forgotten ==
        std::vector<stability::MembershipInterval>{
            {.id = {2}, .until = {50}, .reason = stability::RemovalReason::forgotten}});
  CHECK(Roster::from(contents).value() == roster);
}

TEST_CASE("a change of a roster leaves its copies as they were") {
  const auto first = make_roster({{{1}, "a", ""}, {{2}, "b", "host:2"}});
  const auto stored = first.encode();
  auto copy = first;
  CHECK_FALSE(copy.set_contact({{2}, "b", ":2"}));
  CHECK(copy == first);
  SUBCASE("address") { CHECK(copy.set_contact({.id = {1}, .address = "host:1"})); }
  SUBCASE("key") { CHECK(copy.set_keys({.id = {1}, .key = core::Bytes(32, 'n')})); }
  SUBCASE("member") { copy = copy.with(make_roster({{{3}, "c", ""}})); }
  CHECK(copy != first);
  CHECK(first.encode() == stored);
}

TEST_CASE("members are found by name, id or address; a shared name finds both") {
  const auto roster =
      make_roster({{{2}, "edge", "host-b:1"}, {{3}, "other", ""}, {{0xAB}, "edge", "host-a:1"}});
  CHECK(roster.called("edge") == std::vector<core::NodeId>{{2}, {0xAB}});
  CHECK(roster.called("ab") == std::vector<core::NodeId>{{0xAB}});
  CHECK(roster.called("host-b:1") == std::vector<core::NodeId>{{2}});
  CHECK(roster.called("nobody").empty());
}

TEST_CASE("a new name or address of a member is kept, and an empty one does not replace it") {
  auto roster = make_roster({{{1}, "a", "old:1"}});
  const auto hash = roster.hash();
  CHECK(roster.set_contact({{1}, "a", "new:1"}));
  CHECK_FALSE(roster.set_contact({{1}, "a", "new:1"}));
  CHECK_FALSE(roster.set_contact({{1}, "", ""}));
  CHECK_FALSE(roster.set_contact({{2}, "b", "new:1"}));
  CHECK(roster.set_contact({{1}, "b", ""}));
  CHECK(*roster.find({1}) == Contact{{1}, "b", "new:1"});
  CHECK(roster.hash() == hash);
}

TEST_CASE("the stored form decodes to the same roster") {
  const RosterContents contents{{{{.id = {1}, .since = {2}, .lost = {3}},
                                  std::string(64, 'n'),
                                  std::string(256, 'a'),
                                  core::Bytes(32, 'k'),
                                  {8},
                                  {{5, {6}}, {7, {8}}}}},
                                {{.id = {9}, .since = {1}, .until = {4}, .lost = {2}}}};
  const auto roster = Roster::from(contents).value();
  CHECK(Roster::decode(roster.encode()).value() == roster);
  CHECK(Roster::decode(Roster{}.encode()).value() == Roster{});
  CHECK(Roster{}.encode() == std::string("\x07\0\0\0\0\0\0\0\0\0\0", 11));
}

TEST_CASE("a malformed stored form is refused") {
  const auto good = make_roster({{{1}, "a", "x:1"}, {{2}, "bc", ""}}).encode();
  for (std::size_t length = 1; length < good.size(); ++length) {
    const auto cut = Roster::decode(good.substr(0, length));
    CAPTURE(length);
    REQUIRE_FALSE(cut.has_value());
    CHECK(cut.error().code == Errc::malformed);
  }
  CHECK(Roster::decode(good + '\0').error().code == Errc::malformed);
  CHECK(Roster::decode("").error().code == Errc::malformed);
  CHECK(Roster::decode("\x02").error().code == Errc::format_unknown);
}

TEST_CASE("zero, repeated or unordered ids and too many entries are refused") {
  const auto error_of = [](std::vector<RosterEntry> entries) {
    return Roster::from({std::move(entries)}).error().code;
  };
  CHECK(error_of({{{.id = {0}}}}) == Errc::malformed);
  CHECK(error_of({{{.id = {1}}}, {{.id = {1}}}}) == Errc::malformed);
  CHECK(error_of({{{.id = {2}}}, {{.id = {1}}}}) == Errc::malformed);
  CHECK(error_of({{{.id = {1}}, std::string(65, 'x')}}) == Errc::over_limit);
  CHECK(error_of({{{.id = {1}}, "", std::string(257, 'x')}}) == Errc::over_limit);
  CHECK(error_of({{{.id = {1}, .until = {1}}}}) == Errc::malformed);
  CHECK(Roster::from({{{{.id = {1}}}}, {{.id = {1}, .until = {1}}}}).error().code ==
        Errc::malformed);
  CHECK(Roster::from({{}, {{.id = {1}}}}).error().code == Errc::malformed);
}

TEST_CASE("forgotten ids have room of their own; at each limit the error says what to type") {
  RosterContents full;
  for (std::uint64_t i = 1; i <= core::limits::roster_members_max; ++i) {
    full.entries.push_back({{.id = {2 * i}}});
  }
  for (std::uint64_t i = 1; i <= forgotten_held_max; ++i) {
    full.forgotten.push_back({.id = {2 * i + 1}, .until = {i}});
  }
  auto roster = Roster::from(full).value();
  CHECK(Roster::decode(roster.encode()).value() == roster);
  const auto before = roster;
  const auto refusal_with = [&](const stability::MembershipInterval& interval) {
    auto membership_history = roster.membership_history();
    membership_history.add(interval);
    const auto refused = roster.follow(std::move(membership_history));
    CHECK(roster == before);
    return refused ? "" : refused.error().detail;
  };
  CHECK(refusal_with({.id = {999'999}}).contains("at most 5120 members; run"));
  CHECK(refusal_with({.id = {2}, .until = {1}}) == "too many forgotten nodes");

  const auto kept = Roster::of_forgotten(roster, Roster::from({{{{.id = {5}}}}}).value());
  CHECK(kept.size() == 0);
  CHECK(kept.membership_history().intervals().size() == forgotten_held_max - 1);
  CHECK(kept.membership_history().is_forgotten({3}));
}

TEST_CASE("newer keys of members are taken from the other roster") {
  const core::Bytes first = std::string("\1\0\0\0\0\0\0\0", 8) + core::Bytes(24, 'k');
  const core::Bytes second(32, 's');
  auto roster = make_roster({{{1}, "a", "", first}});
  const auto hash = roster.hash_of_keys();
  const auto theirs = make_roster({{{1}, "a", "", second, {}, {{0x7373737373737373, {9}}}}});
  REQUIRE(roster.follow(roster.membership_history(), theirs));
  CHECK(roster.find({1})->key == second);
  CHECK(roster.hash_of_keys() == theirs.hash_of_keys());
  CHECK(roster.hash_of_keys() != hash);
  CHECK_FALSE(roster.set_contact({{1}, "a", "", first}));
}

Roster expelling(Roster roster, const Expulsion& expulsion) {
  auto history = roster.membership_history();
  history.forget(expulsion.id, {50}, stability::RemovalReason::expelled);
  REQUIRE(roster.follow(history));
  roster.add_expulsion(expulsion);
  roster.add_removal({expulsion.id, expulsion.by});
  return roster;
}

TEST_CASE("a roster that has missed an expulsion vouches for nobody, whoever it names as inviter") {
  const auto before = make_roster({{{1}}, {{2}}, {{3}}});
  const auto aware = expelling(before, {{3}, {1}, 77});
  auto unaware = before.with(make_roster({{.id = {4}, .inviter = {3}},
                                          {.id = {5}, .inviter = {1}, .invitation = 88},
                                          {.id = {6}, .inviter = {99}},
                                          {.id = {7}}}));
  const std::vector<core::NodeId> all{{4}, {5}, {6}, {7}};
  CHECK(unvouched_members(aware, unaware) == all);
  CHECK(unvouched_members(unaware, aware).empty());
  CHECK(unvouched_members(before, unaware).empty());
  // The thief can forge all of an expulsion but its mark.
  CHECK(unvouched_members(aware, expelling(unaware, {{3}, {1}, 78})) == all);
  CHECK(unvouched_members(aware, expelling(unaware, {{3}, {1}, 77})).empty());
  CHECK(Roster::decode(aware.encode()).value() == aware);
  CHECK(unaware.with(aware).forgotten_by({3}) == core::NodeId{1});
}

TEST_CASE("a roster that has missed an expulsion cannot give a member another key") {
  const auto with_keys = [](char key, std::vector<KeyChange> changes) {
    return make_roster({{.id = {2}, .key = core::Bytes(32, key), .key_changes = changes}});
  };
  const KeyChange real{.key = 20, .seen = {9}};
  const KeyChange forged{.key = 21, .seen = {1}};
  const auto aware = expelling(with_keys('b', {real}), {{3}, {1}, 77});
  const std::vector<core::NodeId> member{{2}};
  CHECK(unvouched_members(aware, with_keys('b', {real})).empty());
  CHECK(unvouched_members(aware, with_keys('a', {})).empty());  // It is only out of date.
  CHECK(unvouched_members(aware, with_keys('x', {real, forged})) == member);
  CHECK(unvouched_members(aware, with_keys('x', {forged})) == member);
  CHECK(unvouched_members(aware, with_keys('x', {real})) == member);
}

TEST_CASE("the ids of one store are traced in both directions, even around a forged cycle") {
  using enum stability::RemovalReason;
  const auto gone = [](std::uint64_t id, std::uint64_t former, stability::RemovalReason reason) {
    return stability::MembershipInterval{{id}, {}, {5}, {}, reason, {former}};
  };
  const auto roster = Roster::from({{{{.id = {5}, .former = {2}}}, {{.id = {6}, .former = {3}}}},
                                    {gone(1, 2, absent), gone(2, 1, absent), gone(3, 2, expelled),
                                     gone(4, 0, absent)}})
                          .value();
  CHECK(ids_of_expelled_hosts(roster) == std::set<core::NodeId>{{1}, {2}, {3}});
  CHECK(successors_of({1}, roster) == std::vector{*roster.find({5})});
  CHECK(Roster::decode(roster.encode()).value() == roster);
}

}
}
