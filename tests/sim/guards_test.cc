// Repeats histories with one guard of the protocol disabled: a checker must notice each time.

#include "support/guards.h"

#include <doctest/doctest.h>

#include <chrono>

#include "sim/world.h"

namespace starling::sim::guards_test {
namespace {

using namespace std::chrono_literals;

// One of this many plans must show the violation. Usually the first does; a change of the node's
// timing can move it to a later one.
constexpr std::uint64_t plans_max = 20;
constexpr std::uint64_t plans_without_hope = 2;  // For violations that no known plan shows.

Plan drawn(std::uint64_t seed) { return make_plan({.seed = seed, .hosts = 4}); }

Plan busy(std::uint64_t seed) {
  auto plan = make_plan({.seed = seed, .hosts = 3, .fault_period = 30s});
  plan.is_calm = false;
  plan.faults.clear();
  plan.knobs.horizon_step_seconds = 1;
  plan.knobs.erases_per_100 = 30;
  plan.knobs.think_time = 50ms;
  plan.knobs.work_spread = 200ms;
  return plan;
}

// A host loses power repeatedly. Its clock is set back a little, and forward again the next time.
Plan with_power_losses(std::uint64_t seed) {
  auto plan = busy(seed);
  auto step_ms = -300;
  for (auto from = 5s; from < 25s; from += 3s) {
    plan.faults.push_back({FaultKind::power_loss, from, 300ms, {0}, step_ms});
    step_ms = -step_ms;
  }
  return plan;
}

// Rumours wait on one link for two minutes. The third host repairs both ends, and writes are so
// rare that the horizon moves meanwhile.
Plan with_stuck_link(std::uint64_t seed) {
  auto plan = busy(seed);
  plan.fault_period = 128s;
  plan.changes_keys = false;  // A new key would end the link.
  plan.knobs.keys = 12;
  plan.knobs.think_time = 6s;
  plan.knobs.work_spread = 5ms;
  plan.knobs.loss_per_1000 = 0;
  plan.faults.push_back({FaultKind::stuck_link, 4s, 120s, {0, 1}});
  return plan;
}

std::optional<Invariant> first_violation(const Plan& plan) {
  const auto outcome = World{plan, false}.run();
  if (outcome.violations.empty()) return std::nullopt;
  return outcome.violations.front().invariant;
}

// The first violation that occurs without the guard; empty if there is none. With the guard, the
// same history must break no promise.
std::optional<Invariant> found_without(core::Guard guard, Plan (*plan)(std::uint64_t),
                                       std::uint64_t seed, std::uint64_t plans = plans_max) {
  for (const auto end = seed + plans; seed < end; ++seed) {
    core::left_out = guard;
    const auto found = first_violation(plan(seed));
    core::left_out = core::Guard::none;
    if (!found) continue;
    CAPTURE(seed);
    const auto guarded = World{plan(seed), false}.run();
    CHECK_MESSAGE(guarded.violations.empty(), guarded.text());
    MESSAGE("seed ", seed, ": ", std::string{name_of(*found)});
    return found;
  }
  return {};
}

TEST_CASE("without the horizon check for rumours, a promise is broken") {
  CHECK(found_without(core::Guard::rumour_horizon, with_stuck_link, 1).has_value());
}
// Open: no known plan shows this violation. The model in tests/model shows it.
TEST_CASE("if a session continues under another horizon, a promise is broken" *
          doctest::should_fail()) {
  CHECK(found_without(core::Guard::session_horizon, drawn, 45, plans_without_hope).has_value());
}
// Open: about one in a hundred drawn plans with a new host shows this violation, and no plan shows
// it reliably. The model in tests/model shows it.
TEST_CASE("if frontiers survive a change of the roster, a promise is broken" *
          doctest::should_fail()) {
  CHECK(found_without(core::Guard::roster_restart, drawn, 217, plans_without_hope).has_value());
}
Plan with_rot(std::uint64_t seed) {
  auto plan = busy(seed);
  plan.knobs.think_time = 500ms;
  plan.knobs.work_spread = 5ms;
  plan.knobs.typed_think_time = {};
  for (auto from = 6s; from < 29s; from += 1s)
    plan.faults.push_back({FaultKind::rot, from, 1s, {0}});
  return plan;
}
TEST_CASE("without the check of value hashes, a promise is broken") {
  CHECK(found_without(core::Guard::value_hash, with_rot, 1).has_value());
}
TEST_CASE("if a record is sent before it is durable on its writer, a promise is broken") {
  CHECK(found_without(core::Guard::durable_first, with_power_losses, 1).has_value());
}

// The disk of a host is copied, and its key changes.
Plan with_thief(std::uint64_t seed) {
  auto plan = busy(seed);
  plan.changes_keys = true;
  plan.thieves = 1;
  plan.faults = {{FaultKind::thief, 6s, 15s, {0, plan.hosts + plan.spares}}};
  return plan;
}
TEST_CASE("if an older key of a member is accepted, a promise is broken") {
  CHECK(found_without(core::Guard::newest_key, with_thief, 1).has_value());
}

// Few writes and a good network: these faults alone decide.
Plan quiet_but(std::uint64_t seed, std::vector<Fault> faults) {
  auto plan = busy(seed);
  plan.changes_keys = false;
  plan.spares = 1;
  plan.thieves = 0;
  plan.behind_nat.clear();
  plan.shut.clear();
  plan.knobs.think_time = 500ms;
  plan.knobs.work_spread = 5ms;
  plan.knobs.expiring_per_100 = 50;
  plan.faults = std::move(faults);
  return plan;
}

// Partitions outlast the TTLs of the applications.
Plan with_applications(std::uint64_t seed) {
  auto plan =
      quiet_but(seed, {{FaultKind::isolation, 6s, 8s, {0}}, {FaultKind::isolation, 19s, 8s, {1}}});
  plan.knobs.typed_think_time = 80ms;
  return plan;
}
TEST_CASE("without a rule for generations, a promise is broken" * doctest::test_suite("mutants")) {
  using enum core::Guard;
  for (const auto& [guard, seed] :
       std::map<core::Guard, std::uint64_t>{{longest_generation, 1},
                                            {new_generation, 1},
                                            {reuse_removes_ttl, 1},
                                            {share_per_generation, 73},
                                            {expire_all, 1},
                                            {delete_leaves_ttl, 25},
                                            {late_writes_journaled, 28},
                                            {increment_copies_ttl, 1}}) {
    CAPTURE(guard);
    if (!core::can_leave_out(guard)) continue;
    CHECK(found_without(guard, with_applications, seed, 5 * plans_max).has_value());
  }
}
TEST_CASE("if a repair does not hold a replacement back, a promise is broken") {
  CHECK(found_without(core::Guard::replacement_held, with_applications, 82, 5 * plans_max)
            .has_value());
}

// Rumours wait on a link, so they arrive late and leave no gap.
Plan with_history(std::uint64_t seed) {
  auto plan = quiet_but(
      seed, {{FaultKind::stuck_link, 8s, 4s, {0, 1}}, {FaultKind::stuck_link, 14s, 4s, {0, 1}}});
  plan.hosts = 2;
  plan.fault_period = 20s;
  plan.knobs.typed_think_time = 100ms;
  plan.knobs.history.is_on = true;
  return plan;
}
TEST_CASE("without a rule for the rows of the history, a promise is broken") {
  using enum core::Guard;
  for (const auto guard :
       {row_of_late_loser, row_of_swept, row_of_ended, row_of_purged_ttl, trace_of_base}) {
    CAPTURE(guard);
    CHECK(found_without(guard, with_history, 1).has_value());
  }
}
Plan with_busy_history(std::uint64_t seed) {
  auto plan = with_history(seed);
  plan.knobs.history.busy_rows = 10;
  return plan;
}
TEST_CASE("if the history does not note a larger step, a promise is broken") {
  CHECK(found_without(core::Guard::step_in_ledger, with_busy_history, 1).has_value());
}

// While a host is forgotten, keys that it holds are deleted, and the deletes are purged.
Plan with_returning_host(std::uint64_t seed) {
  auto plan = quiet_but(seed, {{FaultKind::forget, 6s, 21s, {2}}});
  plan.knobs.keys = 30;
  plan.knobs.expiring_per_100 = 0;
  return plan;
}
TEST_CASE("if a node that is behind sends old records, a promise is broken") {
  CHECK(found_without(core::Guard::behind_gives_none, with_returning_host, 1).has_value());
}
TEST_CASE("if a node that is behind keeps all its records, a promise is broken") {
  CHECK(found_without(core::Guard::behind_lets_go, with_returning_host, 1).has_value());
}

Plan with_long_window(std::uint64_t seed) {
  auto plan = with_returning_host(seed);
  plan.knobs.keep_deletes = plan.ample_window();
  return plan;
}
TEST_CASE("if the horizon ignores the tombstone window, a promise is broken") {
  CHECK(found_without(core::Guard::tombstone_window, with_long_window, 1) ==
        Invariant::no_horizon_enters_window);
}

Plan with_stranger(std::uint64_t seed) {
  return quiet_but(seed, {{FaultKind::stranger, 6s, 3s, {0}}});
}
TEST_CASE("if a stranger may greet as a member, a promise is broken") {
  CHECK(found_without(core::Guard::other_key_refused, with_stranger, 1).has_value());
}

// Meanwhile a member takes a new id, because its disk was copied.
Plan with_expelled(std::uint64_t seed) {
  return quiet_but(seed, {{FaultKind::expel, 6s, 22s, {2}}, {FaultKind::clone, 12s, 10s, {0, 3}}});
}
TEST_CASE("if a forgotten member gets a link, a promise is broken") {
  CHECK(found_without(core::Guard::forgotten_refused, with_expelled, 1).has_value());
}
TEST_CASE("if a node with a new id does not keep its roster, a promise is broken") {
  CHECK(found_without(core::Guard::entry_keeps_roster, with_expelled, 1).has_value());
}

// An expelled host takes a new id at a member that has not heard of the expulsion. It is kept apart
// from its copy, so it can read only the writes of members.
// In many seeds the operator repeats the expulsion there, which spares the new id in any case.
Plan with_unheard_expulsion(std::uint64_t seed) {
  auto plan = quiet_but(seed, {{FaultKind::isolation, 6s, 16s, {0}},
                               {FaultKind::expel, 8s, 21s, {2}},
                               {FaultKind::clone, 9s, 10s, {2, 3}}});
  plan.shut = {{2, 3}, {3, 2}};
  return plan;
}
TEST_CASE("if an expelled host may stay under a new id, a promise is broken") {
  CHECK(found_without(core::Guard::unvouched_members, with_unheard_expulsion, 8).has_value());
}

// The two copies never meet, so only other members can notice them. Without the guard, one of them
// still finds that its store is old, and no known plan then breaks a promise.
TEST_CASE("if two processes of one member may live at the same time, one of them keeps its id") {
  auto plan =
      quiet_but(1, {{FaultKind::isolation, 6s, 12s, {0}}, {FaultKind::clone, 8s, 10s, {2, 3}}});
  plan.shut = {{2, 3}, {3, 2}};
  const auto guarded = World{plan, false}.run();
  CHECK(guarded.violations.empty());
  CHECK(guarded.stats.ids_changed >= 2);
  core::left_out = core::Guard::overlap_is_copy;
  const auto unguarded = World{plan, false}.run();
  core::left_out = core::Guard::none;
  CHECK(unguarded.stats.ids_changed == 1);
}

// No other member runs, so the two copies look for members and find each other.
Plan with_copies_alone(std::uint64_t seed) {
  return quiet_but(seed, {{FaultKind::away, 6s, 20s, {0}},
                          {FaultKind::away, 6s, 20s, {1}},
                          {FaultKind::clone, 8s, 10s, {2, 3}}});
}
TEST_CASE("if a node takes a copy of its disk for itself, a promise is broken") {
  CHECK(found_without(core::Guard::own_key_is_copy, with_copies_alone, 1).has_value());
}

Plan with_restart(std::uint64_t seed) { return quiet_but(seed, {{FaultKind::kill, 8s, 2s, {2}}}); }
TEST_CASE("if each new process of a member counts as a copy, a promise is broken") {
  CHECK(found_without(core::Guard::only_overlap_is_copy, with_restart, 1).has_value());
}

constexpr std::int64_t hour_ms = 3'600'000;

// clocks_test.cc has the other guards of clocks.
TEST_CASE("if a host that was ahead alone keeps its future records, it cannot go back") {
  const auto plan = quiet_but(1, {{FaultKind::clocks_ahead, 8s, 8s, {2}, 72 * hour_ms}});
  const auto goes_back = [&] {
    const auto outcome = World{plan, false}.run();
    return outcome.violations.empty() && outcome.stats.clock_commands == 0 &&
           outcome.stats.ids_changed == 1 && outcome.tally.of(Exemption::rescue_list) > 0;
  };
  CHECK(goes_back());
  core::left_out = core::Guard::stamps_ahead;
  CHECK_FALSE(goes_back());
  core::left_out = core::Guard::none;
}

}
}
