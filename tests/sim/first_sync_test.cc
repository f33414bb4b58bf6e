// The first sync of a shop, and the catch-up after a start, end under hard conditions, and not
// before the data is there.

#include <doctest/doctest.h>

#include <chrono>
#include <variant>

#include "sim/fleet.h"

namespace starling::sim::first_sync_test {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t keys = 5'000;

void fill_office(Fleet& fleet) {
  for (std::size_t key = 0; key < keys; ++key) {
    fleet.write(0, key);
    if (key % 100 == 0) fleet.run_for(50ms);
  }
}

void check_first_sync_on_busy_line(std::size_t members, std::uint64_t max_ttl_seconds) {
  Fleet fleet{{.hosts = members + 1, .offices = 1}};
  fleet.found(members);
  fleet.run_for(20s);
  if (max_ttl_seconds > 0) fleet.set_max_ttl(0, max_ttl_seconds);
  fleet.write(0, keys);
  fill_office(fleet);
  fleet.erase(0, keys);
  REQUIRE(fleet.run_until([&] { return fleet.host(0).status()->horizon > core::Hlc{}; }, 10min));
  fleet.lose_power(1);

  const auto shop = members;
  auto write_while_loading = [&, written = std::size_t{0}](core::Duration timeout) mutable {
    const auto deadline = fleet.now() + timeout;
    while (fleet.host(shop).node().is_loading() && fleet.now() < deadline) {
      fleet.write(0, ++written * 37 % keys);
      fleet.run_for(50ms);
    }
  };
  fleet.network().narrow(shop);
  fleet.invite(shop);
  write_while_loading(20s);
  fleet.lose_power(shop);
  fleet.start(shop);
  CHECK(fleet.host(shop).node().is_loading());
  write_while_loading(5min);

  fleet.kill(0);
  fleet.lose_power(shop);
  fleet.start(shop);
  fleet.run_for(2s);
  CHECK_FALSE(fleet.host(shop).node().is_loading());
  fleet.run_for(5s);  // It looks for a member that could send it more.
  CHECK(fleet.host(shop).status()->why_not_ready() == "");
  CHECK(fleet.host(shop).status()->keys[0] == keys);
}

TEST_CASE("a first sync ends despite a slow link, steady writes, power cuts and an absent member") {
  SUBCASE("in a small star") { check_first_sync_on_busy_line(3, 0); }
  SUBCASE("in a large star") { check_first_sync_on_busy_line(11, 0); }
  SUBCASE("with a maximum TTL") { check_first_sync_on_busy_line(3, 900); }
}

TEST_CASE("a first sync that lacks disk space says so, and ends when there is room") {
  Fleet fleet{{.hosts = 2}};
  fleet.found(1);
  fleet.run_for(5s);
  fill_office(fleet);
  auto& shop = fleet.host(1);
  shop.set_disk_size(Host::disk_size_for(0));
  fleet.network().narrow(1);
  fleet.invite(1);
  fleet.run_for(2min);
  CHECK(shop.status()->why_not_ready().contains("disk"));
  shop.set_disk_size({});
  CHECK(fleet.run_until([&] { return shop.status()->is_ready(); }, 3min));
}

// Host 1 starts, and has missed a value that only a repair can bring.
struct Return {
  explicit Return(std::size_t values = 1) {
    fleet.found(2);
    fleet.run_for(10s);
    fleet.kill(1);
    for (std::size_t key = 0; key < values; ++key) {
      fleet.write_large(0, key, 80 * Network::narrow_bytes_per_second);
      fleet.run_for(1s);
    }
    fleet.kill(0);
    fleet.start(0);
    fleet.run_for(10s);
    fleet.start(1);
  }

  void refuse_repairs(reconcile::Verdict verdict) {
    fleet.alter_frame = [verdict](std::size_t, node::Frame& frame) {
      auto* const message = std::get_if<reconcile::Message>(&frame.body);
      if (auto* const probe = std::get_if<reconcile::Probe>(message)) ++probe->digest_version;
      if (auto* const reply = std::get_if<reconcile::ProbeReply>(message)) reply->verdict = verdict;
    };
  }
  bool is_ready_within(core::Duration timeout) {
    return fleet.run_until([&] { return fleet.host(1).status()->is_ready(); }, timeout).has_value();
  }
  bool has_value() { return fleet.host(1).status()->keys[0] == 1; }

  Fleet fleet{{.hosts = 2}};
};

TEST_CASE_FIXTURE(Return, "a catch-up waits for a repair that takes over a minute") {
  SUBCASE("the member is busy") { refuse_repairs(reconcile::Verdict::busy); }
  SUBCASE("the first record is slow to arrive") { fleet.network().narrow(1); }
  CHECK_FALSE(is_ready_within(75s));
  fleet.alter_frame = {};
  CHECK(is_ready_within(1min));
  CHECK(has_value());
}

TEST_CASE("a catch-up waits for as long as missed writes arrive") {
  Return slow{13};
  slow.fleet.network().narrow(1);
  CHECK_FALSE(slow.is_ready_within(16min));
  CHECK(slow.is_ready_within(10min));
  CHECK(slow.fleet.host(1).status()->keys[0] == 13);
}

TEST_CASE_FIXTURE(Return, "a catch-up ends although no repair ever runs") {
  SUBCASE("the member refuses") {
    refuse_repairs(reconcile::Verdict::foreign);
    CHECK_FALSE(is_ready_within(55s));
  }
  SUBCASE("the member stays busy") {
    refuse_repairs(reconcile::Verdict::busy);
    CHECK_FALSE(is_ready_within(15min - 5s));
  }
  CHECK(is_ready_within(15s));
  CHECK_FALSE(has_value());
}

}
}
