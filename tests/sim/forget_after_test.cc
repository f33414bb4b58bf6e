// `forget_after` with real nodes: partitions that outlast it, restarts, stars and large clusters.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

#include "sim/fleet.h"

namespace starling::sim::forget_after_test {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration limit = 60s;

struct Scene {
  // The last `spares` hosts do not start.
  explicit Scene(FleetOptions options, std::size_t spares = 0, core::Duration forget_after = limit)
      : fleet{with(options, forget_after)} {
    fleet.found(options.hosts - spares);
    fleet.run_for(options.offices > 0 ? 2min : 10s);
  }
  static FleetOptions with(FleetOptions options, core::Duration forget_after) {
    options.forget_after = forget_after;
    options.keep_deletes = 24h;
    return options;
  }

  const membership::Roster& roster(std::size_t host) { return fleet.host(host).node().roster(); }
  std::size_t forgotten_at(std::size_t host) { return roster(host).forgotten_count(); }
  bool forgets(std::size_t host, std::size_t count, core::Duration within) {
    return fleet.run_until([&] { return forgotten_at(host) >= count; }, within).has_value();
  }
  // As the daemon does, on all these hosts at once.
  void shut_down(const std::vector<std::size_t>& hosts) {
    using enum node::LocalAdmin::Act;
    for (const auto act : {hand_over, stop}) {
      fleet.replies.clear();
      for (const auto host : hosts)
        fleet.deliver(host, node::LocalAdmin{fleet.reply_to(host), act});
      REQUIRE(fleet.run_until([&] { return fleet.replies.size() == hosts.size(); }, 20s));
    }
    for (const auto host : hosts) fleet.kill(host);
  }
  std::vector<std::size_t> running() {
    std::vector<std::size_t> hosts;
    for (std::size_t host = 0; host < fleet.size(); ++host) {
      if (fleet.host(host).is_up()) hosts.push_back(host);
    }
    return hosts;
  }
  // The running host that knows most removals. It must know those of all others.
  std::size_t best_informed() {
    const auto best =
        std::ranges::max(running(), {}, [this](auto host) { return forgotten_at(host); });
    for (const auto host : running()) {
      for (const auto& removed : roster(host).membership_history().forgotten())
        REQUIRE(roster(best).membership_history().is_forgotten(removed.id));
    }
    return best;
  }
  // Stands in for the daemon, which lets a host rejoin with its token.
  void check_reunion() {
    const auto is_one = [this] { return fleet.is_equal() && roster(0).size() == running().size(); };
    for (int round = 0; round < 20 && !fleet.run_until(is_one, 30s); ++round) {
      const auto best = best_informed();
      for (const auto host : running()) {
        if (!roster(best).contains(fleet.host(host).id())) fleet.rejoin(host, best);
      }
    }
    REQUIRE(is_one());
    for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
    for (const auto host : running()) CHECK(fleet.host(host).status()->rescued_records == 0);
  }

  Fleet fleet;
};

TEST_CASE("forget_after: only the majority forgets, although the minority has grown larger") {
  Scene scene{{.hosts = 6}, 3};
  auto& fleet = scene.fleet;
  for (const std::size_t key : {0U, 1U}) fleet.write(0, key);
  fleet.run_for(2s);
  fleet.split(2);
  for (const std::size_t host : {3U, 4U, 5U}) fleet.invite(host, 2);
  fleet.erase(0, 0);
  fleet.erase(2, 1);
  fleet.write(2, 2);
  CHECK_FALSE(scene.forgets(0, 1, limit));
  CHECK(scene.forgets(0, 1, limit));
  CHECK_FALSE(scene.forgets(2, 1, 2 * limit));
  CHECK(fleet.host(2).status()->overdue_without_quorum.size() == 2);
  CHECK_FALSE(fleet.host(3).status()->members.front().counts_for_majority);
  fleet.split(0);
  scene.check_reunion();
}

// Deletes key 0, and waits for its purge. The members must remove all absent hosts for that.
void purge_a_delete(Fleet& fleet) {
  fleet.erase(0, 0);
  const auto has_tombstone = [](Host& host) { return host.status()->tombstones > 0; };
  fleet.run_for(10s);
  REQUIRE(fleet.run_until([&] { return fleet.count(has_tombstone) == 0; }, 10min));
}

// The host repairs with each member, and the first one takes a while to pass the write on.
TEST_CASE("forget_after: no member makes a host set aside a write that another has just merged") {
  constexpr std::size_t shop = 4;
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Fleet fleet{{.hosts = 5, .seed = seed, .forget_after = limit}};
    fleet.found(5);
    fleet.run_for(10s);
    fleet.write(0, 0);
    fleet.run_for(10s);
    fleet.split(shop);
    fleet.run_for(30s);
    fleet.write(shop, 1);
    fleet.run_for(2s);
    fleet.kill(shop);
    fleet.split(0);
    purge_a_delete(fleet);

    fleet.start(shop);
    REQUIRE(fleet.run_until(
        [&] { return fleet.is_equal() && fleet.host(shop).status()->is_current; }, 2min));
    CHECK(fleet.host(shop).status()->rescued_records == 0);
    for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
  }
}

// A host that is still behind takes the other's write from one member, before the rest have it.
TEST_CASE("forget_after: hosts that return together do not make each other set writes aside") {
  constexpr std::size_t members = 4;
  constexpr std::size_t hosts = members + 2;
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    Fleet fleet{{.hosts = hosts, .seed = seed, .forget_after = limit}};
    fleet.found(hosts);
    fleet.run_for(10s);
    fleet.write(0, 0);
    fleet.run_for(10s);
    fleet.split(members);
    fleet.run_for(30s);
    for (auto shop = members; shop < hosts; ++shop) {
      fleet.write(shop, shop);
      fleet.run_for(2s);
      fleet.kill(shop);
    }
    fleet.split(0);
    purge_a_delete(fleet);

    for (auto shop = members; shop < hosts; ++shop) {
      fleet.start(shop);
      fleet.run_for(1s);
    }
    const auto is_current = [](Host& host) { return host.status()->is_current; };
    REQUIRE(fleet.run_until([&] { return fleet.is_equal() && fleet.count(is_current) == hosts; },
                            3min));
    CHECK(fleet.count([](Host& host) { return host.status()->rescued_records > 0; }) == 0);
    for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
  }
}

TEST_CASE("forget_after: a cluster scales from 3 to 8 to 2 to 5") {
  Scene scene{{.hosts = 8}, 5};
  auto& fleet = scene.fleet;
  for (std::size_t host = 3; host < 8; ++host) fleet.invite(host);
  fleet.run_for(20s);
  fleet.write(7, 0);
  scene.shut_down({2, 3, 4, 5, 6, 7});
  SUBCASE("with a rolling restart") {
    for (const std::size_t host : {1U, 0U}) {
      scene.shut_down({host});
      fleet.start(host);
      fleet.run_for(2s);
    }
  }
  SUBCASE("while the six run again behind a partition") {
    fleet.split(2);
    for (std::size_t host = 2; host < 8; ++host) fleet.start(host);
    CHECK_FALSE(scene.forgets(2, 1, 2 * limit));
    scene.shut_down({2, 3, 4, 5, 6, 7});
    fleet.split(0);
  }
  CHECK(scene.forgets(0, 6, 2 * limit));
  for (std::size_t host = 2; host < 5; ++host) fleet.start(host);
  scene.check_reunion();
}

TEST_CASE("forget_after: a cluster restarts, and at once shrinks to the host that stopped first") {
  Scene scene{{.hosts = 4}};
  auto& fleet = scene.fleet;
  for (const auto host : scene.running()) scene.shut_down({host});
  for (std::size_t host = 0; host < 4; ++host) fleet.start(host);
  fleet.run_for(1500ms);
  REQUIRE_FALSE(fleet.host(0).status()->members.front().counts_for_majority);
  scene.shut_down({1, 2, 3});
  CHECK(scene.forgets(0, 3, 2 * limit));
}

TEST_CASE("forget_after: an absence adds up over restarts, but not while the others are off") {
  Scene scene{{.hosts = 3}};
  auto& fleet = scene.fleet;
  fleet.lose_power(2);
  fleet.run_for(limit * 3 / 4);
  for (const std::size_t host : {0U, 1U}) fleet.lose_power(host);
  fleet.run_for(24h);
  for (const std::size_t host : {0U, 1U}) fleet.start(host);
  fleet.run_for(3s);
  for (const std::size_t host : {0U, 1U}) fleet.host(host).skip(1h);
  CHECK_FALSE(scene.forgets(0, 1, 10s));
  CHECK(scene.forgets(0, 1, 40s));
}

TEST_CASE("forget_after: a node that was cut off does not remove a member that others just saw") {
  Scene scene{{.hosts = 3}};
  auto& fleet = scene.fleet;
  fleet.split(1);
  fleet.run_for(limit * 3 / 4);
  fleet.lose_power(2);
  fleet.split(0);
  CHECK_FALSE(scene.forgets(0, 1, limit));
  CHECK(scene.forgets(0, 1, limit));
}

TEST_CASE("forget_after: a shop that dies together with both its hubs is forgotten, too") {
  Scene scene{{.hosts = 12, .offices = 4}};
  auto& fleet = scene.fleet;
  const auto hubs = fleet.host(11).node().neighbours();
  REQUIRE(hubs.size() == 2);
  for (const auto host : scene.running()) {
    if (host == 11 || std::ranges::contains(hubs, fleet.host(host).id())) fleet.lose_power(host);
  }
  CHECK(scene.forgets(10, 3, 4 * limit));
  for (const auto host : scene.running()) CHECK(scene.roster(10).contains(fleet.host(host).id()));
}

TEST_CASE("forget_after: shops remove no office, because it could not dial them to return") {
  for (const auto& [offices, shops] : {std::pair{1U, 1U}, {3U, 1U}, {3U, 9U}}) {
    CAPTURE(offices);
    CAPTURE(shops);
    Scene scene{{.hosts = offices + shops, .offices = offices}};
    auto& fleet = scene.fleet;
    for (std::size_t host = 0; host < offices; ++host) scene.shut_down({host});
    fleet.write(offices, 0);
    CHECK_FALSE(scene.forgets(offices, 1, 2 * limit));
    CHECK(fleet.host(offices).status()->overdue_without_hub.size() >= std::min(offices, 2U));
    fleet.start(0);
    CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 2 * limit));
    CHECK(scene.forgets(0, offices - 1, 4 * limit));
    scene.check_reunion();
    CHECK(scene.forgotten_at(0) == offices - 1);
  }
}

TEST_CASE("forget_after: a removed office returns while the other one is down") {
  Scene scene{{.hosts = 5, .offices = 2}};
  auto& fleet = scene.fleet;
  const auto remove = [&](std::size_t office) {
    const auto id = fleet.host(office).id();
    const auto lists_it = [id](Host& host) { return host.node().roster().contains(id); };
    REQUIRE(fleet.run_until([&] { return fleet.count(lists_it) == 0; }, 5 * limit));
    fleet.run_for(10s);
  };
  const auto bring_back = [&](std::size_t office) {
    const auto former = fleet.host(office).id();
    fleet.start(office);
    const auto is_back = [&] { return fleet.host(office).id() != former && fleet.is_equal(); };
    REQUIRE(fleet.run_until(is_back, 5min));
  };
  fleet.kill(1);
  remove(1);
  fleet.kill(0);
  SUBCASE("the shops keep running") {}
  SUBCASE("they restart") {
    for (const std::size_t shop : {2U, 3U, 4U}) {
      fleet.kill(shop);
      fleet.start(shop);
    }
  }
  fleet.run_for(2min);
  fleet.write(2, 0);
  bring_back(1);

  // Now the shops have an office, and the other one knows only the former id of that.
  remove(0);
  bring_back(0);
  for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
}

TEST_CASE("forget_after: two offices forget six that have shut down") {
  Scene scene{{.hosts = 12, .offices = 8}};
  scene.shut_down({2, 3, 4, 5, 6, 7});
  CHECK(scene.forgets(0, 6, 3 * limit));
  scene.check_reunion();
  CHECK(scene.forgotten_at(0) == 6);
}

TEST_CASE("forget_after: when it is off, a joiner gets its vote, and no roll call follows") {
  Scene scene{{.hosts = 4, .offices = 1, .removes_automatically = false}, 1, {}};
  auto& fleet = scene.fleet;
  fleet.invite(3);
  fleet.run_for(1min);
  CHECK(fleet.host(3).status()->members.front().counts_for_majority);
  fleet.alter_frame = [](std::size_t, node::Frame& frame) {
    if (const auto* const survey = std::get_if<node::Survey>(&frame.body))
      CHECK(survey->topic != node::Survey::Topic::roll_call);
  };
  scene.shut_down({1, 2});
  fleet.start(1);
  CHECK_FALSE(scene.forgets(0, 1, 3min));
}

// Returns how many ids were forgotten.
std::size_t play_partitions(std::uint64_t seed) {
  CAPTURE(seed);
  core::Prng prng{seed};
  const std::size_t hosts = seed % 5 == 0 ? 14 : 5 + prng.below(4);
  Scene scene{{.hosts = hosts, .seed = seed, .offices = seed % 3 == 0 ? 2U : 0U}, 2};
  auto& fleet = scene.fleet;
  std::vector<std::pair<std::size_t, std::size_t>> blocked;
  const auto heal = [&] {
    for (const auto& [from, to] : std::exchange(blocked, {})) fleet.network().unblock(from, to);
  };
  for (std::size_t step = 0; step < 12; ++step) {
    if (prng.chance(1, 3)) {
      heal();
      const auto side = prng.next();
      const bool is_one_way = prng.chance(1, 4);
      for (std::size_t from = 0; from < hosts; ++from) {
        for (std::size_t to = 0; to < hosts; ++to) {
          const auto [here, there] = std::pair{side >> from & 1, side >> to & 1};
          if (is_one_way ? here < there : here != there) blocked.emplace_back(from, to);
        }
      }
      for (const auto& [from, to] : blocked) fleet.network().block(from, to);
    }
    const auto host = prng.below(hosts);
    const auto other = prng.sample(scene.running(), 1).front();
    const bool is_ready = fleet.host(other).status()->is_ready();
    if (is_ready) prng.chance(2, 3) ? fleet.write(other, step % 5) : fleet.erase(other, step % 5);
    fleet.run_for(1s);
    if (!fleet.host(host).has_lived()) {
      if (is_ready) fleet.invite(host, other);
    } else if (!fleet.host(host).is_up()) {
      fleet.start(host);
    } else if (host != other) {
      prng.chance(2, 3) ? scene.shut_down({host}) : fleet.lose_power(host);
      if (prng.chance(1, 2)) fleet.start(host);
    }
    fleet.run_for(1s * (1 + prng.below(90)));
    scene.best_informed();
  }
  heal();
  for (std::size_t host = 0; host < hosts; ++host) {
    if (fleet.host(host).has_lived() && !fleet.host(host).is_up()) fleet.start(host);
  }
  scene.check_reunion();
  return scene.forgotten_at(0);
}

TEST_CASE("forget_after: changing partitions end in one cluster") { CHECK(play_partitions(1) > 0); }

TEST_CASE("forget_after: 100 seeds of changing partitions" * doctest::test_suite("long")) {
  if (const char* const only = std::getenv("STARLING_PARTITIONS_SEED")) {
    play_partitions(std::stoull(only));
    return;
  }
  std::size_t with_removals = 0;
  for (std::uint64_t seed = 1; seed <= 100; ++seed) with_removals += play_partitions(seed) > 0;
  CHECK(with_removals > 50);
}

TEST_CASE("forget_after: 120 of 200 members forget the other 80" * doctest::test_suite("long")) {
  Scene scene{{.hosts = 200}};
  scene.fleet.split(120);
  CHECK(scene.forgets(0, 80, 5 * limit));
  CHECK(scene.forgotten_at(scene.best_informed()) == 80);
  CHECK(scene.forgotten_at(199) == 0);
}

}
}
