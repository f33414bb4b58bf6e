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
  };
  for (std::size_t row = 0; row < rows.size(); ++row) {
    CAPTURE(row);
    CHECK(decide_repair(rows[row].facts) == rows[row].decision);
  }
}

}
}
