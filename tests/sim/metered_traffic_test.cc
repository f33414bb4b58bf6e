// Metered links: what they carry when idle, and what must still happen in time.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <variant>

#include "sim/fleet.h"
#include "sim/world.h"

namespace starling::sim::metered_traffic_test {
namespace {

using namespace std::chrono_literals;
using membership::MemberState;

// Host 0 is the office.
struct MeteredFleet {
  explicit MeteredFleet(std::size_t hosts = 3, std::size_t offices = 1, std::uint64_t loss = 0)
      : fleet{{.hosts = hosts, .loss_per_1000 = loss, .offices = offices, .is_metered = true}} {
    fleet.found(hosts);
    fleet.run_for(3min);
    REQUIRE(fleet.knows_who_is_alive());
  }
  node::MemberStatus view(std::size_t host, std::size_t of) {
    const auto members = fleet.host(host).status()->members;
    return *std::ranges::find(members, fleet.host(of).id(), &node::MemberStatus::id);
  }

  Fleet fleet;
};

TEST_CASE("a quiet link carries one heartbeat every 20 s, also under writes, and no datagram") {
  for (const std::size_t hosts : {2U, 5U, 12U}) {
    CAPTURE(hosts);
    MeteredFleet star{hosts};
    int heartbeats = 0;
    int others = 0;
    int datagrams = 0;
    star.fleet.alter_datagram = [&](std::size_t, node::Datagram&) { ++datagrams; };
    star.fleet.alter_frame = [&](std::size_t to, node::Frame& frame) {
      if (to == 1)
        ++(std::holds_alternative<gossip::FullHeartbeat>(frame.body) ? heartbeats : others);
    };
    CHECK_FALSE(star.fleet.run_until([&] { return !star.view(1, 0).is_equal(); }, 2min));
    CHECK(heartbeats == 6);
    CHECK(others == 0);
    for (std::size_t key = 0; key < 200; ++key) {
      star.fleet.write(key % hosts, key);
      star.fleet.run_for(300ms);
    }
    CHECK(heartbeats == 9);
    CHECK(datagrams == 0);
  }
}

TEST_CASE("a silent host on a quiet link is suspected within 35 s, and dead within a minute") {
  for (const std::size_t hosts : {2U, 5U, 12U}) {
    for (const std::size_t offices : {0U, 1U}) {
      CAPTURE(hosts);
      CAPTURE(offices);
      MeteredFleet metered{hosts, offices};
      const auto last = hosts - 1;
      const auto sent = metered.fleet.traffic[last].bytes;
      // The worst moment is right after its heartbeat.
      REQUIRE(
          metered.fleet.run_until([&] { return metered.fleet.traffic[last].bytes > sent; }, 21s));
      metered.fleet.run_for(500ms);
      metered.fleet.split(last);
      const auto state = [&] { return metered.view(0, last).state; };
      const auto took = metered.fleet.run_until([&] { return state() != MemberState::alive; }, 35s);
      REQUIRE(took);
      CHECK(metered.fleet.run_until([&] { return state() == MemberState::dead; }, 60s - *took));
    }
  }
}

TEST_CASE("an office suspects all shops that fall silent together within a minute") {
  for (const std::size_t hosts : {9U, 30U}) {
    CAPTURE(hosts);
    MeteredFleet star{hosts};
    const auto count = [&](MemberState state) {
      return std::ranges::count(star.fleet.host(0).status()->members, state,
                                &node::MemberStatus::state);
    };
    // One shop stays, because an isolated node shows distant members as suspect anyway.
    star.fleet.split(2);
    star.fleet.run_for(1min);
    CHECK(count(MemberState::alive) == 2);
    star.fleet.run_for(45s);
    CHECK(count(MemberState::suspect) == 0);
    star.fleet.split(0);
    CHECK(star.fleet.run_until([&] { return star.fleet.knows_who_is_alive(); }, 1min));
  }
}

TEST_CASE("outages do not slow down the detection of later ones") {
  MeteredFleet pair{2};
  for (int outage = 0; outage < 5; ++outage) {
    pair.fleet.split(1);
    CHECK(pair.fleet.run_until([&] { return pair.view(0, 1).state == MemberState::dead; }, 33s));
    pair.fleet.split(0);
    pair.fleet.run_for(100s);
  }
}

TEST_CASE_FIXTURE(MeteredFleet, "a clock that is set back adds no traffic to a quiet link") {
  const auto bytes_in_two_minutes = [&] {
    fleet.traffic[0] = {};
    fleet.run_for(2min);
    return fleet.traffic[0].bytes + fleet.traffic[0].bytes_received;
  };
  const auto usual = bytes_in_two_minutes();
  for (std::size_t host = 0; host < fleet.size(); ++host) {
    fleet.host(host).step_clock(-20'000);
    CHECK(bytes_in_two_minutes() <= usual * 11 / 10);
  }
}

TEST_CASE("a dead member behind a quiet link gets no datagrams") {
  for (const std::size_t hosts : {2U, 3U}) {
    MeteredFleet star{hosts};
    star.fleet.split(1);
    star.fleet.run_for(70s);
    star.fleet.traffic[1] = {};
    star.fleet.run_for(2min);
    CHECK(star.fleet.traffic[1].bytes < 1000);
  }
}

TEST_CASE("quiet links that lose 5 % of their packets cause no suspicion") {
  MeteredFleet star{9, 1, 50};
  star.fleet.false_suspicions.clear();
  star.fleet.run_for(20min);
  CHECK(star.fleet.false_suspicions.empty());
  CHECK(star.fleet.false_deaths.empty());
}

TEST_CASE("meshes and stars of metered links keep all promises under ordinary faults") {
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    const PlanOptions options{.seed = seed,
                              .hosts = 4,
                              .is_star = seed % 2 == 0,
                              .has_pairs = seed % 3 == 0,
                              .is_metered = true,
                              .has_roles = seed > 3,
                              .profile = Profile::ordinary};
    const auto outcome = World{make_plan(options), false}.run();
    INFO(outcome.text(), outcome.plan.command());
    CHECK(outcome.violations.empty());
  }
}

TEST_CASE_FIXTURE(MeteredFleet, "repaired records cross two quiet links without waiting for 20 s") {
  for (std::size_t round = 0; round < 3; ++round) {
    fleet.split(2);
    for (std::size_t key = 0; key < 500; ++key) fleet.write(2, key);
    fleet.run_for(62s);
    fleet.kill(2);  // Its rumours are lost.
    fleet.split(0);
    fleet.start(2);
    REQUIRE(fleet.run_until([&] { return view(0, 2).is_linked; }, 30s));
    CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 10s));
  }
}

}
}
