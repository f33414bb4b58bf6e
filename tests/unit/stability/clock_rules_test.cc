// One test for each row of decide_date(), and one for each of the other rules.

#include "stability/clock_rules.h"

#include <doctest/doctest.h>

namespace starling::stability::clock_rules_test {
namespace {

using enum DateRule;

constexpr std::int64_t second = 1'000;
constexpr std::int64_t minute = 60 * second;
constexpr std::int64_t hour = 60 * minute;
constexpr std::int64_t day = 24 * hour;
constexpr std::int64_t noon = 1'700'000'000'000;

enum Source : bool { no_source, with_source };

Date date_at(std::int64_t offset, Source has_source, std::int64_t age) {
  return {noon + offset, has_source ? noon + offset : 0, noon + offset - age};
}

OwnClock ours(Source has_source, std::int64_t age = hour) {
  return {.time = noon, .date = date_at(0, has_source, age), .wall = noon};
}

HeardClock theirs(std::int64_t offset, Source has_source, std::int64_t age = hour + 1) {
  return {.time = noon + offset,
          .date = date_at(offset, has_source, age),
          .steady_for = minute,
          .apart_for = minute};
}

}

TEST_CASE("date: a joiner follows its inviter any distance, unless only the joiner has a source") {
  auto member = theirs(900 * day, no_source);
  member.is_inviter = true;
  for (const auto has_source : {no_source, with_source}) {
    auto joiner = ours(has_source);
    joiner.is_joiner = true;
    CHECK(decide_date(joiner, member) == (has_source ? keep : inviter));
  }
}

TEST_CASE("date: of two that have just run together the later one wins, whoever has a source") {
  auto later = theirs(hour, no_source, 2 * hour);
  auto earlier = theirs(-hour, with_source, hour);
  CHECK(decide_date(ours(with_source), later) == keep);
  later.has_agreed_lately = earlier.has_agreed_lately = true;
  CHECK(decide_date(ours(with_source), later) == pause);
  CHECK(decide_date(ours(no_source, 2 * hour), earlier) == keep);
}

TEST_CASE("date: the only source wins, backwards or up to a year forwards") {
  CHECK(decide_date(ours(no_source), theirs(-900 * day, with_source)) == source);
  CHECK(decide_date(ours(no_source), theirs(365 * day, with_source)) == source);
  CHECK(decide_date(ours(no_source), theirs(366 * day, with_source)) == keep);
  CHECK(decide_date(ours(with_source), theirs(20 * second, no_source)) == keep);
}

TEST_CASE("date: an earlier one counts only when it cannot be a delay") {
  auto member = theirs(-3 * second, with_source);
  member.steady_for = 5 * second - 1;
  CHECK(decide_date(ours(no_source), member) == keep);
  ++member.steady_for;
  CHECK(decide_date(ours(no_source), member) == source);
}

TEST_CASE("date: of two sources that agree, the fresher one corrects the drift") {
  auto node = ours(with_source);
  node.date.vouched_ms -= minute;
  auto member = theirs(-second, with_source);
  CHECK(decide_date(node, member) == fresher);
  member.date.vouched_ms = node.date.vouched_ms;
  CHECK(decide_date(node, member) == keep);
  node.follows_ntp = true;
  CHECK(decide_date(node, theirs(second, with_source)) == keep);
}

TEST_CASE("date: with equal evidence, one that is up to ten minutes later wins") {
  for (const auto has_source : {no_source, with_source}) {
    CHECK(decide_date(ours(has_source), theirs(10 * minute, has_source)) == nearby);
    CHECK(decide_date(ours(has_source), theirs(-10 * minute, has_source)) == keep);
  }
  CHECK(decide_date(ours(with_source), theirs(11 * minute, with_source, 30 * day)) == keep);
}

TEST_CASE("date: without sources, a node catches up after a minute unless it is the senior") {
  auto member = theirs(7 * day + hour, no_source);
  CHECK(decide_date(ours(no_source), member) == catch_up);
  CHECK(decide_date(ours(no_source), theirs(7 * day + 2 * hour, no_source)) == keep);
  CHECK(decide_date(ours(no_source, 2 * day), member) == keep);

  auto expects_ntp = ours(no_source);
  expects_ntp.expects_source = true;
  CHECK(decide_date(expects_ntp, member) == keep);
  CHECK(decide_date(expects_ntp, theirs(hour, no_source, 2 * day)) == catch_up);

  --member.apart_for;
  CHECK(decide_date(ours(no_source), member) == keep);
}

TEST_CASE(
    "date: without sources, a node goes back to a corrected clock that a member agrees with") {
  auto node = ours(no_source);
  const auto member = theirs(-hour, no_source);
  CHECK(decide_date(node, member) == keep);
  node.wall -= hour;
  CHECK(decide_date(node, member) == correction);
  SUBCASE("not if it is confirmed") { node.is_confirmed = true; }
  SUBCASE("not below a time that was") { node.confirmed_at = noon - minute; }
  CHECK(decide_date(node, member) == keep);
}

TEST_CASE("a member on release 0.4 has a source if it says so, or is a little ahead of ours") {
  const auto has_source = [](Source here, std::int64_t offset, bool is_synchronised) {
    return date_of_release_0_4(ours(here), noon + offset, is_synchronised).has_source();
  };
  CHECK(has_source(no_source, day, true));
  CHECK(has_source(with_source, 5 * minute, false));
  CHECK_FALSE(has_source(with_source, 11 * minute, false));
  CHECK_FALSE(has_source(no_source, 5 * minute, false));
}

TEST_CASE("node time follows a member by two seconds, or by its own lead") {
  auto node = ours(with_source);
  auto member = theirs(0, with_source);
  member.time += 2 * second;
  CHECK(follows_time(node, member));
  member.time += minute;
  CHECK_FALSE(follows_time(node, member));
  node.time += 31 * second;
  CHECK(follows_time(node, member));
}

TEST_CASE("a node that expects NTP and could go back is not confirmed in its first minute") {
  auto node = ours(no_source, 59 * second);
  CHECK(may_be_confirmed(node));
  node.expects_source = true;
  CHECK_FALSE(may_be_confirmed(node));
  SUBCASE("a minute has passed") { node.date.epoch_ms -= second; }
  SUBCASE("it has a source") { node.date.vouched_ms = noon; }
  SUBCASE("it has only restarted") { node.floor = noon - minute; }
  CHECK(may_be_confirmed(node));
}

TEST_CASE("a member that seems minutes behind is apart only if our lead explains that") {
  auto node = ours(with_source);
  CHECK(are_apart(node, theirs(61 * second, with_source)));
  CHECK(are_apart(node, theirs(-11 * minute, with_source)));
  CHECK_FALSE(are_apart(node, theirs(-5 * minute, with_source)));
  node.time += 5 * minute;
  CHECK(are_apart(node, theirs(0, with_source)));
}

TEST_CASE("the wrong time is the one with a lead, else without a source, else the younger one") {
  auto leading = ours(with_source, day);
  leading.time += hour;
  CHECK(blame(leading, theirs(0, no_source)) == Blame::ours);
  CHECK(blame(ours(with_source), theirs(day, no_source, day)) == Blame::theirs);
  CHECK(blame(ours(with_source, day), theirs(day, with_source)) == Blame::theirs);
  CHECK(blame(ours(with_source), theirs(day, with_source)) == Blame::probably_ours);
}

TEST_CASE("a node rewinds if that gains a minute, and removes most of its lead") {
  for (const auto& [lead, least_gain] : {std::pair{minute + 2, minute + 1}, {day, day / 2 + 1}}) {
    auto node = ours(with_source);
    node.time += lead;
    node.floor = node.time - least_gain;
    CHECK(should_rewind(node));
    ++node.floor;
    CHECK_FALSE(should_rewind(node));
  }
}

TEST_CASE("a node sets writes aside only for a lead of over a day") {
  auto node = ours(with_source);
  node.time += day;
  CHECK_FALSE(must_set_aside(node, theirs(0, with_source)));
  node.time += hour;
  CHECK(must_set_aside(node, theirs(0, with_source)));
  node.is_confirmed = true;
  node.confirmed_at = node.time;
  CHECK_FALSE(should_rewind(node));
  CHECK_FALSE(must_set_aside(node, theirs(0, with_source)));
}

}
