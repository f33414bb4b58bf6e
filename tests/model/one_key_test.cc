// Searches for histories of one key that break the laws of src/crdt/README.md: all short ones, and
// long random ones. Without any one of the rules, some history must break a law.

#include "model/one_key.h"

#include <doctest/doctest.h>

#include <array>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "model/walks.h"
#include "support/guards.h"

namespace starling::model::one_key {
namespace {

using enum Act;
using enum Item;
using Steps = std::vector<Step>;

constexpr std::uint64_t walks_in_gate = 3'000;
const std::array<Play, 6> plays{{{hash}, {number}, {field}, {}, {}, {.max_ttl_seconds = 2}}};

// Leaves out all steps and rumours that the failure does not need.
std::string shortest_story(const Play& play, Steps steps) {
  const auto law = broken_law(play, steps);
  const auto keep_if_broken = [&](const Steps& other) {
    const bool is_broken = broken_law(play, other) == law;
    if (is_broken) steps = other;
    return is_broken;
  };
  for (int round = 0; round < 3; ++round) {
    for (auto at = std::ssize(steps) - 1; at >= 0; --at) {
      auto other = steps;
      other.erase(other.begin() + at);
      if (keep_if_broken(other)) continue;
      for (const std::uint64_t mask : {0x0, 0xFF, 0xFFFF}) {
        other = steps;
        other[at].hears &= mask;
        if (keep_if_broken(other)) break;
      }
    }
  }
  auto story = law + ":";
  for (const auto& step : steps) story += " " + text_of(step) + ",";
  return story;
}

bool keeps_laws(const Play& play, const Steps& steps) {
  if (broken_law(play, steps).empty()) return true;
  FAIL_CHECK(shortest_story(play, steps));
  return false;
}

Steps random_steps(const Play& play, std::uint64_t seed) {
  constexpr std::array acts{add,   add,    add,    add,         overwrite,   set,
                            set,   remove, erase,  expire,      expire,      expire,
                            tick,  tick,   hear,   acknowledge, acknowledge, acknowledge,
                            learn, learn,  restart};
  core::Prng prng{seed};
  const auto small = [&](std::uint64_t bound) {
    return static_cast<std::uint8_t>(prng.below(bound));
  };
  const auto deafness = prng.below(4);
  Steps steps(4 + prng.below(30));
  for (auto& step : steps) {
    step = {acts[prng.below(acts.size())], small(hosts), small(3)};
    if (step.act == restart) step.ticks = small(8);
    step.hears = !prng.chance(deafness, 3) ? all_rumours : prng.chance(1, 2) ? 0 : prng.next();
    step.item = play.item.value_or(Item{small(3)});
  }
  return steps;
}

// Before each command a tick may pass, and its host hears nothing or everything.
void search_from(Item item, Steps& steps, int commands_left) {
  if (commands_left == 0) {
    REQUIRE(keeps_laws({item}, steps));
    return;
  }
  const auto size = steps.size();
  for (const auto act : {add, item == hash ? overwrite : set, erase, expire}) {
    for (std::uint8_t ticks = 0; ticks < (act == erase ? 1 : 3); ++ticks) {
      for (int way = 0; way < (size > 0 ? 8 : act <= set ? 1 : 0); ++way) {
        if ((way & 4) != 0) steps.push_back({tick});
        steps.push_back({act, static_cast<std::uint8_t>(way & 1), ticks,
                         (way & 2) != 0 ? all_rumours : 0, item});
        search_from(item, steps, commands_left - 1);
        steps.resize(size);
      }
    }
  }
}

}

TEST_CASE("all histories of three commands keep the laws of TTLs" * doctest::test_suite("long")) {
  Steps steps;
  for (const auto item : {hash, number, field}) search_from(item, steps, 3);
}

TEST_CASE("long random histories of one key keep the laws of TTLs") {
  int failures = 0;
  for (const auto seed : seeds_of_walks(walks_in_gate)) {
    const auto& play = plays[seed % plays.size()];
    CAPTURE(seed);
    if (!keeps_laws(play, random_steps(play, seed)) && ++failures == 5) break;
  }
}

TEST_CASE("a number that gets its TTL before it is sent reaches no peer without that TTL") {
  // The second host hears only the rumour of the SET, and its increment outlasts the value.
  const Steps steps{{set}, {expire, 0, 1}, {add, 1, 0, 1}, {erase}};
  for (const auto item : {number, field}) {
    CHECK(broken_law({item}, steps) == "");
    CHECK(broken_law({.item = item, .sends_withheld = true}, steps) != "");
  }
}

TEST_CASE("an increment keeps its TTL in whatever order it meets the retirement of that TTL") {
  // The rumours are the value, its amendment, its TTL record, the increment, the retired record,
  // and the new value. The third host hears some of them first.
  for (const auto item : {number, field}) {
    for (std::uint64_t first = 0; first < 64; ++first) {
      keeps_laws({item}, {{set},
                          {hear, 1, 0, all_rumours},
                          {expire, 0, 9},
                          {add, 1, 0, all_rumours},
                          {set},
                          {hear, 2, 0, first},
                          {acknowledge},
                          {tick},
                          {acknowledge},
                          {learn, 0},
                          {learn, 1},
                          {learn, 2}});
    }
  }
}

TEST_CASE("without any one of the rules for TTLs, a law is broken" *
          doctest::test_suite("mutants")) {
  using core::Guard;
  constexpr auto all = all_rumours;
  struct Story {
    Guard rule;
    Item item;
    Steps steps;
  };
  // The second host has the retired TTL record, but not the delete.
  const Steps increment_after_retirement{
      {set}, {hear, 1, 0, all}, {expire, 0, 4}, {erase}, {add, 1, 0, 0b1111}};
  const Story stories[]{
      {Guard::longest_generation,
       hash,
       {{add, 0, 3}, {tick}, {tick}, {add, 1, 3}, {add, 0, 0, all}}},
      {Guard::new_generation, hash, {{add, 0, 1}, {tick}, {add}}},
      {Guard::reuse_removes_ttl, hash, {{add, 0, 1}, {erase}, {add}}},
      {Guard::share_per_generation, number, {{add, 0, 1}, {expire, 1, 0, all}, {tick}, {add}}},
      {Guard::expire_all, hash, {{add, 0, 3}, {tick}, {tick}, {add, 1, 2}, {expire, 0, 0, all}}},
      {Guard::delete_leaves_ttl, hash, {{add, 0, 1}, {erase, 1, 0, all}, {add}}},
      {Guard::ended_stay,
       hash,
       {{add, 0, 1},
        {expire, 1, 0, all},
        {tick},
        {hear, 2, 0, 2},
        {hear, 2, 0, 1},
        {add, 2, 0, 4}}},
      {Guard::late_writes_journaled, hash, {{add, 0, 1}, {hear, 1, 0, 1}, {tick}, {add, 1}}},
      {Guard::no_late_rumours,
       hash,
       {{add, 0, 1},
        {hear, 1, 0, 1},
        {tick},
        {add, 1},
        {acknowledge, 0, 1},
        {acknowledge},
        {learn},
        {tick},
        {tick},
        {learn}}},
      {Guard::horizon_settles,
       hash,
       {{add, 0, 1},
        {hear, 1, 0, 1},
        {tick},
        {add, 1},
        {acknowledge, 0, 1},
        {learn},
        {tick},
        {tick},
        {learn}}},
      {Guard::increment_copies_ttl, number, {{set, 0, 1}, {erase, 1, 0, all}, {add}}},
      {Guard::increment_copies_ttl, field, {{set, 0, 1}, {erase, 1, 0, all}, {add}}},
      {Guard::expire_of_number, number, {{set}, {add, 1, 0, all}, {expire, 0, 1}, {erase}}},
      {Guard::expire_of_number, field, {{set}, {add, 1, 0, all}, {expire, 0, 1}, {erase}}},
      {Guard::merge_reinstates_ttl, number, {{set, 0, 4}, {add, 1, 0, all}, {erase, 0, 0, 2}}},
      {Guard::merge_reinstates_ttl, field, {{set, 0, 4}, {add, 1, 0, all}, {erase, 0, 0, 2}}},
      {Guard::write_reinstates_ttl, number, increment_after_retirement},
      {Guard::write_reinstates_ttl, field, increment_after_retirement},
  };
  for (const auto& [rule, item, steps] : stories) {
    CAPTURE(static_cast<int>(rule));
    CHECK(broken_law({item}, steps) == "");
    if (!core::can_leave_out(rule)) continue;
    core::left_out = rule;
    CHECK(broken_law({item}, steps) != "");
    core::left_out = Guard::none;
  }
}

}
