#include "node/overlay/link_economy.h"

#include <doctest/doctest.h>

#include <chrono>
#include <map>
#include <vector>

namespace starling::node::link_economy_test {
namespace {

using namespace std::chrono_literals;
using membership::Role;

constexpr core::NodeId office{1};
constexpr core::NodeId second_office{2};
constexpr core::NodeId lower{4};
constexpr core::NodeId self{5};
constexpr core::NodeId higher{6};

// A ready spoke in a small cluster.
struct Spoke {
  struct Peer {
    Role role = Role::spoke;
    bool is_metered = false;
    LinkUse use{};
  };

  void link_to_hub(core::NodeId hub) { peers[hub] = {.role = Role::hub, .is_metered = true}; }
  void hear_offer(core::NodeId till, Uplink uplink) {
    peers[till] = {.use = {.uplink = uplink, .hubs = {office}}};
  }
  LinkEconomy& reviewed() {
    static_cast<void>(economy.set_health(health, now));
    std::vector<LinkEconomy::Link> links;
    for (const auto& [id, peer] : peers)
      links.push_back({id, peer.role, peer.is_metered, peer.use});
    economy.review(Role::spoke, false, links, now);
    return economy;
  }

  LinkEconomy economy{self};
  LinkEconomy::Health health{.fitness = Uplink::ready, .is_ready = true};
  std::map<core::NodeId, Peer> peers;
  core::Instant now{};
};

TEST_CASE_FIXTURE(Spoke, "of two hosts with a link to the hub, the lower id is the gateway") {
  link_to_hub(office);
  hear_offer(higher, Uplink::ready);
  CHECK_FALSE(reviewed().gateway());
  hear_offer(lower, Uplink::ready);
  CHECK(reviewed().gateway() == lower);
  CHECK(economy.is_spared(office, Role::hub));
}

TEST_CASE_FIXTURE(Spoke, "a host keeps its gateway for as long as the offer stands") {
  hear_offer(higher, Uplink::ready);
  CHECK(reviewed().gateway() == higher);
  link_to_hub(office);
  CHECK(reviewed().gateway() == higher);
  hear_offer(higher, Uplink::none);
  CHECK_FALSE(reviewed().is_spared(office, Role::hub));
}

TEST_CASE_FIXTURE(Spoke, "a host dials the hubs that its gateway does not reach") {
  hear_offer(lower, Uplink::ready);
  CHECK(reviewed().is_spared(office, Role::hub));
  CHECK_FALSE(economy.is_spared(second_office, Role::hub));
}

TEST_CASE_FIXTURE(Spoke, "only a host that is not ready waits for a gateway that is starting") {
  hear_offer(lower, Uplink::starting);
  CHECK_FALSE(reviewed().gateway());
  health = {.fitness = Uplink::starting, .needs_own_links = true};
  CHECK(reviewed().awaits_gateway());
  CHECK_FALSE(economy.is_spared(office, Role::hub));
  CHECK(economy.is_repaired_by_gateway(office, Role::hub));
}

TEST_CASE_FIXTURE(Spoke, "a host gives up a gateway with which replication keeps failing") {
  hear_offer(lower, Uplink::ready);
  health.troubled = {lower};
  CHECK(reviewed().gateway() == lower);
  now += 30s;
  CHECK_FALSE(reviewed().gateway());
}

TEST_CASE_FIXTURE(Spoke, "writes for two hosts never depend on a single link") {
  health.needs_second_host = true;
  hear_offer(lower, Uplink::ready);
  CHECK_FALSE(reviewed().is_spared(office, Role::hub));
  peers[higher] = {};
  CHECK(reviewed().is_spared(office, Role::hub));
}

TEST_CASE_FIXTURE(Spoke, "two spokes do without their metered link only while they share a hub") {
  link_to_hub(office);
  peers[lower] = {.is_metered = true, .use = {.hubs = {second_office}}};
  CHECK_FALSE(reviewed().is_spared(lower, Role::spoke));
  peers[lower].use.hubs = {office, second_office};
  CHECK(reviewed().is_spared(lower, Role::spoke));
  peers.erase(lower);
  CHECK(reviewed().is_spared(lower, Role::spoke));
  peers.erase(office);
  CHECK(reviewed().is_spared(lower, Role::spoke));
  now += 10s;
  CHECK(economy.is_review_due(now));
  CHECK_FALSE(reviewed().is_spared(lower, Role::spoke));
}

TEST_CASE_FIXTURE(Spoke, "nothing is kept about a spoke that was removed while it was alive") {
  link_to_hub(office);
  for (const auto id : {lower, higher}) peers[id] = {.is_metered = true, .use = {.hubs = {office}}};
  reviewed();
  for (const auto id : {lower, higher}) peers.erase(id);
  economy.on_roster(std::vector{office, self, higher});
  CHECK_FALSE(reviewed().is_spared(lower, Role::spoke));
  CHECK(economy.is_spared(higher, Role::spoke));
}

}
}
