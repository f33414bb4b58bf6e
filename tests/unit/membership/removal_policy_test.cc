#include "membership/removal_policy.h"

#include <doctest/doctest.h>

#include <chrono>
#include <cstdint>
#include <ostream>

namespace starling::membership::removal_policy_test {
namespace {

using namespace std::chrono_literals;
using namespace condition;

constexpr std::uint64_t mib = 1024 * 1024;
constexpr auto day = 24h;
constexpr Condition low = disk_low;
constexpr Condition full = disk_low | disk_full;
constexpr Condition stuck = disk_low | cannot_catch_up;

RemovalFacts facts_with(Condition reported, std::uint64_t heads) {
  return {.is_automatic = true, .budget = 16 * mib, .heads = heads, .conditions = {0, reported}};
}

TEST_CASE("removal policy: how long a member may be away depends on the harm") {
  using enum OverdueReason;
  struct Row {
    const char* story;
    Condition reported;
    core::Duration away;
    std::uint64_t heads;
    OverdueReason expected;
  };
  const Row rows[] = {
      {"a quiet cluster waits for ever", 0, 900 * day, 32 * mib, none},
      {"a busy one waits for a week", 0, 6 * day, 900 * mib, none},
      {"and no longer", 0, 7 * day, 33 * mib, dead_data},
      {"a low disk bears the budget", low | needs_purge, 30 * day, 16 * mib, none},
      {"but no more", low, 1h, 17 * mib, low_disk},
      {"a reboot is never too long", full | needs_purge, 59min, 900 * mib, none},
      {"a full disk that a purge would help", full | needs_purge, 1h, 2 * mib, full_disk},
      {"it waits for somebody else", full | needs_purge, 30 * day, mib, none},
      {"it is full of live data", full, 30 * day, 2 * mib, none},
      {"or of other files, and stuck", full | stuck, 3 * day, 2 * mib, none},
      {"a stuck member waits for a night", stuck, 16h, 2 * mib, none},
      {"but not for a day", stuck, day, 2 * mib, stuck_member},
      {"it is stuck on live data", stuck, 30 * day, mib, none},
  };
  for (const auto& row : rows) {
    INFO(doctest::String{row.story});
    auto facts = facts_with(row.reported, row.heads);
    const Absence absence{.node_time = row.away, .observed = 2min, .heads = row.heads};
    CHECK(why_overdue(facts, absence) == row.expected);
    // A voter agrees, even if it has just started and has stored none of those heads.
    if (row.expected != none)
      CHECK(accepts_removal(facts_with(row.reported, 0), {.node_time = row.away}));
    // A caller that has just started lets the member reconnect first.
    CHECK(why_overdue(facts, {.node_time = row.away, .observed = 1min, .heads = row.heads}) ==
          none);
    facts.is_automatic = false;
    CHECK(why_overdue(facts, absence) == none);
    CHECK_FALSE(accepts_removal(facts, absence));
  }
}

TEST_CASE("removal policy: a voter that has seen the member lately vetoes its removal") {
  CHECK_FALSE(accepts_removal(facts_with(0, 900 * mib), {.node_time = 6 * day}));
  CHECK_FALSE(accepts_removal(facts_with(full, 900 * mib), {.node_time = 59min}));
}

TEST_CASE("removal policy: a host that waits to return waits a day for an absent member") {
  auto facts = facts_with(0, 0);
  facts.return_wait = 1s;
  CHECK(why_overdue(facts, {.node_time = 16h, .observed = 16h}) == OverdueReason::none);
  CHECK(why_overdue(facts, {.node_time = day, .observed = day}) == OverdueReason::waiting_host);
}

TEST_CASE("removal policy: a duration counts running time, also before all members are upgraded") {
  const RemovalFacts facts{.forget_after = 1h};
  CHECK(why_overdue(facts, {.running_time = 1h}) == OverdueReason::forget_after);
  CHECK(why_overdue(facts, {.running_time = 59min, .node_time = 30 * day}) == OverdueReason::none);
}

TEST_CASE("removal policy: only what has died since a member was last seen waits for it") {
  core::AgeHistogram heads;
  heads.add({10}, 1);
  heads.add({20}, 2);
  CHECK(bytes_since(heads, core::Hlc::from_ms(15'000)) == 2);
}

TEST_CASE("removal policy: which present member makes way for a purge") {
  auto facts = facts_with(stuck, 2 * mib);
  CallerAndMember pair{.member = stuck,
                       .can_member_dial_caller = true,
                       .can_caller_dial_member = true,
                       .can_caller_dial_anyone = true};
  REQUIRE(blocks_purge(facts, pair));
  SUBCASE("none that could not return") {
    pair.can_member_dial_caller = false;
    CHECK_FALSE(blocks_purge(facts, pair));
  }
  SUBCASE("none if there is little to purge on either side") {
    facts.heads = mib;
    CHECK_FALSE(blocks_purge(facts, pair));
    pair.member |= needs_purge;
    CHECK(blocks_purge(facts, pair));
  }
  SUBCASE("one that no purge can help goes only when the others suffer") {
    SUBCASE("its disk is full of other files") { pair.member = full | stuck; }
    SUBCASE("it has returned, and has not reported being stuck again") {
      pair.member = full | behind;
    }
    facts.return_wait = 9min;
    CHECK_FALSE(blocks_purge(facts, pair));
    facts.return_wait = 10min;
    CHECK(blocks_purge(facts, pair));
    facts = facts_with(pair.member, 33 * mib);
    CHECK(blocks_purge(facts, pair));
    CHECK(accepts_removal(pair.caller, pair.member));
  }
  SUBCASE("none that has just rejoined, and may still catch up") {
    pair.member = full | behind | needs_purge;
    facts = facts_with(pair.member, 33 * mib);
    REQUIRE(blocks_purge(facts, pair));
    pair.has_member_just_arrived = true;
    CHECK_FALSE(blocks_purge(facts, pair));
  }
  SUBCASE("none whose early purge waits for other members, even if a large cluster suffers") {
    pair.member = full | stuck | behind | needs_purge;
    facts = facts_with(pair.member, 33 * mib);
    facts.is_any_away = facts.is_large = true;
    REQUIRE(blocks_purge(facts, pair));
    pair.is_early_purge_waiting = true;
    CHECK_FALSE(blocks_purge(facts, pair));
    pair.member = full | stuck | needs_purge;  // It has caught up, and has filled again.
    CHECK(blocks_purge(facts, pair));
  }
  SUBCASE("none while the purge would wait for an absent member, unless a large cluster suffers") {
    facts.is_any_away = facts.is_large = true;
    CHECK_FALSE(blocks_purge(facts, pair));
    facts.heads = 33 * mib;
    CHECK(blocks_purge(facts, pair));
  }
  SUBCASE("of two stuck members, the lower id stays, or the one that can be dialled") {
    pair.caller = stuck;
    CHECK_FALSE(blocks_purge(facts, pair));
    SUBCASE("") { pair.has_caller_lower_id = true; }
    SUBCASE("or the one that is current") { pair.member |= condition::behind; }
    SUBCASE("behind NAT") { pair.can_caller_dial_member = false; }
    CHECK(blocks_purge(facts, pair));
  }
  SUBCASE("a stuck hub that nobody can remove removes a spoke, if its own disk would gain") {
    pair = {.caller = stuck, .can_member_dial_caller = true, .is_member_too_far_ahead = true};
    pair.would_purge_free_caller = true;
    CHECK_FALSE(blocks_purge(facts, pair));
    pair.caller |= needs_purge;
    CHECK(blocks_purge(facts, pair));
    CHECK(accepts_removal(pair.caller, pair.member));
    SUBCASE("unless there is a second hub") { pair.can_caller_dial_anyone = true; }
    SUBCASE("or it would stay full") { pair.would_purge_free_caller = false; }
    SUBCASE("or the spoke is in sync") { pair.is_member_too_far_ahead = false; }
    CHECK_FALSE(blocks_purge(facts, pair));
  }
}

TEST_CASE("removal policy: the stuck timeout doubles with each removal that did not help") {
  stability::MembershipHistory history;
  history.add({.id = {1}, .since = {10}, .until = {20}, .returns_after = {30}});
  history.add({.id = {2}, .since = {40}, .until = {50}, .former = {1}, .returns_after = {60}});
  history.add({.id = {3}, .since = {70}, .until = {60}, .former = {2}, .returns_after = {80}});
  history.add({.id = {4}, .since = {90}, .former = {3}});
  CHECK(stuck_timeout(history, {4}, false) == 40min);
  CHECK(stuck_timeout(history, {4}, true) == 10min);
  CHECK(stuck_timeout(history, {1}, false) == 10min);
}

}
}
