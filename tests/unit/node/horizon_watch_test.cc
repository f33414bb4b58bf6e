#include "node/horizon/horizon_watch.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <set>

#include "core/limits.h"

namespace starling::node::horizon_watch_test {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t step = core::limits::horizon_step_seconds;

// Node 1 watches a cluster of three, in which deletes wait all the time.
struct Watched {
  // Each second, the members that are present catch up, and acknowledge in steps.
  void pass(std::chrono::seconds time) {
    for (; time > 0s; --time) {
      skip(1s);
      auto complete = seen.newest;
      for (auto& member : seen.members) {
        if (member.id != away) member.frontier = {seen.newest.second - relay_seconds};
        complete = std::min(complete, member.frontier);
      }
      for (auto& member : seen.members) {
        if (member.id != away && member.id != incomplete)
          member.acknowledged = {complete.second / step * step};
      }
      watch.look(seen, now);
      if (watch.held()) named.insert(watch.held()->by.value);
      if (watch.take_due(now)) ++warnings;
    }
  }
  void skip(std::chrono::seconds time) {
    now += time;
    seen.newest.second += static_cast<std::uint64_t>(time.count());
  }

  HorizonWatch watch;
  HorizonWatch::Observation seen{.self = {1},
                                 .is_waited_for = true,
                                 .newest = {1'800'000'000},
                                 .members = {{{1}, {}, {}}, {{2}, {}, {}}, {{3}, {}, {}}}};
  core::Instant now{12h};
  std::uint64_t relay_seconds = 20;
  core::NodeId away{};
  core::NodeId incomplete{};  // This node has its data, but it lacks the data of another member.
  std::set<std::uint64_t> named;
  int warnings = 0;
};

}

TEST_CASE_FIXTURE(Watched, "a node without space blames itself, unless a member is away") {
  seen.is_short_of_space = true;
  away = {3};  // Its frontier stands still.
  pass(11min);
  CHECK(named == std::set<std::uint64_t>{1});
  seen.members[2].is_away = true;
  pass(1s);
  CHECK(watch.held()->by == away);
}

TEST_CASE_FIXTURE(Watched, "acknowledgements that come late and in steps hold nothing back") {
  pass(1h);
  CHECK(named.empty());
  CHECK(warnings == 0);
}

TEST_CASE_FIXTURE(Watched, "while the horizon moves, the wait is only as long as its lag") {
  relay_seconds = 180;
  pass(1h);
  CHECK(now - watch.held().value().since < 4min);
  CHECK(warnings == 0);
  relay_seconds = 900;
  pass(10min);
  CHECK(warnings == 1);
}

TEST_CASE_FIXTURE(Watched, "the watch names only the member that causes the wait") {
  pass(15min);
  SUBCASE("it is away, so the others lack its data") { away = {3}; }
  SUBCASE("it lacks data") { incomplete = {3}; }
  pass(9min);
  CHECK(warnings == 0);
  pass(1min);
  CHECK(warnings == 1);
  CHECK(named == std::set<std::uint64_t>{3});
}

TEST_CASE_FIXTURE(Watched, "a small cluster names an absent member after a minute") {
  away = {3};
  pass(61s);
  CHECK(named.empty());
  pass(1s);
  CHECK(named == std::set<std::uint64_t>{3});
}

TEST_CASE_FIXTURE(Watched, "a frozen node holds the horizon back itself") {
  seen.is_frozen = true;
  away = {2};
  pass(3min);
  CHECK(named == std::set<std::uint64_t>{1});
}

TEST_CASE_FIXTURE(Watched, "nothing is held back if nothing can be purged or the node is alone") {
  incomplete = {1};
  SUBCASE("no deletes") { seen.is_waited_for = false; }
  SUBCASE("alone") { seen.members.resize(1); }
  pass(15min);
  CHECK(named.empty());
}

TEST_CASE_FIXTURE(Watched, "old acknowledgements alone do not make a long wait") {
  pass(15min);
  SUBCASE("a restart after a night") {
    skip(12h);
    watch = {};
  }
  SUBCASE("a suspend") { skip(12h); }
  SUBCASE("a step of the clock") { seen.newest.second += 86'400; }
  SUBCASE("a new roster") { seen.members[2] = {{3}, {}, {}}; }
  away = {3};
  pass(10s);
  CHECK(named.empty());
  pass(9min - 10s);
  CHECK(warnings == 0);
  pass(2min);
  CHECK(warnings == 1);
}

TEST_CASE_FIXTURE(Watched, "the operator is told after ten minutes, and then once an hour") {
  away = {2};
  pass(10min);
  CHECK(warnings == 0);
  pass(1s);
  CHECK(warnings == 1);
  pass(1h - 1s);
  CHECK(warnings == 1);
  pass(1s);
  CHECK(warnings == 2);
  CHECK(now - watch.held().value().since == 70min);
}

TEST_CASE_FIXTURE(Watched, "when the horizon moves again the watch starts over") {
  away = {2};
  pass(11min);
  away = {};
  pass(1s);
  CHECK_FALSE(watch.held());
  away = {3};
  pass(9min);
  CHECK(warnings == 1);
  pass(1min);
  CHECK(warnings == 2);
}

}
