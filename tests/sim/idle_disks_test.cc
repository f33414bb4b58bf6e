// An idle node leaves its disk alone, and what must work as before while it rests.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <variant>
#include <vector>

#include "core/key.h"
#include "sim/fleet.h"

namespace starling::sim::idle_disks_test {
namespace {

using namespace std::chrono_literals;

// A pair, a mesh, a star and a large star. Host 0 is the office of a star.
std::vector<FleetOptions> shapes() {
  std::vector<FleetOptions> all;
  for (const bool is_metered : {false, true}) {
    for (const auto& [hosts, offices] : {std::array{2U, 0U}, {3U, 0U}, {4U, 1U}, {12U, 1U}})
      all.push_back(
          {.hosts = hosts, .offices = offices, .has_history = true, .is_metered = is_metered});
  }
  return all;
}

struct IdleFleet : Fleet {
  explicit IdleFleet(const FleetOptions& options) : Fleet{options} {
    found(options.hosts);
    run_for(1min);
    for (std::size_t key = 0; key < 4; ++key) write(key % size(), key);
    run_for(3min);
    REQUIRE(is_equal());
  }
  std::size_t last() const { return size() - 1; }
  core::Cut cut() { return core::cut_of(host(0).node_time()); }
  // The next lease is then a minute away.
  void run_to_end_of_rest() {
    run_for(20min);
    run_for(std::chrono::seconds{(1140 - cut().second % 600) % 600});
  }
  bool shows_all_equal() {
    return count([](Host& one) {
             return !std::ranges::all_of(one.status()->members, [](const auto& member) {
               return member.is_self || member.is_equal();
             });
           }) == 0;
  }
  bool has_tombstones() {
    return count([](Host& one) { return one.status()->tombstones > 0; }) > 0;
  }
  // The most batches that one host writes while `meanwhile` runs.
  std::uint64_t batches_in(const auto& meanwhile) {
    std::vector<std::uint64_t> before;
    for (std::size_t i = 0; i < size(); ++i) before.push_back(host(i).batches_written());
    meanwhile();
    std::uint64_t most = 0;
    for (std::size_t i = 0; i < size(); ++i)
      most = std::max(most, host(i).batches_written() - before[i]);
    return most;
  }
};

TEST_CASE("an idle node writes once in ten minutes, and shows all members as in sync") {
  for (const auto& shape : shapes()) {
    INFO(shape.hosts, " hosts, metered: ", shape.is_metered);
    IdleFleet fleet{shape};
    const auto key = core::encode_key("session");
    fleet.call(0, key, [key](node::RecordAccess& records) {
      records.put(key, "value", records.now_ms() + 86'400'000);
    });
    fleet.run_for(10min);
    const auto batches = fleet.batches_in(
        [&] { CHECK_FALSE(fleet.run_until([&] { return !fleet.shows_all_equal(); }, 30min)); });
    CHECK(batches == 3);
  }
}

TEST_CASE("distant members stay in sync while they rest and the office does not") {
  for (const bool is_metered : {false, true}) {
    CAPTURE(is_metered);
    IdleFleet fleet{{.hosts = 4, .offices = 1, .is_metered = is_metered}};
    const auto view = [&] {
      const auto members = fleet.host(1).status()->members;
      return *std::ranges::find(members, fleet.host(2).id(), &node::MemberStatus::id);
    };
    const auto before = fleet.host(1).batches_written();
    for (int restart = 0; restart < 30; ++restart) {
      fleet.kill(3);
      fleet.start(3);
      REQUIRE_FALSE(fleet.run_until([&] { return !view().is_equal(); }, 25s));
    }
    CHECK(fleet.host(1).batches_written() - before < 10);
  }
}

TEST_CASE("a purge that falls due during a rest is as fast as any other") {
  for (auto shape : shapes()) {
    INFO(shape.hosts, " hosts, metered: ", shape.is_metered);
    shape.keep_deletes = 21min;
    IdleFleet fleet{shape};
    fleet.run_to_end_of_rest();
    fleet.erase(fleet.last(), 0);
    fleet.run_for(3min);
    CHECK(fleet.batches_in([&] { fleet.run_for(17min); }) <= 2);
    REQUIRE(fleet.has_tombstones());
    CHECK(fleet.run_until([&] { return !fleet.has_tombstones(); }, shape.is_metered ? 6min : 4min));
    fleet.run_for(5min);
    CHECK(fleet.batches_in([&] { fleet.run_for(10min); }) == 1);
  }
}

TEST_CASE("nodes rest while an absent member holds up a purge, and purge soon after its return") {
  for (const auto& shape : shapes()) {
    INFO(shape.hosts, " hosts, metered: ", shape.is_metered);
    IdleFleet fleet{shape};
    fleet.lose_power(fleet.last());
    fleet.erase(0, 0);
    fleet.run_for(25min);
    CHECK(fleet.batches_in([&] { fleet.run_for(1h); }) <= 8);
    REQUIRE(fleet.has_tombstones());
    fleet.start(fleet.last());
    CHECK(fleet.run_until([&] { return !fleet.has_tombstones(); }, shape.is_metered ? 5min : 3min));
  }
}

TEST_CASE("a host that loses power during a rest may start with an old date") {
  for (const auto& shape : shapes()) {
    INFO(shape.hosts, " hosts, metered: ", shape.is_metered);
    IdleFleet fleet{shape};
    fleet.run_to_end_of_rest();
    const auto shop = fleet.last();
    const auto lost_at = fleet.host(shop).node_time();
    fleet.lose_power(shop);
    fleet.split(shop);
    fleet.host(shop).step_clock(-86'400'000);
    fleet.start(shop);
    fleet.run_for(5s);
    REQUIRE(fleet.host(shop).node_time().ms() + 480'000 < lost_at.ms());
    fleet.erase(shop, 0);
    fleet.write(shop, 9);
    CHECK(fleet.host(0).status()->completeness < fleet.host(shop).node_time());

    fleet.run_for(1min);
    fleet.split(0);
    fleet.run_for(8min);
    CHECK(fleet.is_equal());
    CHECK_FALSE(fleet.has_tombstones());
    CHECK(fleet.audit() == std::vector<std::string>{});
  }
}

TEST_CASE("gaps and outages in the history begin with the last contact, not with the rest") {
  for (const bool is_metered : {false, true}) {
    CAPTURE(is_metered);
    IdleFleet fleet{{.hosts = 3, .offices = 1, .has_history = true, .is_metered = is_metered}};
    fleet.run_to_end_of_rest();
    // On metered links, each of the two hops takes up to 20 s, and frontiers are rounded to 30 s.
    const core::Cut earliest{fleet.cut().second - (is_metered ? 75 : 20)};
    fleet.split(2);
    fleet.run_for(2min);
    for (int version = 0; version < 2; ++version) {
      fleet.write(2, 0);
      fleet.run_for(5s);
    }
    fleet.kill(2);  // Its rumours are lost.
    fleet.split(0);
    fleet.start(2);
    REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 2min));
    for (const std::size_t host : {0U, 1U}) {
      const auto gaps = fleet.host(host).node().circumstances().ledger.gaps;
      REQUIRE_FALSE(gaps.empty());
      CHECK(gaps.back().cuts.first >= earliest);
    }
    const auto outages = fleet.host(2).node().circumstances().ledger.outages;
    REQUIRE_FALSE(outages.empty());
    CHECK(outages.back().cuts.first >= earliest);
    CHECK(outages.back().cuts.first.second <= earliest.second + 80);
  }
}

}
}
