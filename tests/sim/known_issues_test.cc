// Expected failures: stories that end in a bug from deploy/manual/known-issues.md. Each one checks
// its setup as usual, and passes only while the symptom appears. After a fix, assert the promise
// instead, move the test to the file for its topic, and remove the issue from the manual.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <variant>

#include "node/limits.h"
#include "sim/fleet.h"

namespace starling::sim::known_issues_test {
namespace {

using namespace std::chrono_literals;

// Unlike doctest::should_fail, this does not accept any other failure in place of the symptom.
void expect_bug(const std::string& symptom, bool has_appeared) {
  INFO("expected failure: ", symptom, ". If the bug is fixed, see the top of this file");
  CHECK(has_appeared);
}

// In a large mesh, a node probes only the members to which it has a link, or has just lost one
// (Neighbours::choose_probed). A restart erases that knowledge. The restarted neighbours then learn
// from a bystander that the dead member is alive, and nobody ever checks that claim.
TEST_CASE("KI-293: a member that dies while its neighbours restart stays alive forever") {
  constexpr std::size_t hosts = node::limits::small_cluster_members_max + 1;
  constexpr std::size_t dead = hosts - 1;
  Fleet fleet{{.hosts = hosts}};
  fleet.found(hosts);
  fleet.run_for(node::limits::link_unwanted_for + 30s);
  REQUIRE(fleet.knows_who_is_alive());
  const auto dead_id = fleet.host(dead).id();

  std::size_t bystander = 0;
  while (std::ranges::contains(fleet.host(bystander).node().neighbours(), dead_id)) ++bystander;
  REQUIRE(bystander != dead);

  // All other hosts lose power, and all but one of them come back.
  for (std::size_t host = 0; host < hosts; ++host) {
    if (host != bystander) fleet.lose_power(host);
  }
  fleet.run_for(1s);
  for (std::size_t host = 0; host < hosts; ++host) {
    if (host != bystander && host != dead) fleet.start(host);
  }
  fleet.run_for(2min);  // A death should be known within 20 s.
  REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 30s));
  REQUIRE(fleet.count([](Host& host) { return !host.node().neighbours().empty(); }) == hosts - 1);

  const auto shows_it_alive = [&](Host& host) {
    const auto* const member = host.node().members().find(dead_id);
    return member != nullptr && member->state == membership::MemberState::alive;
  };
  expect_bug("every host shows the dead member as alive", fleet.count(shows_it_alive) == hosts - 1);

  fleet.deliver(bystander, node::LocalForget{fleet.reply_to(bystander), core::to_text(dead_id)});
  REQUIRE(fleet.run_until([&] { return !fleet.replies.empty(); }, 5s));
  const auto* const result = std::get_if<node::AdminResult>(&fleet.replies.front());
  REQUIRE(result != nullptr);
  expect_bug("the operator cannot forget it", !result->is_done);
}

}
}
