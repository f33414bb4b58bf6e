// Expected failures: stories that end in a bug from deploy/manual/known-issues.md. Each one checks
// its setup as usual, and passes only while the symptom appears. After a fix, assert the promise
// instead, move the test to the file for its topic, and remove the issue from the manual.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <format>
#include <string>
#include <variant>

#include "core/key.h"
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

// A purge needs the missed writes, and they need the space that the purge would free. Below half of
// its reserve, a node accepts only changes that free space.
TEST_CASE("KI-292: a disk full of expired values refuses the few writes that would allow a purge") {
  constexpr std::size_t office = 0;
  constexpr std::size_t shop = 1;
  constexpr std::size_t prices = 100;    // Of 100 bytes each.
  constexpr std::size_t sessions = 150;  // Of 1,000 bytes each.
  constexpr std::uint64_t large_disk_bytes = 2'000'000;
  constexpr std::uint64_t free_bytes = 45'000;  // The reserve is 100,000.
  Fleet fleet{{.hosts = 2, .keep_deletes = 24h}};
  fleet.found(2);
  fleet.run_for(1min);
  REQUIRE(fleet.is_equal());
  const auto is_shop_full = [&] { return fleet.host(shop).node().disk().is_full(); };

  // Both hosts write during a partition. The shop's sessions expire.
  fleet.split(shop);
  for (std::size_t price = 0; price < prices; ++price) fleet.write(office, price);
  fleet.run_for(2s);
  const auto expiry_ms = fleet.host(shop).node_time().ms() + 5'000;
  for (std::size_t session = 0; session < sessions; ++session) {
    const auto key = core::encode_key(std::format("session:{}", session));
    fleet.call(shop, key, [=](node::RecordAccess& records) {
      records.put(key, core::Bytes(1'000, 's'), expiry_ms);
    });
  }
  fleet.run_for(30s);

  // The shop runs out of space. The first call makes bytes_used() exact.
  fleet.host(shop).set_room(large_disk_bytes);
  const auto used_bytes = fleet.host(shop).bytes_used();
  REQUIRE(used_bytes >= sessions * 1'000);
  fleet.host(shop).set_room(used_bytes + free_bytes);
  fleet.run_for(1ms);
  REQUIRE(is_shop_full());

  fleet.split(0);
  fleet.run_for(3min);
  REQUIRE(fleet.knows_who_is_alive());
  const auto stored = fleet.host(shop).status()->live_records[0];  // Includes expired records.
  expect_bug("the shop's disk stays full", is_shop_full());
  expect_bug("the shop keeps every expired session, and misses some prices",
             stored >= sessions && stored < sessions + prices);

  // Disk space was the only obstacle.
  fleet.host(shop).set_room(large_disk_bytes);
  CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 3min));
  for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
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
