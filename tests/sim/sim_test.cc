// Runs simulated clusters, each with its own faults, on all cores. `tools/dev soak` runs thousands.

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "sim/world.h"
#include "transport/limits.h"

// As in sim_main.cc, for all tests of this program.
extern "C" int fsync(int) { return 0; }

namespace starling::sim::sim_test {
namespace {

struct Sum {
  std::vector<std::string> failures;
  RunStats stats;
  std::uint64_t calm = 0;
  Tally tally;
};

void add(Sum& sum, const Outcome& outcome) {
  if (!outcome.violations.empty()) sum.failures.push_back(outcome.text() + outcome.plan.command());
  const auto& one = outcome.stats;
  auto& all = sum.stats;
  all.acknowledged += one.acknowledged;
  all.may_be_lost += one.may_be_lost;
  all.records_repaired += one.records_repaired;
  all.records_by_rumour += one.records_by_rumour;
  all.versions_skipped += one.versions_skipped;
  all.coverage_proofs += one.coverage_proofs;
  all.future_records += one.future_records;
  all.corrupt_found += one.corrupt_found;
  all.refused += one.refused;
  all.crashes += one.crashes;
  all.root_checks += one.root_checks;
  all.horizon_moves += one.horizon_moves;
  all.purged += one.purged;
  all.corrections += one.corrections;
  all.keys_changed += one.keys_changed;
  all.conflicts += one.conflicts;
  all.siblings += one.siblings;
  all.typed_commands += one.typed_commands;
  all.typed_reads_judged += one.typed_reads_judged;
  all.elements += one.elements;
  all.cuts_under_load += one.cuts_under_load;
  all.cuts_beyond_seconds += one.cuts_beyond_seconds;
  all.concurrent_undos += one.concurrent_undos;
  all.undos_interrupted += one.undos_interrupted;
  sum.calm += outcome.plan.is_calm ? 1 : 0;
  sum.tally += outcome.tally;
}

Sum run_seeds(std::uint64_t first, std::uint64_t last, std::size_t hosts, bool is_steady = false) {
  Sum sum;
  std::mutex mutex;
  std::atomic<std::uint64_t> next = first;
  const auto work = [&] {
    for (auto seed = next++; seed <= last; seed = next++) {
      const auto outcome = World{make_plan({.seed = seed,
                                            .hosts = hosts,
                                            .is_steady = is_steady,
                                            .has_history = true,
                                            .window = std::nullopt}),
                                 false}
                               .run();
      const std::scoped_lock lock{mutex};
      add(sum, outcome);
    }
  };
  std::vector<std::thread> threads;
  const auto cores = std::max(1u, std::thread::hardware_concurrency());
  for (unsigned i = 0; i < cores; ++i) threads.emplace_back(work);
  for (auto& thread : threads) thread.join();
  return sum;
}

void expect_all_kept(const Sum& sum) {
  for (const auto& failure : sum.failures) MESSAGE(failure);
  CHECK(sum.failures.empty());
  MESSAGE((sum.tally.summary() + "\n" + sum.tally.text()));
  CHECK(sum.tally.broken_ceilings() == 0);
}

TEST_CASE("70 clusters of four hosts keep all promises and reach every rare path") {
  const auto sum = run_seeds(1, 70, 4);
  expect_all_kept(sum);
  // A path that no run reached was not tested.
  CHECK(sum.stats.acknowledged > 25'000);
  CHECK(sum.stats.may_be_lost > 0);
  CHECK(sum.stats.records_repaired > 0);
  CHECK(sum.stats.records_by_rumour > 0);
  CHECK(sum.stats.future_records > 0);
  CHECK(sum.stats.corrupt_found > 0);
  CHECK(sum.stats.refused > 0);
  CHECK(sum.stats.crashes > 0);
  CHECK(sum.stats.root_checks > 200);
  CHECK(sum.stats.horizon_moves > 500);
  CHECK(sum.stats.purged > 5'000);
  CHECK(sum.stats.corrections > 0);
  CHECK(sum.calm > 5);
  CHECK(sum.stats.conflicts > 500);
  CHECK(sum.stats.siblings > 500);
  CHECK(sum.stats.typed_commands > 5'000);
  CHECK(sum.stats.typed_reads_judged > 5'000);
  CHECK(sum.stats.elements > 250);
  CHECK(sum.tally.of(Basis::delete_entries) > sum.tally.of(Exemption::false_delete_conflict) + 25);
  CHECK(sum.stats.keys_changed > 50);
  CHECK(sum.tally.of(Basis::cuts) > 500);
  CHECK(sum.tally.of(Basis::undos) > 40);
  CHECK(sum.tally.of(Basis::undone_keys) > 500);
  CHECK(sum.stats.cuts_under_load > 2);
  CHECK(sum.stats.cuts_beyond_seconds > 0);
  CHECK(sum.stats.concurrent_undos > 5);
  CHECK(sum.stats.undos_interrupted > 1);
}

TEST_CASE("30 clusters of two hosts keep all promises") { expect_all_kept(run_seeds(141, 170, 2)); }

TEST_CASE("one missing record shows among 1,000 busy keys, one and two hops from their writer") {
  using namespace std::chrono_literals;
  Plan plan;
  plan.hosts = 3;
  plan.fault_period = 10s;
  plan.knobs = {.delay_min = 20ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 1s,
                .clients_per_host = 1,
                .keys = 10,
                .erases_per_100 = 30,
                .horizon_step_seconds = 1};
  plan.shut = {{1, 2}, {2, 1}};
  for (const std::size_t deprived : {0, 2}) {
    plan.steady = {.writer = 1, .keys = 1'000, .pause = 4ms, .deprived = deprived};
    const auto outcome = World{plan, false}.run();
    INFO(outcome.text());
    CHECK(outcome.violations.empty());
  }
}

TEST_CASE("15 clusters make progress although their writers never pause") {
  const auto sum = run_seeds(201, 215, 3, true);
  expect_all_kept(sum);
  CHECK(sum.stats.versions_skipped > 500);
  CHECK(sum.stats.coverage_proofs > 10);
}

TEST_CASE("clusters of eleven hosts, which forward records, keep all promises") {
  expect_all_kept(run_seeds(1, 4, 11));
}

TEST_CASE("clocks that were ahead together cost no host its id, and no client a write") {
  for (const std::uint64_t seed : {1, 2, 3}) {
    auto plan = make_plan({.seed = seed, .hosts = 4, .fault_period = std::chrono::seconds{60}});
    plan.faults = {{.kind = FaultKind::clocks_ahead,
                    .from = std::chrono::seconds{12},
                    .lasts = std::chrono::seconds{25},
                    .hosts = {0, 1, 2, 3},
                    .step_ms = 3'600'000}};
    plan.is_calm = false;
    plan.knobs.loss_per_1000 = 0;
    const auto outcome = World{plan, false}.run();
    for (const auto& violation : outcome.violations) MESSAGE(violation.detail);
    CHECK(outcome.violations.empty());
    CHECK(outcome.stats.ids_changed == 0);
  }
}

TEST_CASE("what its writer had seen adds at most 40 bytes to a record that five hosts write") {
  auto plan = make_plan({.seed = 5, .hosts = 5, .fault_period = std::chrono::seconds{150}});
  plan.is_calm = true;
  plan.faults.clear();
  plan.knobs = {.delay_min = std::chrono::milliseconds{5},
                .link_queue_bytes_max = transport::limits::link_queue_bytes_max,
                .work_spread = std::chrono::milliseconds{1},
                .think_time = std::chrono::milliseconds{100},
                .clients_per_host = 2,  // 13 writes a second on each host.
                .keys = 1'000};
  const auto outcome = World{plan, false}.run();
  for (const auto& violation : outcome.violations) MESSAGE(violation.detail);
  CHECK(outcome.violations.empty());
  const auto& stats = outcome.stats;
  MESSAGE("bytes on average: " << stats.context_bytes / stats.records);
  CHECK(stats.records > 500);
  CHECK(stats.context_bytes > 0);
  CHECK(stats.context_bytes <= 40 * stats.records);
}

TEST_CASE("a healthy cluster corrects nothing in a day" * doctest::test_suite("long")) {
  auto plan = make_plan({.seed = 11, .hosts = 3, .fault_period = std::chrono::hours{24}});
  plan.is_calm = true;
  plan.changes_keys = false;  // They would change 12,000 times.
  plan.faults.clear();
  plan.knobs = {.delay_min = std::chrono::milliseconds{5},
                .link_queue_bytes_max = transport::limits::link_queue_bytes_max,
                .work_spread = std::chrono::milliseconds{1},
                .think_time = std::chrono::minutes{10},
                .clients_per_host = 1,
                .keys = 100};
  const auto outcome = World{plan, false}.run();
  for (const auto& violation : outcome.violations) MESSAGE(violation.detail);
  CHECK(outcome.violations.empty());
  CHECK(outcome.stats.corrections == 0);
}

TEST_CASE("in a short plan, too, each fault begins in time and ends after it has begun") {
  using namespace std::chrono_literals;
  for (std::uint64_t seed = 1; seed <= 500; ++seed) {
    const auto plan = make_plan({.seed = seed, .fault_period = std::chrono::seconds{7 + seed % 8}});
    for (const auto& fault : plan.faults) {
      REQUIRE(fault.from >= 0s);
      REQUIRE(fault.from <= plan.fault_period);
      REQUIRE(fault.lasts >= 0s);
    }
  }
}

TEST_CASE("plans draw each size of their range, and naming the drawn size gives the same plan") {
  std::set<std::size_t> sizes;
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    const auto plan = make_plan({.seed = seed});
    sizes.insert(plan.hosts);
    CHECK(make_plan({.seed = seed, .hosts = plan.hosts}).text() == plan.text());
  }
  CHECK(sizes == std::set<std::size_t>{2, 3, 4, 5, 6, 7, 8, 9});
}

TEST_CASE("the same seed gives the same trace, and another seed a different one") {
  const auto trace = [](std::uint64_t seed) {
    return World{make_plan({.seed = seed, .hosts = 4, .has_history = true}), false}.run().trace;
  };
  CHECK(trace(7) == trace(7));
  CHECK(trace(7) != trace(8));
}

}
}
