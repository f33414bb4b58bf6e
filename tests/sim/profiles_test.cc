// Each profile draws the faults of its class, and fails on exactly what that class promises.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <set>
#include <utility>

#include "sim/world.h"
#include "support/guards.h"

namespace starling::sim::profiles_test {
namespace {

using namespace std::chrono_literals;

// With every combination of --star, --steady and --pairs. Some are as short as --seconds allows.
std::vector<Plan> plans_of(Profile profile) {
  std::vector<Plan> plans;
  for (std::uint64_t seed = 1; seed <= 1'000; ++seed) {
    plans.push_back(make_plan({.seed = seed,
                               .fault_period = seed % 5 == 0 ? 7s : 0s,
                               .is_steady = (seed & 1) != 0,
                               .is_star = (seed & 2) != 0,
                               .has_pairs = (seed & 4) != 0,
                               .has_dead_data = true,
                               .profile = profile}));
  }
  return plans;
}

std::vector<Fault> accidents_of(const Plan& plan) {
  std::vector<Fault> accidents;
  std::ranges::copy_if(plan.faults, std::back_inserter(accidents), &Fault::is_accident);
  std::ranges::stable_sort(accidents, {}, &Fault::strikes_at);
  return accidents;
}

TEST_CASE("an ordinary plan has no accident") {
  for (const auto& plan : plans_of(Profile::ordinary)) REQUIRE(accidents_of(plan).empty());
}

TEST_CASE("an accident plan has exactly one, and each kind occurs") {
  std::set<FaultKind> kinds;
  for (const auto& plan : plans_of(Profile::accident)) {
    const auto accidents = accidents_of(plan);
    REQUIRE(accidents.size() == 1);
    kinds.insert(accidents.front().kind);
  }
  using enum FaultKind;
  CHECK(kinds == std::set{wipe, restore, put_back, clone, rot, clocks_ahead, forget, join_with_data,
                          expel, thief});
}

TEST_CASE("an overlapping accident strikes while the first one lasts, or its host is isolated") {
  for (const auto& plan : plans_of(Profile::overlapping)) {
    INFO(plan.text());
    const auto accidents = accidents_of(plan);
    REQUIRE(accidents.size() >= 2);
    const auto& first = accidents.front();
    const auto spans_all = [&](const Fault& fault) {
      return fault.from <= first.strikes_at() && accidents.back().strikes_at() < fault.ends_at();
    };
    const auto prevents_recovery = [&](const Fault& fault) {
      return fault.kind == FaultKind::isolation && fault.hosts.front() == first.hosts.back() &&
             spans_all(fault);
    };
    REQUIRE((spans_all(first) || std::ranges::any_of(plan.faults, prevents_recovery)));
  }
}

TEST_CASE("all faults end in time and name hosts that exist, and the profiles omit no kind") {
  std::set<FaultKind> kinds;
  for (const auto profile : profiles) {
    for (const auto& plan : plans_of(profile)) {
      INFO(plan.text());
      for (const auto& fault : plan.faults) {
        kinds.insert(fault.kind);
        REQUIRE(fault.from >= 0s);
        REQUIRE(fault.lasts >= 0s);
        REQUIRE(fault.ends_at() <= plan.fault_period);
        if (fault.forgery) {
          REQUIRE(fault.forgery->cut_off_for <= fault.lasts);
          REQUIRE(fault.forgery->accomplice + 1 == plan.hosts + plan.spares + plan.thieves);
        }
        const auto last = std::ranges::max(fault.hosts);
        REQUIRE(last < plan.hosts + plan.spares + plan.thieves);
        REQUIRE((last >= plan.hosts + plan.spares) == (fault.kind == FaultKind::thief));
      }
    }
  }
  CHECK(kinds.size() == static_cast<std::size_t>(FaultKind::join_with_data) + 1);
}

TEST_CASE("the replay line names the profile") {
  const auto plan = make_plan({.seed = 7,
                               .hosts = 3,
                               .is_star = true,
                               .has_history = true,
                               .has_dead_data = true,
                               .profile = Profile::accident});
  CHECK(plan.command() ==
        "tools/dev sim --seed 7 --nodes 3 --window none --faults accident --star");
  for (const auto profile : profiles) CHECK(profile_called(name_of(profile)) == profile);
  CHECK_FALSE(profile_called("all").has_value());
}

TEST_CASE("each profile runs with a star, steady writes and pairs") {
  for (const auto profile : profiles) {
    const auto plan = make_plan({.seed = 2,
                                 .hosts = 3,
                                 .fault_period = 15s,
                                 .is_steady = true,
                                 .is_star = true,
                                 .has_history = true,
                                 .has_pairs = true,
                                 .profile = profile});
    const auto outcome = World{plan, false}.run();
    INFO(plan.text(), outcome.text());
    CHECK(outcome.violations.empty());
    CHECK(outcome.stats.confirmed_by_pair > 0);
  }
}

// Two hosts and a spare. The faults need not fit the profile, so a test can provoke any violation.
Plan plan_with(Profile profile, std::vector<Fault> faults) {
  Plan plan;
  plan.profile = profile;
  plan.hosts = 2;
  plan.spares = 1;
  plan.fault_period = 25s;
  plan.changes_keys = false;
  plan.knobs = {.delay_min = 5ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 500ms,
                .clients_per_host = 1,
                .keys = 200,
                .horizon_step_seconds = 1};
  plan.faults = std::move(faults);
  return plan;
}

Outcome run(Profile profile, std::vector<Fault> faults, core::Guard without = core::Guard::none) {
  core::left_out = without;
  auto outcome = World{plan_with(profile, std::move(faults)), false}.run();
  core::left_out = core::Guard::none;
  return outcome;
}

bool has(const Violations& violations, Finding finding) {
  return std::ranges::contains(violations, finding, &Violation::finding);
}

TEST_CASE("no operator helps an ordinary run") {
  const Fault needs_invitation{FaultKind::forget, 6s, 10s, {1}};
  CHECK(run(Profile::accident, {needs_invitation}).violations.empty());
  CHECK(has(run(Profile::ordinary, {needs_invitation}).violations, Invariant::convergence));
}

TEST_CASE("a new id and a rescue list fail an ordinary run") {
  const std::vector<Fault> faults{{FaultKind::join, 3s, 1s, {2}},
                                  {FaultKind::isolation, 8s, 9s, {1}},
                                  {FaultKind::clocks_ahead, 9s, 6s, {1}, 72 * 3'600'000}};
  CHECK(run(Profile::accident, faults).violations.empty());
  const auto outcome = run(Profile::ordinary, faults);
  CHECK(has(outcome.violations, Invariant::ids_stay));
  CHECK(has(outcome.violations, Invariant::rescue_lists_stay_empty));
}

TEST_CASE("an exemption excuses nothing outside its profiles") {
  const std::vector<Fault> faults{{FaultKind::isolation, 6s, 10s, {1}},
                                  {FaultKind::wipe, 15s, 4s, {1}}};
  const auto allowed = run(Profile::accident, faults);
  CHECK(allowed.violations.empty());
  CHECK(allowed.tally.of(Exemption::lost_disk) > 0);
  const auto forbidden = run(Profile::ordinary, faults);
  CHECK(has(forbidden.violations, Exemption::lost_disk));
  CHECK(forbidden.tally.of(Exemption::lost_disk) == 0);
}

TEST_CASE("a host leaves without a loss, also if a partition delays that") {
  for (const auto isolated_for : {1s, 17s}) {
    const auto outcome = run(Profile::ordinary, {{FaultKind::leave, 4s, 8s, {2}},
                                                 {FaultKind::isolation, 8s, isolated_for, {2}}});
    INFO(outcome.text());
    CHECK(outcome.violations.empty());
    CHECK(outcome.tally.of(Basis::hosts) == 2);
  }
}

TEST_CASE("a host of a large cluster finds the others, although all have moved while it was off") {
  auto plan = plan_with(Profile::ordinary,
                        {{FaultKind::kill, 10s, 30s, {10}, 0, true},
                         {FaultKind::blackout, 12s, 2s, {0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, 0, true}});
  plan.hosts = 11;
  plan.fault_period = 41s;
  plan.knobs.think_time = 5s;
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
}

TEST_CASE("the history of many conflicts does not fill a disk beyond recovery") {
  const auto outcome =
      World{make_plan({.seed = 81800050, .hosts = 9, .profile = Profile::ordinary}), false}.run();
  INFO(outcome.text(), outcome.plan.command());
  CHECK(outcome.violations.empty());
}

TEST_CASE("a large cluster unites again after all addresses have changed during a partition") {
  for (const auto kind : {FaultKind::late_addresses, FaultKind::other_addresses}) {
    auto plan =
        plan_with(Profile::ordinary, {{FaultKind::halves, 8s, 20s, {0, 1, 2, 3, 4}},
                                      {kind, 9s, 2s, {0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, 0, true}});
    plan.hosts = 10;
    plan.fault_period = 30s;
    plan.knobs.think_time = 2s;
    const auto outcome = World{plan, false}.run();
    INFO(outcome.text());
    CHECK(outcome.violations.empty());
  }
}

TEST_CASE("a host joins with data of its own") {
  const auto outcome = run(Profile::accident, {{FaultKind::join_with_data, 4s, 12s, {2}}});
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
  CHECK(outcome.tally.of(Basis::hosts) == 3);
  CHECK(outcome.stats.ids_changed == 1);
}

TEST_CASE("an overlapping run only counts what its class does not promise") {
  auto plan = plan_with(Profile::accident, {{FaultKind::join_with_data, 4s, 12s, {2}}});
  plan.is_calm = true;  // So the new id and the repair are violations.
  const auto strict = World{plan, false}.run();
  plan.profile = Profile::overlapping;
  const auto lenient = World{plan, false}.run();
  CHECK_FALSE(strict.violations.empty());
  CHECK(lenient.violations.empty());
  CHECK(lenient.counted.size() == strict.violations.size());
}

TEST_CASE("seeds that once failed pass") {
  using enum Profile;
  using enum Window;
  enum Variant { plain, pairs, metered };
  const auto replay = [](std::uint64_t seed, std::size_t hosts, Profile profile, Window window,
                         Variant variant) {
    const auto plan = make_plan({.seed = seed,
                                 .hosts = hosts,
                                 .has_history = true,
                                 .has_pairs = variant == pairs,
                                 .has_streams = variant == metered,
                                 .is_metered = variant == metered,
                                 .profile = profile,
                                 .window = window});
    const auto outcome = World{plan, false}.run();
    for (const auto& violation : outcome.violations)
      FAIL_CHECK(plan.command(), ": ", violation.detail);
  };
  replay(84300154, 14, ordinary, ample, plain);     // The writers of two types have no link.
  replay(84305127, 4, ordinary, ample, metered);    // The horizon moves just before the audit.
  replay(84505090, 4, ordinary, brief, metered);    // A redundant tombstone is sent again.
  replay(84600058, 2, ordinary, ample, plain);      // A host compares right after a restart.
  replay(84703055, 4, ordinary, brief, pairs);      // Undo of increments that came with a reset.
  replay(84703096, 2, ordinary, brief, pairs);      // Both hosts move during a long partition.
  replay(84705097, 4, ordinary, ample, metered);    // A needless repair sends a sibling.
  replay(84705098, 5, ordinary, none, metered);     // An element crosses the delete of its key.
  replay(84800086, 14, ordinary, brief, plain);     // Repairs start over during the founding.
  replay(84815070, 2, accident, none, metered);     // A disk is lost, and then a copy is discarded.
  replay(84815175, 4, accident, brief, metered);    // The same in reverse order.
  replay(84910046, 2, accident, brief, plain);      // Undo meets a write whose TTL was purged.
  replay(84913070, 2, accident, brief, pairs);      // The same with a selected increment.
  replay(85115366, 2, accident, brief, metered);    // A PERSIST arrives after the purge of its TTL.
  replay(85114120, 2, accident, brief, plain);      // Undo meets the take of a DEL that never came.
  replay(85213316, 2, accident, brief, pairs);      // A thief withdraws a hidden value.
  replay(86001129, 2, accident, brief, pairs);      // A host stops before its new roster is stored.
  replay(86002055, 2, accident, brief, metered);    // An interrupted undo leaves a gap.
  replay(86003079, 2, accident, none, plain);       // The mark of a joiner's sibling hides a write.
  replay(85223112, 2, overlapping, brief, pairs);   // A host leaves after two vain expulsions.
  replay(85305226, 5, ordinary, ample, metered);    // A PERSIST overtakes its value.
  replay(85415059, 4, accident, none, metered);     // A host with a rescue list is removed.
  replay(85510187, 9, accident, ample, plain);      // A withdrawal arrives during a recount.
  replay(85425011, 4, overlapping, none, metered);  // The clone of a new host is expelled.
  replay(85725041, 2, overlapping, ample, metered);  // A host that shares its id loses its disk.
  replay(86400025, 14, ordinary, none, plain);       // An expired, hidden field affected a TTL.
}

TEST_CASE("runs with dead data that once failed keep all promises") {
  const auto replay = [](std::uint64_t seed, std::size_t hosts, bool is_metered_star) {
    const auto plan = make_plan({.seed = seed,
                                 .hosts = hosts,
                                 .is_star = is_metered_star,
                                 .has_history = true,
                                 .is_metered = is_metered_star,
                                 .has_dead_data = true,
                                 .profile = Profile::ordinary,
                                 .window = std::nullopt});
    for (const auto& violation : World{plan, false}.run().violations)
      FAIL_CHECK(plan.command(), ": ", violation.detail);
  };
  replay(104040, 2, false);   // A sweep makes a tombstone during a purge.
  replay(109006, 3, true);    // A large value gets a new TTL.
  replay(109192, 3, true);    // One batch of a purge is larger than the free space.
  replay(10420097, 3, true);  // A returning host introduces itself while it saves the new roster.
  replay(20300045, 9, true);  // Only a full spoke needs the acknowledgements of another site.
  replay(20300242, 5, true);  // The same, with steps of 30 s on the other hosts.
  // An absent host makes a sorted set persistent after the members have purged it as expired.
  replay(20200177, 3, false);
  replay(20400174, 7, false);  // A host returns with records that were deleted, and then leaves.
}

TEST_CASE("runs with full disks in a VPN with roles that once failed keep all promises") {
  const auto replay = [](std::uint64_t seed, std::size_t hosts, Window window) {
    const auto plan = make_plan({.seed = seed,
                                 .hosts = hosts,
                                 .has_history = true,
                                 .is_metered = true,
                                 .has_roles = true,
                                 .has_dead_data = true,
                                 .profile = Profile::ordinary,
                                 .window = window});
    for (const auto& violation : World{plan, false}.run().violations)
      FAIL_CHECK(plan.command(), ": ", violation.detail);
  };
  replay(13110036, 4, Window::brief);  // A full host discards an element that has lost elsewhere.
  replay(13110056, 4, Window::ample);  // The hub is stuck, and so is a spoke with a lower id.
  replay(13110102, 4, Window::ample);  // The hub is stuck, and can dial its spokes.
}

TEST_CASE("an overlapping run fails if an outsider gets in") {
  const auto outcome = run(Profile::overlapping, {{FaultKind::stranger, 6s, 3s, {0}}},
                           core::Guard::other_key_refused);
  CHECK(has(outcome.violations, Invariant::strangers_prove_nothing));
}

TEST_CASE("an overlapping run fails if the hosts never become equal, but not if they are late") {
  const auto late = run(Profile::overlapping, {{FaultKind::isolation, 6s, 60s, {1}}});
  CHECK(late.violations.empty());
  CHECK(has(late.counted, Invariant::convergence));
  const auto never = run(Profile::overlapping, {{FaultKind::isolation, 6s, 1h, {1}}});
  CHECK(has(never.violations, Invariant::hosts_become_equal));
}

}
}
