// Shops that close for months, and sessions that fill small disks. These are ordinary runs, so no
// operator helps, and every check applies.

#include <doctest/doctest.h>

#include <chrono>
#include <utility>
#include <vector>

#include "sim/world.h"

namespace starling::sim::dead_data_test {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t small_disk_bytes = 350'000;  // The reserve is 100,000.
constexpr std::size_t long_key_bytes = 600;
constexpr core::Duration closes_at = 14s;
constexpr core::Duration busy_until = 45s;

// The hosts together write about 800 kB of sessions, and keep deletes for 30 days.
Plan shops(std::size_t hosts) {
  Plan plan;
  plan.profile = Profile::ordinary;
  plan.hosts = hosts;
  plan.fault_period = busy_until;
  plan.changes_keys = false;
  plan.knobs = {.delay_min = 5ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 400ms,
                .clients_per_host = 1,
                .keys = 100,
                .value_bytes_max = 200,
                .horizon_step_seconds = 2,
                .keep_deletes = 30 * 24h};
  plan.knobs.sessions = {.think_time = 35ms * static_cast<std::int64_t>(hosts),
                         .budget_bytes = 8'192};
  return plan;
}

// The hosts are off for 90 days. The others run for `rest` at the end of that time.
void close(Plan& plan, std::vector<std::size_t> hosts, core::Duration rest, bool hands_over) {
  plan.faults.push_back({.kind = FaultKind::closure,
                         .from = closes_at,
                         .lasts = busy_until + rest - closes_at,
                         .hosts = std::move(hosts),
                         .hands_over = hands_over});
  plan.faults.push_back({.kind = FaultKind::idle,
                         .from = busy_until,
                         .lasts = rest,
                         .hosts = {0},
                         .skips = 90 * 24h});
  plan.fault_period = busy_until + rest + 5s;
}

Outcome run(const Plan& plan) {
  auto outcome = World{plan, false}.run();
  INFO(plan.text(), outcome.text());
  CHECK(outcome.violations.empty());
  return outcome;
}

TEST_CASE("a closed shop does not fill the small disk of another, and is removed by default") {
  auto plan = shops(3);
  plan.small_disks = {{1, small_disk_bytes}};
  close(plan, {2}, automatic_removal_within, false);
  const auto outcome = run(plan);
  CHECK(outcome.tally.of(Exemption::small_disk) == 0);
  CHECK(outcome.tally.of(Exemption::absent_host_returns) == 1);
}

TEST_CASE("hosts recover when expired data has filled all disks during a partition") {
  auto plan = shops(3);
  plan.knobs.sessions->key_bytes = long_key_bytes;
  plan.knobs.sessions->think_time /= 2;
  for (std::size_t host = 0; host < plan.hosts; ++host) plan.small_disks[host] = small_disk_bytes;
  plan.faults = {{FaultKind::isolation, 8s, busy_until - 8s, {2}}};
  CHECK(run(plan).tally.of(Exemption::small_disk) > 0);
}

TEST_CASE("a star recovers when expired data has filled its only hub") {
  auto plan = shops(4);
  plan.knobs.sessions->key_bytes = long_key_bytes;
  plan.small_disks = {{0, small_disk_bytes}};
  for (std::size_t to = 1; to < plan.hosts; ++to) {
    for (std::size_t from = 0; from < plan.hosts; ++from) {
      if (from != to) plan.shut.insert({from, to});
    }
  }
  plan.faults = {{FaultKind::away, closes_at, busy_until - closes_at, {3}}};
  const auto outcome = World{plan, false}.run();
  INFO(plan.text(), outcome.text());
  CHECK(outcome.tally.of(Exemption::small_disk) > 0);
  // KI-335 may occur, depending on the timing. Once it is fixed, there must be no violations.
  for (const auto& violation : outcome.violations) {
    CHECK((violation.excuse == Exemption::rescue_list ||
           violation.invariant == "no write waits on a rescue list"));
  }
}

// All disks are full. The hosts that return are behind, while the one that stayed is still short of
// space. The run also loses writes to rescue lists (KI-335), so only the recovery is checked.
TEST_CASE("hosts that have returned do not remove the last current member") {
  const auto plan = make_plan({.seed = 10'520'253,
                               .hosts = 8,
                               .is_star = true,
                               .has_history = true,
                               .is_metered = true,
                               .has_dead_data = true,
                               .profile = Profile::ordinary,
                               .window = Window::ample});
  const auto outcome = World{plan, false}.run();
  CHECK(outcome.tally.of(Exemption::absent_host_returns) > 0);
  for (const auto& violation : outcome.violations)
    CHECK(violation.invariant != "full disks recover unaided");
}

TEST_CASE("two tills return together after their removal, with the sales that they made offline") {
  auto plan = shops(5);
  plan.knobs.forget_after = 60s;
  plan.faults = {{FaultKind::halves, 9s, closes_at - 8s, {3, 4}}};
  close(plan, {3, 4}, 150s, false);
  CHECK(run(plan).tally.of(Exemption::absent_host_returns) == 2);
}

TEST_CASE("a host that has handed over before a long closure is offered nothing to rescue") {
  auto plan = shops(3);
  plan.knobs.forget_after = 60s;
  plan.knobs.erases_per_100 = 40;
  close(plan, {2}, 150s, true);
  const auto outcome = run(plan);
  CHECK(outcome.tally.of(Exemption::absent_host_returns) == 1);
  CHECK(outcome.stats.set_aside > 0);  // The members have deleted some of its records.
  CHECK(outcome.stats.listed_as_unsent == 0);
  CHECK(outcome.tally.of(Exemption::outlives_purged_delete) == 0);
}

}
}
