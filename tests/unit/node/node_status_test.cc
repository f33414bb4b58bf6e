#include <doctest/doctest.h>

#include <algorithm>

#include "fake_pair.h"

namespace starling::node::node_status_test {
namespace {

using namespace std::chrono_literals;
using testing::FakePair;

TEST_CASE("a status reports the node, its data and the state of each member") {
  FakePair pair;
  pair.start();
  pair.a.set("k", "v");
  pair.a.set("gone", "v");
  pair.a.del("gone");
  pair.pass(12s);
  const auto status = pair.a.node.status(pair.a.now);
  CHECK(status.name == "n1");
  CHECK(status.uptime == 12s);
  CHECK(status.live_records[0] == 1);
  CHECK(status.tombstones == 1);
  CHECK(status.root->count == 2);
  CHECK(status.refuses_writes.empty());
  REQUIRE(status.members.size() == 2);
  CHECK(status.members[0].is_self);
  CHECK(status.members[1].name == "n2");
  CHECK(status.members[1].is_linked);
  CHECK(status.members[1].equal_at.has_value());
  CHECK(status.members[1].offset_ms.has_value());
}

TEST_CASE("the member that holds the horizon back is shown, and logged after ten minutes") {
  FakePair pair;
  pair.start();
  pair.pass(12s);
  pair.a.deliver(LinkDown{{2}, "cut"});
  pair.a.pass(20s);
  CHECK_FALSE(pair.a.node.status(pair.a.now).held_by);  // Nothing to purge.
  pair.a.set("k", "v");
  pair.a.del("k");
  pair.a.pass(15s);
  for (int second = 0; second < 125; ++second) pair.a.pass(1s);
  const auto status = pair.a.node.status(pair.a.now);
  REQUIRE(status.held_by);
  CHECK(status.held_by->name == "n2");
  CHECK(status.held_by->held_for == 125s);
  const auto told = [&pair] {
    return std::ranges::count_if(pair.a.notices, [](const core::Notice& notice) {
      return notice.topic == "horizon" && notice.text.find("held back by n2") != std::string::npos;
    });
  };
  for (int second = 0; second < 470; ++second) pair.a.pass(1s);
  CHECK(told() == 0);
  for (int second = 0; second < 10; ++second) pair.a.pass(1s);
  CHECK(told() == 1);
}

TEST_CASE("a member of the roster has a row even if it was not heard since the start") {
  Persisted persisted;
  persisted.roster = testing::make_roster({{{1}, "n1", ""}, {{9}, "edge-z", "host-9:1"}}).encode();
  testing::FakeHost host{1, {}, persisted};
  host.start();
  const auto status = host.node.status(host.now);
  REQUIRE(status.members.size() == 2);
  CHECK(status.members[1].name == "edge-z");
  CHECK(status.members[1].state == membership::MemberState::dead);
  CHECK(status.members[1].is_in_roster);
  CHECK_FALSE(status.members[1].heard_ago);
}

}
}
