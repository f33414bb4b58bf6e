// Head offices and shops: links with queues, long outages, and clusters that cannot converge.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <format>
#include <ranges>
#include <set>

#include "core/key.h"
#include "node/limits.h"
#include "sim/checkers.h"
#include "sim/fleet.h"
#include "sim/scenes.h"

namespace starling::sim::star_test {
namespace {

using namespace std::chrono_literals;
using membership::Role;

// The first hosts are the offices.
struct Star {
  explicit Star(FleetOptions options = {.hosts = 12, .offices = 1}) : fleet{options} {
    fleet.found(options.hosts);
    fleet.run_for(2min);
    REQUIRE(fleet.knows_who_is_alive());
  }
  node::MemberStatus view(std::size_t host, std::size_t of) {
    const auto members = fleet.host(host).status()->members;
    return *std::ranges::find(members, fleet.host(of).id(), &node::MemberStatus::id);
  }
  bool holds(std::size_t host, std::size_t key) {
    return std::ranges::any_of(fleet.host(host).everything().records, [&](const auto& one) {
      return one.key == core::encode_key(std::format("key:{:08}", key));
    });
  }
  void fill(std::size_t host, std::size_t first_key, std::size_t count, std::size_t bytes) {
    for (std::size_t i = 0; i < count; ++i) {
      fleet.write_large(host, first_key + i, bytes);
      fleet.run_for(2ms);
    }
  }
  // The first office writes once a second. Returns the bytes on the line of the last host.
  std::uint64_t traffic_in(core::Duration time) {
    fleet.traffic.back() = {};
    for (; time > 0s; time -= 1s) {
      fleet.write(0, 0);
      fleet.run_for(1s);
    }
    return fleet.traffic.back().bytes + fleet.traffic.back().bytes_received;
  }

  Fleet fleet;
};

void play_star(std::string_view name, SceneOptions options) {
  const auto report = scene_called(name)->play(options);
  INFO(report.text());
  CHECK(report.has_passed());
}

TEST_CASE("shops find their offices again, and forward only for offices without a path") {
  play_star("shops", {{.hosts = 40}, 2h});
  play_star("offices", {{.hosts = 20}});
}

TEST_CASE("1,000 shops return after an hour" * doctest::test_suite("long")) {
  play_star("shops", {{.hosts = 1'002}});
}

TEST_CASE_FIXTURE(Star, "hosts find their roles, and keep them over a restart") {
  fleet.lose_power(5);
  fleet.start(5);
  fleet.run_for(3s);
  for (std::size_t host = 0; host < fleet.size(); ++host) {
    CHECK(view(1, host).role == (host == 0 ? Role::hub : Role::spoke));
  }
}

TEST_CASE("the shops of a small star dial only their office, also while one of them is off") {
  for (const std::size_t hosts : {3U, 5U, 9U}) {
    CAPTURE(hosts);
    Fleet fleet{{.hosts = hosts, .offices = 1}};
    fleet.found(hosts - 1);
    fleet.run_for(5s);
    fleet.invite(hosts - 1);
    fleet.run_for(45s);
    for (std::size_t shop = 2; shop < hosts; ++shop) CHECK_FALSE(fleet.dials(1, shop));
    CHECK_FALSE(fleet.dials(hosts - 1, 1));
    CHECK(fleet.knows_who_is_alive());
    fleet.lose_power(2);
    CHECK_FALSE(fleet.run_until([&] { return fleet.dials(1, 2); }, 12min));
    CHECK(fleet.knows_who_is_alive());
    CHECK_FALSE(fleet.dials(0, 2));
    // Afterwards nobody knows the role of the shop that is off.
    for (std::size_t host = 0; host < hosts; ++host) {
      if (host != 2) fleet.lose_power(host);
    }
    for (const std::size_t host : {0U, 1U}) fleet.start(host);
    fleet.run_for(45s);
    CHECK_FALSE(fleet.run_until([&] { return fleet.dials(1, 2); }, 12min));
  }
}

TEST_CASE("a shop that returns to a small star has suspected no other shop") {
  Star star{{.hosts = 5, .offices = 1}};
  auto& fleet = star.fleet;
  const auto incarnation = [&] {
    return fleet.host(0).node().members().find(fleet.host(1).id())->incarnation;
  };
  const auto before = incarnation();
  fleet.split(4);
  CHECK_FALSE(fleet.run_until([&] { return fleet.dials(4, 1); }, 3min));
  CHECK(star.view(4, 1).state == membership::MemberState::suspect);
  fleet.split(0);
  CHECK_FALSE(fleet.run_until([&] { return fleet.dials(4, 1); }, 2min));
  CHECK(fleet.knows_who_is_alive());
  CHECK(incarnation() == before);
}

TEST_CASE("a shop repeats no dial test, and does not ping an office that stays off") {
  for (const std::size_t hosts : {2U, 3U}) {
    Star star{{.hosts = hosts, .offices = 1, .is_metered = true}};
    auto& fleet = star.fleet;
    fleet.alter_frame = [](std::size_t, node::Frame& frame) {
      CHECK_FALSE(std::holds_alternative<node::DialTest>(frame.body));
      CHECK_FALSE(std::holds_alternative<membership::Claims>(frame.body));
    };
    fleet.run_for(30min);
    fleet.alter_frame = {};
    fleet.lose_power(0);
    fleet.run_for(7min);
    fleet.traffic[1] = {};
    fleet.run_for(20min);
    CHECK(fleet.traffic[1].bytes == 0);
    fleet.start(0);
    CHECK(fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 30s));
  }
}

TEST_CASE("the shops of a small star find a second office that returns while the first is off") {
  Fleet fleet{{.hosts = 5, .offices = 2, .is_metered = true}};
  fleet.found(4);
  fleet.run_for(2min);
  fleet.lose_power(1);
  fleet.invite(4);
  fleet.run_for(3min);
  fleet.lose_power(0);
  fleet.start(1);
  fleet.run_for(1s);
  fleet.write(4, 0);
  CHECK(fleet.run_until([&] { return fleet.knows_who_is_alive() && fleet.is_equal(); }, 90s));
}

TEST_CASE("shops that lose their office before any host has a role soon find the second one") {
  Fleet fleet{{.hosts = 30, .offices = 2}};
  fleet.found(1);
  fleet.run_for(3s);
  for (std::size_t shop = 2; shop < fleet.size(); ++shop) fleet.invite(shop);
  fleet.run_for(3s);
  fleet.invite(1);
  fleet.run_for(7s);
  fleet.lose_power(0, true);
  fleet.write(1, 0);
  fleet.run_for(1s);
  CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 35s));
}

TEST_CASE("all hosts of a LAN know of a death within 15 seconds") {
  for (const std::size_t hosts : {2U, 3U, 5U, 9U}) {
    Star lan{{.hosts = hosts}};
    lan.fleet.lose_power(1);
    const auto is_unaware = [&](Host& host) {
      return host.node().members().alive_count() + 1 == hosts;
    };
    const auto took = lan.fleet.run_until([&] { return lan.fleet.count(is_unaware) == 0; }, 15s);
    REQUIRE(took);
    MESSAGE(hosts, " hosts: ", *took / 1ms, " ms");
  }
}

TEST_CASE("hosts that were set up on one network give each other up in their shops") {
  Star star{{.hosts = 3}};
  auto& fleet = star.fleet;
  for (const std::size_t shop : {1U, 2U}) {
    fleet.lose_power(shop);
    fleet.network().shut(0, shop);
    fleet.network().shut(3 - shop, shop);
  }
  for (const std::size_t shop : {1U, 2U}) fleet.start(shop);
  fleet.run_for(11min);
  CHECK_FALSE((fleet.dials(1, 2) || fleet.dials(2, 1)));
  CHECK(fleet.knows_who_is_alive());
}

TEST_CASE("a LAN that has been a chain finds its dead, links again, and has no roles") {
  Star lan{{.hosts = 5}};
  auto& fleet = lan.fleet;
  const auto hosts = std::views::iota(0UZ, fleet.size());
  const auto pairs = std::views::cartesian_product(hosts, hosts);
  for (const auto [one, other] : pairs) {
    if (one > other + 1 || other > one + 1) fleet.network().block(one, other);
  }
  fleet.run_for(12min);
  CHECK(fleet.false_deaths.empty());
  for (const std::size_t host : {3U, 4U}) fleet.lose_power(host);
  CHECK(fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 90s));
  for (const auto [one, other] : pairs) {
    if (one > other + 1 || other > one + 1) fleet.network().unblock(one, other);
  }
  for (const std::size_t host : {3U, 4U}) fleet.start(host);
  fleet.run_for(20s);
  for (const auto [one, other] : pairs) {
    CHECK((one == other || lan.view(one, other).is_linked));
    CHECK(lan.view(one, other).role == Role::unknown);
  }
}

TEST_CASE("a new shop gets the old keys from a new office, although another shop is off") {
  Fleet fleet{{.hosts = 4, .offices = 2}};
  fleet.found(3);
  fleet.run_for(10s);
  for (const std::size_t key : {0U, 1U}) fleet.write(1, key);
  fleet.run_for(1s);
  fleet.erase(1, 1);
  fleet.run_for(3min);
  REQUIRE(fleet.host(1).status()->horizon > core::Hlc{});
  for (const std::size_t host : {0U, 1U, 2U}) fleet.kill(host);
  fleet.start(1);
  fleet.run_for(5s);
  fleet.host(0).put_image(nullptr);
  fleet.host(0).join(fleet.host(1));
  fleet.start(0);
  // The new office usually becomes current by itself. Let its attempts fail until the shop waits.
  fleet.alter_frame = [](std::size_t to, node::Frame& frame) {
    auto* const reply =
        std::get_if<reconcile::ProbeReply>(std::get_if<reconcile::Message>(&frame.body));
    if (to == 0 && reply != nullptr && reply->verdict == reconcile::Verdict::equal)
      reply->is_current = false;
  };
  fleet.run_for(1min);
  REQUIRE_FALSE(fleet.host(0).status()->is_current);
  fleet.network().block(3, 1);
  fleet.network().block(1, 3);
  fleet.invite(3);
  fleet.run_for(30s);
  CHECK(fleet.host(3).status()->live_records[0] == 0);
  CHECK(fleet.host(3).node().is_loading());
  fleet.alter_frame = {};
  CHECK(fleet.run_until([&] { return fleet.host(3).status()->is_ready(); }, 3min));
  CHECK(fleet.host(3).status()->live_records[0] == 1);
}

TEST_CASE("a shop reports no conflict if its key was overwritten while it was off") {
  Star star{{.hosts = 3, .offices = 1}};
  auto& fleet = star.fleet;
  for (const std::size_t key : {0U, 1U}) fleet.write(1, key);
  fleet.run_for(3min);
  fleet.erase(0, 1);  // Members acknowledge only while there is something to purge.
  fleet.run_for(15s);
  REQUIRE(fleet.host(0).status()->horizon == core::Hlc{});
  fleet.lose_power(1);
  fleet.write(0, 0);
  fleet.run_for(1min);
  fleet.start(1);
  REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 1min));
  CHECK(fleet.host(1).status()->conflicts_last_hour == 0);
}

TEST_CASE_FIXTURE(Star, "a shop that dies while its office is away is found dead") {
  fleet.lose_power(0);
  fleet.lose_power(5);
  fleet.run_for(1min);
  fleet.start(0);
  CHECK(fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 3min));
}

TEST_CASE("a shop that dies with both its offices is found dead by offices that never met it") {
  constexpr std::size_t offices = 12, shop = 15;
  Fleet fleet{{.hosts = shop + 1, .offices = offices}};
  fleet.found(shop);
  fleet.run_for(3min);
  fleet.invite(shop);
  const auto members_of = [&](std::size_t host) { return fleet.host(host).status()->members; };
  std::set<core::NodeId> met;
  fleet.run_for(1s);
  fleet.run_until(
      [&] {
        for (const auto& member : members_of(shop)) {
          if (member.is_linked) met.insert(member.id);
        }
        return false;
      },
      3min);
  std::size_t left = offices;
  for (std::size_t office = 0; office < offices; ++office) {
    if (!met.contains(fleet.host(office).id())) continue;
    fleet.lose_power(office);
    --left;
  }
  REQUIRE(left > node::limits::spoke_links);
  fleet.lose_power(shop);
  CHECK(fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 4min));
}

TEST_CASE("a new host that fails its first dial test becomes a hub soon, also on a metered link") {
  Fleet fleet{{.hosts = 3, .offices = 1, .is_metered = true}};
  fleet.found(3);
  fleet.run_for(5s);
  const auto role = [&] { return fleet.host(2).status()->members.front().role; };
  REQUIRE(fleet.run_until([&] { return role() == Role::spoke; }, 2min));
  fleet.network().open_in(2);
  CHECK(fleet.run_until([&] { return role() == Role::hub; }, 2min));
}

TEST_CASE_FIXTURE(Star, "a host that dies with its only neighbour is found dead") {
  fleet.network().block(11, 0);
  fleet.network().block(0, 11);
  fleet.network().open_in(10);
  fleet.network().shut(0, 10);
  fleet.run_for(5min);
  REQUIRE(view(0, 11).is_distant);
  REQUIRE(view(0, 11).is_equal());
  for (const std::size_t host : {10U, 11U}) fleet.lose_power(host);
  CHECK(fleet.run_until([&] { return !view(0, 11).is_equal(); }, 2min));
}

TEST_CASE("in a small star, only a shop that is away holds the horizon back") {
  Star star{{.hosts = 4, .offices = 1}};
  auto& fleet = star.fleet;
  for (std::size_t key = 0; key < 60; ++key) {
    fleet.write(0, key);
    fleet.run_for(5s);
    fleet.erase(0, key);
    REQUIRE(fleet.count([](Host& host) { return host.status()->held_by.has_value(); }) == 0);
  }
  const auto away = fleet.host(2).id();
  fleet.lose_power(2);
  fleet.run_for(3min);
  CHECK(fleet.count([&](Host& host) { return host.status()->held_by.value().id == away; }) == 3);
}

TEST_CASE("the hosts of a site keep comparing with a shop that only the office reaches") {
  Fleet fleet{{.hosts = 6}};
  const auto site = std::views::iota(std::size_t{2}, fleet.size());
  for (const auto host : site) {
    fleet.network().block(1, host);
    fleet.network().block(host, 1);
  }
  fleet.found(fleet.size());
  fleet.run_for(1min);
  const auto lags = [&](std::size_t number) {
    auto& host = fleet.host(number);
    return host.status()->completeness.ms() + 32'000 < host.node_time().ms();
  };
  for (std::size_t minute = 0; minute < 5; ++minute) {
    fleet.write(0, minute);  // The frontiers of hosts that rest stand still.
    CHECK_FALSE(fleet.run_until([&] { return std::ranges::any_of(site, lags); }, 1min));
  }
}

TEST_CASE("a host that cannot dial out does not make the office a spoke") {
  Fleet fleet{{.hosts = 12, .offices = 2}};
  fleet.network().shut(1, 0);
  fleet.found(12);
  fleet.run_for(10min);
  CHECK(fleet.host(0).status()->members.front().role == Role::hub);
}

TEST_CASE("an office that returns gets its backlog from the other office, not from a shop") {
  Star star{{.hosts = 12, .offices = 2}};
  auto& fleet = star.fleet;
  fleet.lose_power(1);
  star.fill(0, 0, 3'000, 1'000);
  fleet.run_for(6min);
  for (std::size_t shop = 2; shop < fleet.size(); ++shop) fleet.network().narrow(shop);
  fleet.network().block(0, 1);
  fleet.start(1);
  fleet.run_for(30s);
  fleet.network().unblock(0, 1);
  CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 45s));
}

TEST_CASE("a site that returns declares no healthy member dead") {
  Star mesh{{.hosts = 15}};
  mesh.fleet.split(13);
  mesh.fleet.run_for(5min);
  mesh.fleet.split(0);
  const auto has_false_death = [&] {
    for (std::size_t host = 0; host < 13; ++host) {
      if (mesh.fleet.host(host).node().members().alive_count() < 12) return true;
    }
    return false;
  };
  for (int step = 0; step < 3'000; ++step) {
    mesh.fleet.run_for(10ms);
    REQUIRE_FALSE(has_false_death());
  }
  CHECK(mesh.fleet.knows_who_is_alive());
}

TEST_CASE("a standing queue is taken for no clock offset, also after a restart") {
  for (const bool is_outgoing : {false, true}) {
    Star mesh{{.hosts = 5}};
    mesh.fleet.network().set_queue(0, is_outgoing, 2s);
    mesh.traffic_in(1min);
    mesh.fleet.lose_power(0);
    mesh.fleet.start(0);
    mesh.fleet.run_for(1s);
    mesh.traffic_in(1min);
    CHECK(std::abs(mesh.view(0, 1).offset_ms.value()) < 50);
    CHECK(std::abs(mesh.view(1, 0).offset_ms.value()) < 50);
    mesh.fleet.run_for(10s);
    CHECK(mesh.fleet.audit().empty());
    mesh.fleet.host(0).step_clock(5'000);
    mesh.fleet.run_for(10s);
    CHECK(mesh.view(1, 0).offset_ms.value() > 2'000);
  }
}

TEST_CASE_FIXTURE(Star, "nothing counts as equal when comparisons have stopped") {
  const auto shop = fleet.host(11).id();
  for (int minutes = 0; minutes < 3; ++minutes) {
    traffic_in(1min);
    CHECK((view(0, 11).is_equal() && view(11, 1).is_equal()));
  }
  fleet.alter_datagram = [&](std::size_t to, node::Datagram& datagram) {
    if (to == 11 || datagram.sender == shop) datagram.heartbeat.reset();
  };
  fleet.run_for(2min);
  REQUIRE(view(0, 11).is_linked);
  for (const auto& member : {view(0, 11), view(1, 11), view(11, 0)}) {
    CHECK(member.is_uncompared());
    CHECK(member.unproven_for >= node::limits::unproven_max);
  }
  CHECK(view(11, 1).is_uncompared());
  CHECK(view(1, 2).is_equal());
  fleet.alter_datagram = {};
  fleet.run_for(20s);
  CHECK((view(1, 11).is_equal() && view(11, 1).is_equal()));
}

TEST_CASE("a cluster that cannot converge stays quiet, says why, and repairs when it can") {
  Star star{{.hosts = 12, .offices = 2}};
  auto& fleet = star.fleet;
  const auto healthy = star.traffic_in(10min);
  fleet.split(11);
  auto sync_problem = node::SyncProblem::no_space;
  SUBCASE("a full disk") {
    fleet.host(11).set_disk_size(50'000);
    star.fill(0, 1, 5'000, 50);
  }
  SUBCASE("refused records") {
    sync_problem = node::SyncProblem::refused;
    star.fill(0, 1, 10, 50);
    fleet.alter_frame = [](std::size_t to, node::Frame& frame) {
      const auto* const rumours = std::get_if<gossip::Rumours>(&frame.body);
      for (const auto& one : rumours ? std::span{*rumours->records} : given_records(frame)) {
        // The frame was just decoded, so nobody shares its records.
        if (to == 11 && one.record.value.size() == 50)
          const_cast<core::Record&>(one.record).value[0] = '?';
      }
    };
  }
  fleet.run_for(6min);
  fleet.split(0);
  star.traffic_in(15min);
  const auto stalled = star.traffic_in(10min);
  MESSAGE("bytes in ten minutes: ", healthy, " healthy, ", stalled, " stalled");
  CHECK(stalled <= 3 * healthy);
  CHECK(star.view(11, 0).sync_problem == sync_problem);
  CHECK(star.view(0, 11).sync_problem != node::SyncProblem::none);
  fleet.host(11).set_disk_size({});
  fleet.alter_frame = {};
  CHECK(fleet.run_until([&] { return star.holds(11, 1); }, 30s));
}

TEST_CASE("a node with a tight disk repairs soon if its peer has missed one of its writes") {
  Star pair{{.hosts = 2}};
  auto& fleet = pair.fleet;
  const auto measure = [&](std::size_t host, std::uint64_t free_bytes) {
    fleet.deliver(
        host, node::DiskMeasured{
                  .free_bytes = free_bytes, .total_bytes = 100'000'000, .needed_bytes = 100'000});
  };
  fleet.kill(1);
  pair.fill(0, 1, 12'000, 1);
  fleet.kill(0);
  fleet.start(1);
  fleet.run_for(1s);
  measure(1, 190'000);
  fleet.start(0);
  fleet.run_for(1min);
  REQUIRE(pair.view(1, 0).sync_problem == node::SyncProblem::no_space);
  SUBCASE("the peer was full") { measure(0, 10'000); }
  SUBCASE("the peer has refused it") {
    fleet.alter_frame = [](std::size_t, node::Frame& frame) {
      if (const auto* const rumours = std::get_if<gossip::Rumours>(&frame.body)) {
        for (const auto& one : *rumours->records) const_cast<core::Record&>(one.record).value = "?";
      }
    };
  }
  fleet.write(1, 0);
  fleet.run_for(1min);
  measure(0, 90'000'000);
  fleet.run_for(30s);
  CHECK(pair.holds(0, 0));
}

TEST_CASE("a full node recovers when the data fits again, although it has missed many writes") {
  Star pair{{.hosts = 2}};
  auto& fleet = pair.fleet;
  pair.fill(0, 0, 600, 1'000);
  fleet.run_for(10s);
  fleet.host(1).set_disk_size(100'000'000);  // From now on, bytes_used() is exact.
  fleet.host(1).set_disk_size(fleet.host(1).bytes_used() +
                              45'000);  // Less than half of its reserve.
  fleet.run_for(2s);
  REQUIRE(fleet.host(1).status()->is_disk_full);
  bool is_away = false;
  SUBCASE("it is linked") {}
  SUBCASE("it is away") { is_away = true; }
  if (is_away) fleet.kill(1);
  pair.fill(0, 1'000, 600, 150);
  fleet.run_for(5min);
  pair.fill(0, 0, 600, 10);
  if (is_away) {
    fleet.run_for(1s);
    fleet.kill(0);  // Now only a repair can bring the smaller values.
    fleet.start(1);
    fleet.run_for(2s);
    fleet.start(0);
  }
  fleet.run_for(90s);
  CHECK_FALSE(fleet.host(1).status()->is_disk_full);
  CHECK(pair.view(0, 1).is_equal());
}

TEST_CASE("a node replaces neighbours at the other site that confirm no writes") {
  Star sites{{.hosts = 24, .hosts_per_site = 12}};
  auto& fleet = sites.fleet;
  std::set<std::size_t> useless;
  for (std::size_t host = 12; host < 24; ++host) {
    if (sites.view(0, host).is_linked) useless.insert(host);
  }
  REQUIRE(useless.size() < 12);
  fleet.alter_frame = [&](std::size_t to, node::Frame& frame) {
    const auto* const rumours = std::get_if<gossip::Rumours>(&frame.body);
    for (const auto& one : rumours ? std::span{*rumours->records} : given_records(frame)) {
      if (useless.contains(to)) const_cast<core::Record&>(one.record).value = "?";
    }
  };
  node::LocalCall call;
  call.is_write = true;
  call.ack = node::Ack::two_sites;
  call.reply_to = fleet.reply_to(0);
  call.keys = {core::encode_key("k")};
  call.body = [](node::RecordAccess& records) {
    records.put(core::encode_key("k"), "v", 0);
    return core::Bytes{};
  };
  fleet.deliver(0, std::move(call));
  const auto is_ready = [&] {
    return fleet.host(0).status()->pairs.two_sites.state == node::PairStatus::State::ready;
  };
  fleet.run_for(3s);
  REQUIRE_FALSE(is_ready());
  CHECK(fleet.run_until(is_ready, 90s));
}

TEST_CASE_FIXTURE(Star, "a small repair waits for no large ones, and these take turns") {
  fleet.split(5);
  fleet.run_for(6min);
  for (std::size_t shop = 5; shop < 11; ++shop) {
    fleet.network().narrow(shop);
    fill(shop, shop * 10'000, 2'000, 2'000);
  }
  fleet.write(11, 1);
  fleet.write(0, 2);
  fleet.run_for(1min);
  fleet.network().block(11, 0);
  fleet.split(0);
  fleet.run_for(1min);
  fleet.network().unblock(11, 0);
  REQUIRE(fleet.run_until([&] { return view(0, 11).is_linked; }, 1min));
  fleet.run_for(15s);
  CHECK(holds(0, 1));
  CHECK(holds(11, 2));
  fleet.run_for(3min);
  for (std::size_t shop = 5; shop < 11; ++shop) CHECK(fleet.traffic[shop].records_sent > 0);
}

TEST_CASE_FIXTURE(Star, "shops with different backlogs do not wait for each other to upload") {
  fleet.split(7);
  fleet.run_for(6min);
  fill(0, 100'000, 5'000, 2'000);
  for (std::size_t shop = 7; shop < 12; ++shop) {
    fleet.network().narrow(shop);
    fill(shop, shop * 1'000'000, 2'500, 2'000);
  }
  fleet.run_for(1min);
  fleet.traffic.assign(fleet.size(), {});
  fleet.split(0);
  fleet.run_for(110s);
  for (std::size_t shop = 7; shop < 12; ++shop) CHECK(fleet.traffic[shop].records_sent > 0);
}

TEST_CASE("a link that is three quarters busy catches up while the writes go on") {
  Star star{{.hosts = 3, .offices = 1, .is_metered = true}};
  auto& fleet = star.fleet;
  fleet.network().narrow(2);
  std::size_t writer = 0;
  std::size_t key = 0;
  const auto write_for = [&](core::Duration time) {
    for (const auto end = fleet.now() + time; fleet.now() < end; fleet.run_for(250ms))
      fleet.write_large(writer, ++key, 2'200);
  };
  const auto outage = [&] {
    fleet.split(2);
    write_for(40s);
    fleet.split(0);
  };
  SUBCASE("after an outage") { outage(); }
  SUBCASE("after an outage, with forwarded writes") {
    writer = 1;
    outage();
  }
  SUBCASE("after a burst") {
    while (key < 150) fleet.write_large(writer, ++key, 2'200);
  }
  write_for(10min);
  const auto repaired = fleet.records_repaired;
  write_for(1min);
  CHECK(fleet.records_repaired - repaired < 30);  // Of 240. The link still works in rounds.
  CHECK(star.holds(2, key - 40));
}

TEST_CASE("a large value crosses a slow link once, while records age") {
  Star pair{{.hosts = 2}};
  auto& fleet = pair.fleet;
  fleet.set_max_ttl(0, 600);
  fleet.run_for(5s);
  for (std::size_t key = 10; key < 70; ++key) {
    if (key == 11) fleet.lose_power(1);
    fleet.write(0, key);
    fleet.erase(0, key);
    fleet.run_for(10s);
  }
  fleet.write_large(0, 1, 2'000'000);
  fleet.run_for(1s);
  fleet.lose_power(0);
  fleet.network().narrow(1);
  fleet.traffic[1] = {};
  for (const std::size_t host : {0U, 1U}) fleet.start(host);
  CHECK(fleet.run_until([&] { return pair.holds(1, 1); }, 4min));
  CHECK(fleet.traffic[1].bytes_received < 3'000'000);
}

TEST_CASE("one repair brings a value that takes longer than the repair's timeouts") {
  Star pair{{.hosts = 2}};
  auto& fleet = pair.fleet;
  fleet.lose_power(1);
  fleet.write_large(0, 1, 8'000'000);
  fleet.run_for(1s);
  fleet.lose_power(0);
  fleet.network().narrow(1);
  fleet.traffic[1] = {};
  for (const std::size_t host : {0U, 1U}) fleet.start(host);
  CHECK(fleet.run_until([&] { return pair.holds(1, 1); }, 13min));
  CHECK(fleet.traffic[1].bytes_received < 10'000'000);
  for (const std::size_t host : {0U, 1U})
    CHECK(fleet.host(host).status()->counters.sessions_failed == 0);
}

TEST_CASE("no message is lost between offices when their link is cut, or their relay freezes") {
  Star star{{.hosts = 12, .offices = 2}};
  auto& fleet = star.fleet;
  fleet.deliver(1, node::Listen{.to_publications = true});
  const auto relay = std::ranges::min(std::views::iota(2UZ, fleet.size()), {},
                                      [&](auto host) { return fleet.host(host).id(); });
  for (int second = 0; second < 120; ++second) {
    if (second == 5) fleet.network().block(0, 1);
    if (second == 60)
      fleet.deliver(relay, node::LocalAdmin{fleet.reply_to(relay), node::LocalAdmin::Act::freeze});
    fleet.deliver(0, node::Publish{"news", "1"});
    fleet.run_for(1s);
  }
  CHECK(fleet.published.size() == 120);
}

TEST_CASE("no message is lost behind a host that dies") {
  Star mesh{{.hosts = 30}};
  auto& fleet = mesh.fleet;
  for (std::size_t host = 1; host < 25; ++host)
    fleet.deliver(host, node::Listen{.to_publications = true});
  std::string all;
  for (std::size_t number = 0; number < 100; ++number) {
    for (std::size_t host = 25; number == 20 && host < 30; ++host) fleet.lose_power(host);
    fleet.write(0, number);
    fleet.deliver(0, node::Publish{"news", std::format("{} ", number)});
    all += std::format("{} ", number);
    fleet.run_for(200ms);
  }
  fleet.run_for(40s);
  std::map<std::size_t, std::string> heard;
  for (const auto& [host, text] : fleet.published) heard[host] += text;
  for (std::size_t host = 1; host < 25; ++host) CHECK(heard[host] == all);
}

}
}
