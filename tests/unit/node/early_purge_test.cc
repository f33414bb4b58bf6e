#include "node/replication/early_purge.h"

#include <doctest/doctest.h>

#include <chrono>
#include <set>
#include <vector>

#include "stability/membership_history.h"

namespace starling::node::early_purge_test {
namespace {

using namespace std::chrono_literals;

constexpr core::NodeId self{1}, hub{2}, shop{3}, closed{4};

// A full host that has announced its purge, and has compared once with the hub.
struct FullHost {
  FullHost() {
    for (const auto id : {self, hub, shop, closed})
      history.add(stability::MembershipInterval{.id = id});
    own.set_membership_history(history);
    purge.wait_for(hub, now);
  }

  void hear_that_hub_covers(const std::set<core::NodeId>& covered) {
    std::vector<core::Cut> frontier;
    for (const auto id : history.members())
      frontier.push_back(covered.contains(id) ? core::Cut{100} : core::Cut{});
    purge.on_frontier(hub, frontier, own);
  }
  void remove(core::NodeId id) {
    history.forget(id, {}, stability::RemovalReason::absent);
    own.set_membership_history(history);
  }
  // Polls until a new roster has settled.
  bool finds_witness() {
    auto awaited = history.members();
    std::erase(awaited, self);
    purge.poll(true, awaited, own, now);
    now += 1min;
    purge.poll(true, awaited, own, now);
    return purge.is_witness(hub, own.roster_hash());
  }

  stability::MembershipHistory history;
  stability::Stability own{self, core::Hlc{}, core::Hlc{}};
  EarlyPurge purge;
  core::Instant now{};
};

// KI-325. The removed member may have passed a deleted value to the shop after that was covered.
TEST_CASE_FIXTURE(FullHost, "an early purge starts over if an uncovered member is removed") {
  hear_that_hub_covers({shop});
  REQUIRE_FALSE(finds_witness());
  remove(closed);
  CHECK_FALSE(finds_witness());
  hear_that_hub_covers({shop});
  CHECK(finds_witness());
}

TEST_CASE_FIXTURE(FullHost, "an early purge keeps its progress if a covered member is removed") {
  hear_that_hub_covers({shop, closed});
  remove(closed);
  CHECK(finds_witness());
}

}
}
