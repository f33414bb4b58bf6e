// The rules for deletes keep their promises in all small histories and in many long ones.
//
// STARLING_MODEL_WALKS sets the number of long histories for each play.
// STARLING_MODEL_PLAY limits the breadth-first searches to one play, by number.

#include <doctest/doctest.h>

#include <array>
#include <cstdio>
#include <string>

#include "model/histories.h"
#include "model/plays.h"
#include "model/walks.h"
#include "support/guards.h"

namespace starling::model::model_test {
namespace {

constexpr std::uint64_t walks_default = 500;
constexpr int steps = 120;

void search_plays(std::uint64_t states_max) {
  for (const bool is_coarse : {false, true}) {
    for (const auto& play : plays) {
      if (!is_wanted("STARLING_MODEL_PLAY", static_cast<int>(&play - plays.data()))) continue;
      auto bounds = play.bounds;
      bounds.is_coarse = is_coarse;
      bounds.is_fine = !is_coarse;
      bounds.is_durable |= is_coarse;
      const auto outcome = search_all(bounds, 40, states_max / (is_coarse ? 2 : 1));
      std::printf("%s%s: %llu states, %llu steps, all of depth %d\n", play.name.data(),
                  is_coarse ? ", coarse" : "", static_cast<unsigned long long>(outcome.states),
                  static_cast<unsigned long long>(outcome.steps), outcome.depth);
      INFO(play.name);
      CHECK_MESSAGE(outcome.broken.empty(), tell(bounds, outcome.way));
    }
  }
}

TEST_CASE("no small history breaks a promise") { search_plays(3'000); }

TEST_CASE("no history breaks a promise in a deeper search" * doctest::test_suite("long")) {
  search_plays(60'000);
}

// Host 1 is right, and the other members take new ids and go on far ahead. It hears none of them.
TEST_CASE("a member whose fellow members all have new ids and are ahead returns by invitation") {
  using enum Action::Kind;
  const Bounds bounds{.hosts = 4};
  const std::vector<Action> way{{forget, 1, 3},         {write_ahead, 2}, {tick, 2},
                                {meet, 1, 2},           {set_right, 2},   {move_horizon, 2},
                                {ahead_together, 0, 1}, {meet, 2, 3}};
  CHECK_MESSAGE(replay(bounds, way).empty(), tell(bounds, way));
}

// Host 3 is the copy of host 2. It has acknowledged the cut of the write when the rumour arrives.
TEST_CASE(
    "a write of one copy that reaches a member after the other copy's acknowledgement stays") {
  using enum Action::Kind;
  const Bounds bounds{.hosts = 4};
  const std::vector<Action> way{
      {forget, 2, 2}, {meet, 0, 2},      {tick, 1},    {tick, 1},      {clone, 2, 3}, {tick, 3},
      {come_back, 2}, {tick, 1},         {tick, 0},    {talk},         {meet, 1, 3},  {tick, 3},
      {tick, 0},      {meet, 1, 3},      {meet, 0, 1}, {tick, 3},      {talk},        {write, 2},
      {tick, 0},      {heartbeat, 3, 0}, {sync, 2},    {rumour, 0, 0}, {talk}};
  CHECK_MESSAGE(replay(bounds, way).empty(), tell(bounds, way));
}

// A known limit: see "Open" in README.md. Host 0 deletes the value. Its copy, host 3, acknowledges
// without the delete, which then reaches host 1 only.
TEST_CASE("a delete of one copy that is purged before it has spread is undone") {
  using enum Action::Kind;
  const Bounds bounds{.hosts = 4};
  const std::vector<Action> way{
      {write, 1},        {sync, 1},         {repair, 0, 1},    {repair, 1, 2},
      {sync, 0},         {sync, 2},         {tick_all},        {talk},
      {clone, 0, 3},     {erase, 0},        {sync, 0},         {tick_all},
      {heartbeat, 3, 1}, {heartbeat, 2, 1}, {heartbeat, 1, 2}, {heartbeat, 1, 3},
      {heartbeat, 3, 1}, {heartbeat, 2, 1}, {come_back, 0},    {rumour, 1, 1},
      {sync, 1},         {move_horizon, 1}, {purge, 1}};
  CHECK(replay(bounds, way) == "a current member lacked a record that another one had");
}

TEST_CASE(
    "hosts that restart after each meeting move the horizon only if they save their progress") {
  using enum Action::Kind;
  for (const bool resumes : {false, true}) {
    Cluster cluster{3, 3};
    for (int day = 0; day < 4; ++day) {
      const auto shop = static_cast<std::uint8_t>(1 + day % 2);
      cluster.apply({tick_all});
      cluster.apply({heartbeat, 0, shop});
      cluster.apply({heartbeat, shop, 0});
      cluster.apply({move_horizon, 0});
      for (std::uint8_t host = 0; host < 3; ++host) cluster.apply({power_loss, host, resumes});
    }
    CHECK(cluster.broken() == nullptr);
    CHECK((cluster.hosts()[0].stability.horizon() > core::Hlc{}) == resumes);
  }
}

TEST_CASE("a joiner's delete that the horizon has passed is kept until it has spread") {
  using enum Action::Kind;
  const Bounds bounds{.hosts = 4, .is_durable = true, .before = horizon_passes_a_joiner};
  std::vector<Action> way{{inherit}, {meet, 0, 1}, {meet, 1, 3}};
  SUBCASE("its holders go on") {}
  SUBCASE("its holders restart") { way.insert(way.end(), {{power_loss, 1, 1}, {power_loss, 3}}); }
  SUBCASE("the value is still on its way afterwards") {
    way.insert(way.end(), {{keep_record, 0, 1},
                           {repair, 1, 0},
                           {repair, 1, 2},
                           {tick_all},
                           {heartbeat, 0, 1},
                           {heartbeat, 2, 1},
                           {heartbeat, 3, 1}});
  }
  way.insert(way.end(), {{purge, 1}, {purge, 3}, {deliver, 0, 1}});
  CHECK_MESSAGE(replay(bounds, way).empty(), tell(bounds, way));
}

// Host 3 equals host 1. Then it follows host 0, which has not got the delete yet.
TEST_CASE("a passed delete is kept while a joiner may have taken the deleted value") {
  using enum Action::Kind;
  const Bounds bounds{.hosts = 4, .is_durable = true, .before = horizon_passes_a_joiner};
  std::vector<Action> way{{meet, 0, 1},      {meet, 1, 2},     {meet, 1, 3},      {tick_all},
                          {heartbeat, 3, 1}, {repair, 0, 3},   {heartbeat, 0, 3}, {inherit},
                          {repair, 1, 0},    {repair, 1, 2},   {heartbeat, 0, 1}, {heartbeat, 2, 1},
                          {heartbeat, 1, 0}, {heartbeat, 1, 2}};
  SUBCASE("its holders go on") {}
  SUBCASE("its holders restart") {
    way.insert(way.end(), {{power_loss, 0, 1}, {power_loss, 1}, {power_loss, 2}});
  }
  way.insert(way.end(), {{purge, 0}, {purge, 1}, {purge, 2}, {repair, 3, 1}});
  CHECK_MESSAGE(replay(bounds, way).empty(), tell(bounds, way));
}

// See "Open" in README.md. Hosts 2 and 3 join, and host 3 brings the delete.
TEST_CASE("joiners can carry a deleted value through both rounds, but one keeps the delete") {
  using enum Action::Kind;
  Cluster cluster{4, 2};
  const auto play = [&](const std::vector<Action>& way) {
    for (const auto action : way) {
      cluster.apply(action);
      for (std::uint8_t host = 0; host < 4; ++host) cluster.apply({sync, host});
    }
  };
  const std::vector<Action> round{
      {heartbeat, 0, 1}, {heartbeat, 2, 1}, {heartbeat, 1, 0}, {heartbeat, 1, 2}};
  play({{write, 0}, {repair, 0, 1}, {tick_all}, {talk}, {talk}, {tick, 0}, {tick, 1}});
  play({{write, 3}, {erase, 3}, {heartbeat, 0, 1}, {heartbeat, 1, 0}, {repair, 1, 3}});
  play({{move_horizon, 0}, {meet, 1, 2}, {meet, 0, 1}, {meet, 1, 2}, {meet, 1, 3}});
  play({{tick_all}, {heartbeat, 3, 1}, {repair, 0, 3}, {inherit}, {repair, 1, 0}});
  play(round);
  play({{tick_all}});
  play(round);
  play({{repair, 3, 2}, {heartbeat, 3, 2}, {repair, 1, 3}, {heartbeat, 1, 3}, {heartbeat, 3, 1}});
  play(round);
  play(round);
  play({{purge, 1}, {repair, 2, 1}});
  constexpr int value = 0;
  constexpr int tombstone = 2;
  CHECK(is_in(cluster.hosts()[1].held, value));
  play({{tick_all}, {talk}, {talk}, {purge, 3}});
  CHECK(is_in(cluster.hosts()[3].held, tombstone));
}

bool holds_in_the_end(Cluster cluster, const std::vector<Action>& way, int version) {
  for (const auto action : way) {
    cluster.apply(action);
    for (std::uint8_t host = 0; host < 4; ++host) cluster.apply({Action::Kind::sync, host});
  }
  cluster.heal(false);
  return is_in(cluster.hosts()[0].held, version);
}

// Host 2 gives the value to host 1, while host 3 compares with host 0.
TEST_CASE("an early purge keeps a delete while another host returns with the value") {
  using enum Action::Kind;
  auto way = shop_is_removed;
  way.insert(way.end(), {{meet, 1, 2},
                         {meet, 1, 2},
                         {meet, 0, 3},
                         {meet, 0, 3},
                         {meet, 0, 1},
                         {meet, 0, 3},
                         {meet, 1, 2},
                         {give, 2, 1}});
  CHECK_FALSE(holds_in_the_end({4, 4}, way, 0));
  way.insert(way.end(), {{purge_early, 3, 0}, {meet, 0, 3}, {purge_early, 3, 0}});
  CHECK_FALSE(holds_in_the_end({4, 4}, way, 0));
}

// Host 1 equals host 0 once more before it hears of the purge, and accepts the value afterwards.
TEST_CASE("an early purge does not rely on a member that has not heard of it") {
  using enum Action::Kind;
  auto way = shop_is_removed;
  way.insert(way.end(), {{meet, 0, 3},
                         {meet, 0, 3},
                         {meet, 0, 1},
                         {meet, 0, 3},
                         {purge_early, 3, 0},
                         {tick_all},
                         {heartbeat, 1, 0},
                         {meet, 0, 3},
                         {purge_early, 3, 0},
                         {meet, 1, 2},
                         {meet, 1, 2},
                         {give, 2, 1}});
  CHECK_FALSE(holds_in_the_end({4, 4}, way, 0));
}

TEST_CASE("a full host purges early when its member has been equal to the other one") {
  using enum Action::Kind;
  Cluster cluster{4, 4};
  const auto play = [&](const std::vector<Action>& way) {
    for (const auto action : way) cluster.apply(action);
  };
  play(shop_is_removed);
  play({{meet, 0, 3}, {meet, 0, 3}, {purge_early, 3, 0}, {meet, 0, 3}, {purge_early, 3, 0}});
  CHECK(cluster.hosts()[3].held != 0);
  play({{meet, 0, 1}, {meet, 0, 3}, {heartbeat, 1, 0}, {purge_early, 3, 0}});
  CHECK(cluster.hosts()[3].held == 0);
}

// Hosts 1 and 2 both have new ids when the value is written and deleted. No `newest` refuses it.
TEST_CASE("an early purge waits for a returning host's writes from before its admission") {
  using enum Action::Kind;
  std::vector<Action> way{
      {tick_all},         {talk},          {talk},          {remove, 0, 2}, {remove, 0, 3},
      {keep_standing, 0}, {deliver, 0, 1}, {deliver, 0, 2}, {meet, 1, 2},   {write, 1},
      {repair, 1, 2},     {erase, 2},      {tick_all},      {tick_all},     {move_horizon, 0}};
  for (int round = 0; round < 3; ++round)
    way.insert(way.end(), {{meet, 0, 2}, {meet, 0, 1}, {purge_early, 2, 0}});
  CHECK_FALSE(holds_in_the_end({4, 3}, way, 0));
}

// See "Open" in README.md. Host 3 overwrites a value of host 2, and only that write gets out.
TEST_CASE("a value comes back if only removed hosts have stored it, and its successor is deleted") {
  using enum Action::Kind;
  const std::vector<Action> way{{tick_all},     {write, 2}, {repair, 2, 3}, {write, 3},
                                {rumour, 0, 1}, {erase, 0}, {remove, 0, 3}, {remove, 0, 4},
                                {repair, 0, 1}, {tick_all}, {talk},         {talk},
                                {purge, 0},     {purge, 1}};
  CHECK(holds_in_the_end({4, 4}, way, 0));
}

// Host 3 deletes its own value, which host 2 keeps. The members only see that delete lose.
TEST_CASE("a value stays deleted although its delete has lost to a write that was purged") {
  using enum Action::Kind;
  const std::vector<Action> way{
      {tick_all},     {write, 3},   {repair, 2, 3}, {erase, 3},     {tick, 0},      {write, 0},
      {rumour, 0, 1}, {give, 0, 3}, {erase, 0},     {remove, 0, 3}, {remove, 0, 4}, {repair, 0, 1},
      {tick_all},     {talk},       {talk},         {purge, 0},     {purge, 1}};
  CHECK_FALSE(holds_in_the_end({4, 4}, way, 0));
}

// Host 2 has missed the delete. Host 1 has purged it, and gives up its horizon with its id.
TEST_CASE("a returning host does not take a value that it has purged from another one") {
  using enum Action::Kind;
  Cluster cluster{3, 3};
  const auto play = [&](const std::vector<Action>& way) {
    for (const auto action : way) {
      cluster.apply(action);
      for (std::uint8_t host = 0; host < 3; ++host) cluster.apply({sync, host});
    }
  };
  play({{tick_all}, {write, 0}, {repair, 0, 1}, {repair, 0, 2}, {remove, 0, 3}, {erase, 0}});
  play({{repair, 0, 1}, {tick_all}, {talk}, {talk}, {talk}, {purge, 0}, {purge, 1}});
  REQUIRE(cluster.hosts()[1].held == 0);
  play({{remove, 0, 2}, {be_refused, 1, 0}, {be_refused, 2, 0}, {repair, 1, 2}, {rumour, 1, 0}});
  REQUIRE(cluster.hosts()[1].membership_history() == cluster.hosts()[2].membership_history());
  CHECK(cluster.hosts()[1].held == 0);
  cluster.heal(false);
  CHECK((cluster.broken() == nullptr));
}

// Host 2 hears of its removal and takes a new id, but the link fails before a member learns of it.
TEST_CASE("what a returning host writes before it is admitted is merged below the horizon") {
  using enum Action::Kind;
  const std::vector<Action> way{
      {tick_all},      {talk},     {talk},     {remove, 0, 3}, {meet, 0, 1}, {keep_standing, 0},
      {deliver, 0, 2}, {write, 2}, {tick_all}, {talk},         {talk},       {tick_all},
      {talk},          {talk}};
  CHECK(holds_in_the_end({4, 3}, way, 0));
  core::left_out = core::Guard::unseen_merges;
  CHECK_FALSE(holds_in_the_end({4, 3}, way, 0));
  core::left_out = core::Guard::none;
}

// Host 2 has heard of the removal of host 3, but not of its own.
TEST_CASE("a host that has returned through an absent member accepts the members' horizon") {
  using enum Action::Kind;
  Cluster cluster{4, 4};
  const auto play = [&](const std::vector<Action>& way) {
    for (const auto action : way) cluster.apply(action);
  };
  const auto& member = cluster.hosts()[0];
  const auto& till = cluster.hosts()[3];
  play({{tick_all}, {remove, 0, 4}, {meet, 0, 1}, {meet, 0, 2}, {remove, 0, 3}, {meet, 0, 1}});
  play({{meet, 2, 3}, {inherit}, {write, 3}, {sync, 3}});
  play({{tick_all}, {talk}, {talk}, {tick_all}, {talk}, {talk}});
  REQUIRE(till.former == 4);
  REQUIRE(till.stability.is_current());
  REQUIRE(member.stability.horizon() > cluster.versions().at(0).head().stamp.hlc);

  play({{meet, 0, 3}});
  REQUIRE(member.membership_history().contains({till.id}));
  CHECK_FALSE(till.stability.is_current());
  CHECK(member.stability.is_current());
  CHECK(holds_in_the_end(cluster, {}, 0));
}

TEST_CASE("an unsent write is merged although another absent host has forgotten its writer") {
  Cluster cluster{3, 3};
  for (const auto action : till_forgets_the_writer) cluster.apply(action);
  cluster.heal(true);
  CHECK((cluster.broken() == nullptr));
  for (const auto& host : cluster.hosts()) {
    CHECK(is_in(host.held, 0));
    CHECK_FALSE(is_in(host.rescued, 0));
  }
}

TEST_CASE("an absent host brings back an unsent write of a host that has left") {
  using enum Action::Kind;
  Cluster cluster{3, 3};
  const auto play = [&](const std::vector<Action>& way) {
    for (const auto action : way) cluster.apply(action);
  };
  play({{tick_all}, {write, 2}, {sync, 2}, {repair, 1, 2}, {sync, 1}, {let_leave, 1, 3}});
  // Host 0 hears of the removal, but does not get the write.
  play({{meet, 0, 1}, {remove, 0, 2}});
  for (int i = 0; i < 3; ++i) play({{tick_all}, {move_horizon, 0}});
  REQUIRE(cluster.hosts()[0].stability.horizon() > cluster.versions().at(0).head().stamp.hlc);
  cluster.heal(true);
  CHECK((cluster.broken() == nullptr));
  for (const auto& host : cluster.hosts()) {
    CHECK(is_in(host.held, 0));
    CHECK_FALSE(is_in(host.rescued, 0));
  }
}

TEST_CASE("a join keeps the frontier of a member that is away") {
  using enum Action::Kind;
  Cluster cluster{4, 3};
  for (const auto action : std::vector<Action>{{tick_all},
                                               {heartbeat, 1, 0},
                                               {meet, 0, 3},
                                               {meet, 0, 2},
                                               {heartbeat, 2, 0},
                                               {heartbeat, 3, 0}})
    cluster.apply(action);
  CHECK(cluster.hosts()[0].stability.acknowledgement() == cut_of(1));
}

TEST_CASE("a removal keeps the acknowledgement of a member that is away") {
  using enum Action::Kind;
  Cluster cluster{3, 3};
  for (const auto action : std::vector<Action>{{tick_all},
                                               {heartbeat, 0, 1},
                                               {heartbeat, 2, 1},
                                               {heartbeat, 1, 0},
                                               {forget, 0, 3},
                                               {move_horizon, 0}})
    cluster.apply(action);
  CHECK(cluster.broken() == nullptr);
  CHECK(cluster.hosts()[0].stability.horizon() > core::Hlc{});
}

// Host 3 starts from an image of host 2, whose clock has stopped, and writes before it has a link.
TEST_CASE("what a copy writes under its new id merges, even if the horizon has passed it") {
  using enum Action::Kind;
  Cluster cluster{4, 3};
  const auto play = [&](const std::vector<Action>& way) {
    for (const auto action : way) {
      cluster.apply(action);
      for (std::uint8_t host = 0; host < 4; ++host) cluster.apply({sync, host});
    }
  };
  play({{tick_all}, {clone_checked, 2, 3}, {write, 3}, {forget, 0, 3}, {meet, 0, 1}});
  for (int round = 0; round < 4; ++round)
    play({{tick_all}, {heartbeat, 0, 1}, {heartbeat, 1, 0}, {move_horizon, 0}});
  REQUIRE(cluster.hosts()[0].stability.horizon() > cluster.versions().at(0).head().stamp.hlc);
  play({{meet, 0, 3}, {repair, 0, 3}});
  CHECK(is_in(cluster.hosts()[0].held, 0));
  CHECK((cluster.hosts()[3].rescued | cluster.hosts()[3].unmarked) == 0);
  cluster.heal(true);
  CHECK(cluster.broken() == nullptr);
}

TEST_CASE("no long history breaks a promise") {
  for (auto play : plays) {
    play.bounds.is_coarse = true;
    for (const auto seed : seeds_of_walks(walks_default)) {
      play.bounds.inherits = seed % 3 == 0;
      play.bounds.window = std::array{0, 0, 1, long_window}[seed % 4];
      const auto outcome = walk(play.bounds, seed, steps);
      if (outcome.broken.empty()) continue;
      INFO(play.name, ", seed ", seed);
      FAIL_CHECK(tell(play.bounds, shorten(play.bounds, outcome.way)));
      break;
    }
  }
}

}
}
