#include "node/replication/repair_policy.h"

#include <doctest/doctest.h>

#include <chrono>
#include <vector>

namespace starling::node::repair_policy_test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("the first rule that applies decides whether a repair runs") {
  using enum RepairDecision::Action;
  using enum RepairDecision::Reason;
  struct Row {
    RepairFacts facts;
    RepairDecision decision;
  };
  const std::vector<Row> rows{
      {{}, {start, due}},
      {{.is_member = false}, {refuse, not_a_member}},
      {{.is_member = false, .is_link_full = true, .has_proxy = true}, {refuse, not_a_member}},
      {{.is_member = false, .is_running = true}, {refuse, not_a_member}},
      {{.has_gateway = true, .is_running = true}, {delegate, left_to_gateway}},
      {{.is_link_full = true}, {start, due}},
      {{.has_proxy = true}, {start, due}},
      {{.is_link_full = true, .has_proxy = true, .is_running = true}, {delegate, proxy_is_ahead}},
      {{.is_link_full = true, .has_proxy = true, .backoff = 1s}, {delegate, proxy_is_ahead}},
      {{.is_running = true, .backoff = 1s}, {start, already_running}},
      {{.is_running = true, .is_peer_current = true, .sync_problem = SyncProblem::both_behind},
       {start, already_running}},
      {{.is_peer_current = true, .sync_problem = SyncProblem::both_behind, .backoff = 1s},
       {start, peer_caught_up}},
      {{.is_peer_current = true, .sync_problem = SyncProblem::no_space, .backoff = 1s},
       {wait, no_progress}},
      {{.sync_problem = SyncProblem::both_behind, .backoff = 1ns}, {wait, no_progress}},
      {{.sync_problem = SyncProblem::no_space}, {start, due}},
      {{.has_deltas = true, .is_within_round = true}, {skip, left_to_deltas}},
      {{.has_deltas = true, .mismatch = Mismatch{}}, {skip, left_to_deltas}},
      {{.is_within_round = true, .is_before_last_repair = true}, {skip, within_round}},
      {{.backoff = 1s, .is_before_last_repair = true}, {skip, cut_too_early}},
      {{.backoff = 1s, .mismatch = Mismatch{.is_peer_catching_up = true}}, {skip, left_to_rumours}},
      {{.backoff = 1s, .mismatch = Mismatch{}}, {wait, no_progress}},
      {{.mismatch = Mismatch{}}, {start, due}},
  };
  for (std::size_t row = 0; row < rows.size(); ++row) {
    CAPTURE(row);
    CHECK(decide_repair(rows[row].facts) == rows[row].decision);
  }
}

TEST_CASE("a repair waits only for rumours that can make the roots equal") {
  struct Row {
    Mismatch mismatch;
    bool waits;
  };
  const std::vector<Row> rows{
      {{}, false},
      {{.may_be_siblings = true, .is_behind = true}, true},
      {{.rumours = {.are_in_transit = true}}, true},
      {{.is_behind = true, .rumours = {.are_in_transit = true}}, false},
      {{.are_strangers = true, .rumours = {.are_in_transit = true}}, false},
      {{.are_strangers = true, .rumours = {.are_in_transit = true, .has_backlog = true}}, true},
      {{.are_strangers = true, .rumours = {.has_backlog = true}}, false},
      {{.is_peer_catching_up = true, .rumours = {.has_gap = true}}, true},
      {{.rumours = {.is_catching_up = true}}, true},
      {{.rumours = {.is_catching_up = true, .has_gap = true}}, false},
  };
  for (std::size_t row = 0; row < rows.size(); ++row) {
    CAPTURE(row);
    CHECK(may_resolve_itself(rows[row].mismatch) == rows[row].waits);
  }
}

}
}
