// Which metered links exist: in a VPN in which all hosts reach each other, and at a site whose
// hosts share one line.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <ranges>
#include <variant>
#include <vector>

#include "sim/fleet.h"

namespace starling::sim::link_costs_test {
namespace {

using namespace std::chrono_literals;
using membership::Role;

// Host 0 is the office.
struct MeteredNetwork {
  explicit MeteredNetwork(FleetOptions options, std::size_t absent = 0)
      : fleet{with_metered_links(options)}, first_till{options.hosts - options.tills} {
    fleet.found(options.hosts - absent);
    fleet.run_for(4min);
    REQUIRE(fleet.knows_who_is_alive());
  }

  static FleetOptions with_metered_links(FleetOptions options) {
    options.is_metered = true;
    return options;
  }
  std::vector<node::MemberStatus> members_of(std::size_t host) {
    return fleet.host(host).status()->members;
  }
  std::ptrdiff_t metered_links_of(std::size_t host) {
    return std::ranges::count_if(members_of(host), &node::MemberStatus::is_metered);
  }
  std::vector<std::size_t> running(std::size_t first = 0) {
    std::vector<std::size_t> hosts;
    for (auto host = first; host < fleet.size(); ++host) {
      if (fleet.host(host).is_up()) hosts.push_back(host);
    }
    return hosts;
  }
  std::vector<std::size_t> with_role(Role role) {
    auto hosts = running();
    std::erase_if(hosts, [&](std::size_t host) { return members_of(host).front().role != role; });
    return hosts;
  }
  // The tills that have a link out of their shop.
  std::vector<std::size_t> gateways() {
    auto tills = running(first_till);
    std::erase_if(tills, [&](std::size_t till) { return metered_links_of(till) == 0; });
    return tills;
  }
  // Whether a write of each running host reaches all others in time.
  bool replicates_within(core::Duration timeout) {
    for (const auto host : running()) fleet.write(host, next_key++);
    return fleet.run_until([&] { return fleet.is_equal(); }, timeout).has_value();
  }
  // Whether no link comes up for a while. Each would cost a handshake.
  bool stays_calm_for(core::Duration time) {
    int introductions = 0;
    fleet.alter_frame = [&](std::size_t, node::Frame& frame) {
      introductions += std::holds_alternative<membership::Introduction>(frame.body);
    };
    fleet.run_for(time);
    fleet.alter_frame = {};
    return introductions == 0;
  }

  Fleet fleet;
  std::size_t first_till;
  std::size_t next_key = 0;
};

TEST_CASE("spokes that can reach each other link only to their hub") {
  for (const std::size_t hosts : {3U, 7U, 14U}) {
    CAPTURE(hosts);
    MeteredNetwork vpn{{.hosts = hosts, .hubs = 1}};
    for (const auto spoke : vpn.running(1)) CHECK(vpn.metered_links_of(spoke) == 1);
    CHECK(vpn.replicates_within(10s));
    CHECK(vpn.stays_calm_for(12min));
    CHECK(vpn.fleet.false_deaths.empty());
  }
}

TEST_CASE("spokes carry on through a temporary hub while their only hub is down") {
  for (const std::size_t hosts : {3U, 7U, 14U}) {
    CAPTURE(hosts);
    MeteredNetwork vpn{{.hosts = hosts, .hubs = 1}};
    vpn.fleet.run_for(15min);
    vpn.fleet.lose_power(0);
    CHECK(vpn.replicates_within(90s));
    vpn.fleet.run_for(4min);
    const auto hubs = vpn.with_role(Role::temporary_hub).size();
    CHECK(hubs >= 1);
    CHECK(hubs <= (hosts < 10 ? 1 : 4));
    for (const auto spoke : vpn.with_role(Role::spoke))
      CHECK(std::cmp_equal(vpn.metered_links_of(spoke), std::min<std::size_t>(hubs, 2)));
    CHECK(vpn.replicates_within(10s));

    vpn.fleet.start(0);
    CHECK(vpn.replicates_within(60s));
    vpn.fleet.run_for(5min);
    CHECK(vpn.with_role(Role::temporary_hub).empty());
    for (const auto spoke : vpn.running(1)) CHECK(vpn.metered_links_of(spoke) == 1);
    CHECK(vpn.fleet.audit().empty());
  }
}

TEST_CASE("spokes do not link to each other while their hub restarts") {
  MeteredNetwork vpn{{.hosts = 6, .hubs = 1}};
  const auto has_mesh = [&] {
    return std::ranges::any_of(vpn.running(1),
                               [&](std::size_t spoke) { return vpn.metered_links_of(spoke) > 1; });
  };
  vpn.fleet.kill(0);
  CHECK_FALSE(vpn.fleet.run_until(has_mesh, 3s));
  vpn.fleet.start(0);
  CHECK_FALSE(vpn.fleet.run_until(has_mesh, 2min));
  CHECK(vpn.replicates_within(10s));

  vpn.fleet.kill(0);
  CHECK(vpn.replicates_within(20s));
}

TEST_CASE("another spoke takes over when the temporary hub fails, too") {
  MeteredNetwork vpn{{.hosts = 6, .hubs = 1}};
  vpn.fleet.lose_power(0);
  vpn.fleet.run_for(4min);
  vpn.fleet.lose_power(vpn.with_role(Role::temporary_hub).at(0));
  CHECK(vpn.replicates_within(90s));
  vpn.fleet.run_for(3min);
  CHECK(vpn.with_role(Role::temporary_hub).size() == 1);
}

TEST_CASE("a spoke that cannot reach the hub replicates through the others") {
  MeteredNetwork vpn{{.hosts = 5, .hubs = 1}};
  vpn.fleet.network().block(0, 1);
  CHECK(vpn.replicates_within(90s));
  vpn.fleet.run_for(3min);
  CHECK(vpn.replicates_within(10s));
  CHECK(vpn.with_role(Role::temporary_hub).empty());
}

TEST_CASE("spokes replicate with each other while their hub is frozen") {
  MeteredNetwork vpn{{.hosts = 4, .hubs = 1}};
  vpn.fleet.deliver(0, node::LocalAdmin{vpn.fleet.reply_to(0), node::LocalAdmin::Act::freeze});
  vpn.fleet.write(1, 0);
  CHECK(vpn.fleet.run_until([&] { return vpn.fleet.writes.back().holders == 3; }, 90s));
}

TEST_CASE("a mesh of metered links is reported until roles are set") {
  MeteredNetwork mesh{{.hosts = 5}};
  CHECK(mesh.fleet.host(1).status()->metered_mesh_links == 4);
  for (const auto& options : {FleetOptions{.hosts = 5, .hubs = 1}, {.hosts = 5, .offices = 1}}) {
    MeteredNetwork star{options};
    for (const auto host : star.running())
      CHECK(star.fleet.host(host).status()->metered_mesh_links == 0);
  }
}

TEST_CASE("one till carries the link of its shop, and all members stay in sync") {
  for (const std::size_t hosts : {4U, 7U, 14U}) {
    CAPTURE(hosts);
    MeteredNetwork shop{{.hosts = hosts, .offices = 1, .tills = 3}};
    REQUIRE(shop.gateways().size() == 1);
    CHECK(shop.metered_links_of(0) == static_cast<std::ptrdiff_t>(hosts) - 3);
    CHECK(shop.replicates_within(10s));
    CHECK(shop.stays_calm_for(12min));
    CHECK(shop.fleet.knows_who_is_alive());
    for (const auto host : shop.running()) {
      for (const auto& member : shop.members_of(host) | std::views::drop(1))
        CHECK(member.is_equal());
    }
  }
}

TEST_CASE("another till takes over when the gateway fails, and keeps the link when it returns") {
  for (const std::size_t hosts : {4U, 14U}) {
    CAPTURE(hosts);
    MeteredNetwork shop{{.hosts = hosts, .offices = 1, .tills = 3}};
    const auto failed = shop.gateways().at(0);
    shop.fleet.lose_power(failed);
    CHECK(shop.replicates_within(90s));
    shop.fleet.run_for(2min);
    const auto successors = shop.gateways();
    CHECK(successors.size() == 1);

    shop.fleet.start(failed);
    shop.fleet.run_for(2min);
    CHECK(shop.gateways() == successors);
    CHECK(shop.replicates_within(10s));
    CHECK(shop.fleet.audit().empty());
  }
}

TEST_CASE("tills that lose their gateway and their line do not count on a path to the office") {
  MeteredNetwork shop{{.hosts = 14, .offices = 1, .tills = 3}};
  shop.fleet.lose_power(shop.gateways().at(0));
  shop.fleet.split(shop.first_till);
  shop.fleet.run_for(90s);
  // Otherwise they would ignore a seed that shows the office's new address.
  for (const auto till : shop.running(shop.first_till))
    CHECK_FALSE(shop.fleet.host(till).node().is_linked_to(shop.fleet.host(0).key()));
}

TEST_CASE("a frozen gateway does not cut off the other tills") {
  MeteredNetwork shop{{.hosts = 4, .offices = 1, .tills = 3}};
  const auto gateway = shop.gateways().at(0);
  shop.fleet.deliver(gateway,
                     node::LocalAdmin{shop.fleet.reply_to(gateway), node::LocalAdmin::Act::freeze});
  shop.fleet.write(0, 0);
  CHECK(shop.fleet.run_until([&] { return shop.fleet.writes.back().holders == 3; }, 20s));
}

TEST_CASE("a gateway whose clock is set back keeps its shop in sync") {
  MeteredNetwork shop{{.hosts = 4, .offices = 1, .tills = 3}};
  const auto gateways = shop.gateways();
  shop.fleet.host(gateways.at(0)).step_time_server(-1h / 1ms);
  shop.fleet.run_for(2min);
  CHECK(shop.replicates_within(10s));
  CHECK(shop.gateways() == gateways);
}

TEST_CASE("a gateway whose clock is apart from the others leaves the line to another till") {
  for (const std::size_t hosts : {4U, 14U}) {
    for (const auto step : {-1h, 1h}) {
      CAPTURE(hosts);
      CAPTURE(step.count());
      MeteredNetwork shop{{.hosts = hosts, .offices = 1, .tills = 3}};
      const auto wrong = shop.gateways().at(0);
      // A node that has been in step until now would follow its members.
      if (step < 0h) {
        shop.fleet.kill(wrong);
        shop.fleet.run_for(15min);
      }
      shop.fleet.host(wrong).step_time_server(step / 1ms);
      if (step < 0h) shop.fleet.start(wrong);
      shop.fleet.run_for(3min);
      CHECK(shop.gateways().size() == 1);
      CHECK_FALSE(std::ranges::contains(shop.gateways(), wrong));
      CHECK(shop.stays_calm_for(12min));
      for (const auto writer : shop.running()) {
        if (writer == wrong) continue;
        shop.fleet.write(writer, writer);
        const auto has_spread = [&] { return shop.fleet.writes.back().holders >= hosts - 1; };
        CHECK(shop.fleet.run_until(has_spread, 5s));
      }
    }
  }
}

TEST_CASE("tills do not take turns as the gateway while the office is frozen") {
  MeteredNetwork shop{{.hosts = 4, .offices = 1, .tills = 3}};
  shop.fleet.deliver(0, node::LocalAdmin{shop.fleet.reply_to(0), node::LocalAdmin::Act::freeze});
  shop.fleet.run_for(4min);
  CHECK(shop.stays_calm_for(10min));
  shop.fleet.deliver(0, node::LocalAdmin{shop.fleet.reply_to(0), node::LocalAdmin::Act::thaw});
  CHECK(shop.fleet.run_until([&] { return shop.gateways().size() == 1; }, 2min));
}

TEST_CASE("the last write of a shop reaches the office before its gateway stops") {
  MeteredNetwork shop{{.hosts = 3, .offices = 1, .tills = 2}};
  const auto gateway = shop.gateways().at(0);
  shop.fleet.write(3 - gateway, 0);
  REQUIRE(shop.fleet.run_until([&] { return shop.fleet.writes.back().holders >= 2; }, 1s));
  shop.fleet.deliver(
      gateway, node::LocalAdmin{shop.fleet.reply_to(gateway), node::LocalAdmin::Act::hand_over});
  shop.fleet.replies.clear();
  REQUIRE(shop.fleet.run_until([&] { return !shop.fleet.replies.empty(); }, 5s));
  CHECK(shop.fleet.writes.back().holders == 3);
}

TEST_CASE("a shop's writes reach the second office without delay when the first loses power") {
  for (const std::size_t failed : {0U, 1U}) {
    CAPTURE(failed);
    MeteredNetwork shop{{.hosts = 3, .offices = 2}};
    shop.fleet.lose_power(failed);
    shop.fleet.write(2, 0);
    CHECK(shop.fleet.run_until([&] { return shop.fleet.writes.back().holders == 2; }, 2s));
  }
}

TEST_CASE("the office notices when a whole shop loses power") {
  for (const std::size_t hosts : {5U, 14U}) {
    CAPTURE(hosts);
    MeteredNetwork shop{{.hosts = hosts, .offices = 1, .tills = 3}};
    for (const auto till : shop.running(shop.first_till)) shop.fleet.lose_power(till);
    CHECK(shop.fleet.run_until([&] { return shop.fleet.knows_who_is_alive(); }, 2min));
  }
}

TEST_CASE("tills that start together download what they have missed once") {
  constexpr std::size_t keys = 2'000;
  MeteredNetwork shop{{.hosts = 4, .offices = 1, .tills = 3}};
  for (const auto till : shop.running(1)) shop.fleet.kill(till);
  shop.fleet.run_for(10min);
  for (std::size_t key = 0; key < keys; ++key) shop.fleet.write(0, key);
  shop.fleet.run_for(1min);

  shop.fleet.traffic[0] = {};
  for (std::size_t till = 1; till < 4; ++till) shop.fleet.start(till);
  const auto is_ready_too_early = [&](Host& host) {
    const auto status = host.status(node::Node::Members::none);
    return status->is_ready() && status->keys[0] < keys;
  };
  REQUIRE(shop.fleet.run_until(
      [&] { return shop.fleet.count(is_ready_too_early) > 0 || shop.fleet.is_equal(); }, 1min));
  CHECK(shop.fleet.is_equal());
  CHECK(shop.fleet.traffic[0].records_sent < keys * 3 / 2);
}

TEST_CASE("a new till copies from its neighbour") {
  constexpr std::size_t keys = 2'000;
  for (const std::size_t hosts : {3U, 14U}) {
    CAPTURE(hosts);
    MeteredNetwork shop{{.hosts = hosts, .offices = 1, .tills = 2}, 1};
    for (std::size_t key = 0; key < keys; ++key) shop.fleet.write(0, key);
    shop.fleet.run_for(1min);
    shop.fleet.traffic[0] = {};
    shop.fleet.invite(hosts - 1);
    CHECK(shop.fleet.run_until([&] { return shop.fleet.is_equal(); }, 1min));
    CHECK(shop.fleet.traffic[0].records_sent < keys / 4);
    shop.fleet.run_for(3min);
    CHECK(shop.gateways().size() == 1);
  }
}

}
}
