#include "telemetry/link_costs.h"

#include <doctest/doctest.h>

namespace starling::telemetry::link_costs_test {
namespace {

using namespace std::chrono_literals;

constexpr core::NodeId office{2};
constexpr double minutes_of_month = 30 * 24 * 60;

struct Shop {
  Shop() {
    members[0].id = office;
    members[0].is_linked = members[0].is_metered = true;
  }

  void catch_up() {
    members[0].equal_at = core::Cut{1};
    costs.add({{office, {}}}, members, now);
  }
  void receive(std::uint64_t bytes_per_minute, core::Duration duration) {
    for (const auto end = now + duration; now < end;)
      costs.add({{office, {.in = bytes_per_minute}}}, members, now += 1min);
  }
  reports::LinkCost cost() const { return costs.by_peer().at(office); }
  doctest::Approx estimate() const {
    return doctest::Approx{static_cast<double>(cost().monthly_bytes.value())}.epsilon(0.02);
  }

  std::vector<node::MemberStatus> members{1};
  LinkCosts costs;
  core::Instant now{};
};

TEST_CASE_FIXTURE(Shop, "steady traffic has the same estimate from the fifth minute on") {
  catch_up();
  receive(1000, 4min);
  CHECK_FALSE(cost().monthly_bytes.has_value());
  for (auto more = 1min; more < 1000h; more *= 2) {
    receive(1000, more);
    CHECK(estimate() == 1000 * minutes_of_month);
  }
  CHECK(cost().observed < 8 * 24h);
}

TEST_CASE_FIXTURE(Shop, "a first sync is counted, but not extrapolated") {
  receive(1'000'000, 50min);
  CHECK_FALSE(cost().monthly_bytes.has_value());
  catch_up();
  receive(1000, 5min);
  CHECK(cost().traffic.in == 50'005'000);
  CHECK(estimate() == 1000 * minutes_of_month);
}

TEST_CASE_FIXTURE(Shop, "a link that never catches up gets an estimate after an hour") {
  receive(1'000'000, 62min);
  CHECK(estimate() == 1'000'000 * minutes_of_month);
}

TEST_CASE_FIXTURE(Shop, "a single import counts once") {
  catch_up();
  receive(1000, 3min);
  receive(10'000'000, 2min);
  receive(1000, 3min);
  CHECK(estimate() == 20'000'000 + 1000 * minutes_of_month);
}

TEST_CASE_FIXTURE(Shop, "after a week, a nightly import counts for every night") {
  catch_up();
  for (int day = 0; day < 8; ++day) {
    receive(10'000'000, 1min);
    receive(0, 24h - 1min);
  }
  CHECK(estimate() == 30 * 10'000'000);
}

TEST_CASE_FIXTURE(Shop, "the counts outlive the link, and end with the membership") {
  members[0].is_metered = false;
  receive(1, 1min);
  members[0].is_metered = true;
  receive(20, 1min);
  members[0].is_linked = members[0].is_metered = false;
  receive(300, 1min);
  CHECK(cost().is_metered);
  CHECK(cost().traffic.in == 321);
  members.clear();
  receive(4000, 1min);
  CHECK(costs.by_peer().empty());
  CHECK(costs.metered().in == 320);
}

}
}
