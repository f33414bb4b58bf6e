#include "node/progress/equality.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

namespace starling::node::equality_test {
namespace {

using namespace std::chrono_literals;
using Facts = EqualityFacts;
using Row = MemberStatus;

constexpr core::Cut cut_ago(std::uint64_t seconds) { return {1000 - seconds}; }

struct Verdict {
  bool is_equal = false;
  bool differs = false;
  core::Duration unproven_for{};
  SyncProblem problem = SyncProblem::none;
};

struct Case {
  std::string name;
  std::optional<std::uint64_t> proven_ago;  // In seconds.
  void (*change)(Row&, Facts&);
  Verdict expected;
};

// The member has been within reach for ten minutes.
void check_cases(const Row& member, const std::vector<Case>& cases) {
  for (const auto& [name, proven_ago, change, expected] : cases) {
    INFO(name);
    auto row = member;
    Facts facts{.newest = cut_ago(0), .has_equal_neighbour = true, .within_reach_for = 600s};
    if (proven_ago) {
      facts.in_sync_at = cut_ago(*proven_ago);
      facts.proof_age = std::chrono::seconds{*proven_ago};
    }
    change(row, facts);
    judge_equality(row, facts);
    CHECK(row.equal_at == facts.in_sync_at);
    CHECK(row.is_equal() == expected.is_equal);
    CHECK(row.differs == expected.differs);
    CHECK(row.unproven_for == expected.unproven_for);
    CHECK(row.sync_problem == expected.problem);
  }
}

constexpr Verdict in_sync{.is_equal = true};
constexpr Verdict different_for(core::Duration time, SyncProblem problem = SyncProblem::none) {
  return {.differs = true, .unproven_for = time, .problem = problem};
}
constexpr Verdict unproven_for(core::Duration time, SyncProblem problem = SyncProblem::none) {
  return {.unproven_for = time, .problem = problem};
}

void as_is(Row&, Facts&) {}
void roots_differ(Row&, Facts& facts) { facts.heartbeats_differ_since = cut_ago(50); }
void survey_differs(Row&, Facts& facts) { facts.surveys_differ_since = cut_ago(10); }
void other_roster(Row&, Facts& facts) { facts.heartbeat_problem = SyncProblem::other_roster; }

TEST_CASE("a neighbour is in sync while it has a recent proof and no later difference") {
  const auto has_just_come = [](Row&, Facts& facts) { facts.within_reach_for = 5s; };
  const auto is_frozen = [](Row& row, Facts& facts) {
    roots_differ(row, facts);
    row.is_frozen = true;
  };
  const auto has_no_space = [](Row& row, Facts& facts) {
    roots_differ(row, facts);
    facts.repair_problem = SyncProblem::no_space;
  };
  const auto is_apart = [](Row& row, Facts&) { row.clock_gap = ClockGap{}; };
  const auto is_dead = [](Row& row, Facts&) { row.state = membership::MemberState::dead; };
  const std::vector<Case> cases{
      {"a proof counts for a minute", 60, as_is, in_sync},
      {"and no longer", 61, as_is, unproven_for(61s, SyncProblem::no_roots)},
      {"never compared", {}, as_is, unproven_for(600s, SyncProblem::no_roots)},
      {"not compared yet", {}, has_just_come, unproven_for(5s)},
      {"a difference after the proof", 51, roots_differ, different_for(51s)},
      {"a proof after the difference shows lag", 45, roots_differ, in_sync},
      {"unless that proof is old", 46, roots_differ, different_for(46s)},
      {"or the member is frozen", 5, is_frozen, different_for(5s)},
      {"repairs explain a difference", 51, has_no_space, different_for(51s, SyncProblem::no_space)},
      {"heartbeats overrule a survey", 20, survey_differs, in_sync},
      {"another roster for a moment", 5, other_roster, in_sync},
      {"another roster for long", 61, other_roster, unproven_for(61s, SyncProblem::other_roster)},
      {"another clock", 61, is_apart, unproven_for(61s, SyncProblem::other_clock)},
      {"a dead member needs no explanation", 61, is_dead, unproven_for(61s)}};
  Row neighbour;
  neighbour.is_linked = true;
  check_cases(neighbour, cases);
}

TEST_CASE("a distant member is in sync by its own report, while its records arrive") {
  const auto is_cut_off = [](Row&, Facts& facts) { facts.has_equal_neighbour = false; };
  const auto reports_difference = [](Row& row, Facts& facts) {
    row.condition = membership::condition::differs;
    facts.reported_for = 5s;
  };
  const auto reports_uncompared = [](Row& row, Facts& facts) {
    row.condition = membership::condition::uncompared;
    facts.reported_for = 5s;
  };
  const auto is_in_transit = [](Row&, Facts& facts) {
    facts.relays_max = 2;
    facts.frontier_age = 100s;
  };
  const auto is_silent = [](Row&, Facts& facts) {
    facts.relays_max = 2;
    facts.frontier_age = 101s;
  };
  const std::vector<Case> cases{
      {"it needs no proof of its own", {}, as_is, in_sync},
      {"unless this node has none with a neighbour", {}, is_cut_off, unproven_for(0s)},
      {"then its own proof counts", 5, is_cut_off, in_sync},
      {"it reports a difference after 30 s", 5, reports_difference, different_for(35s)},
      {"and a missing proof after 60 s", {}, reports_uncompared, unproven_for(65s)},
      {"a survey finds a difference", 20, survey_differs, different_for(0s)},
      {"a later proof shows lag", 5, survey_differs, in_sync},
      {"each relay may delay its frontier", {}, is_in_transit, in_sync},
      {"its frontier has stopped", {}, is_silent, unproven_for(61s)}};
  Row distant;
  distant.is_distant = true;
  check_cases(distant, cases);
}

}
}
