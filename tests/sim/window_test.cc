// Within the tombstone window, restores, returns, joins and copies heal like a partition. Beyond
// it, the records that the members lack go on a rescue list.

#include <doctest/doctest.h>

#include <chrono>
#include <map>

#include "sim/world.h"

namespace starling::sim::window_test {
namespace {

using namespace std::chrono_literals;

// Two members and two spares, with typed keys.
Plan plan_with(std::vector<Fault> faults) {
  Plan plan;
  plan.hosts = plan.spares = 2;
  plan.fault_period = 40s;
  plan.changes_keys = false;
  plan.knobs = {.delay_min = 5ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 300ms,
                .clients_per_host = 1,
                .keys = 60,
                .erases_per_100 = 40,
                .horizon_step_seconds = 1,
                .typed_think_time = 500ms};
  plan.faults = std::move(faults);
  return plan;
}

Outcome run(const Plan& plan) {
  auto outcome = World{plan, false}.run();
  INFO(plan.text(), outcome.text());
  CHECK(outcome.violations.empty());
  CHECK(outcome.stats.ids_changed > 0);
  CHECK(outcome.stats.purged > 0);
  return outcome;
}

TEST_CASE("an accident fills a rescue list only beyond the window") {
  const Fault accidents[] = {
      {FaultKind::forget, 12s, 27s, {1}},        {FaultKind::restore, 12s, 27s, {1}},
      {FaultKind::put_back, 12s, 27s, {1}},      {FaultKind::join_with_data, 12s, 27s, {2}},
      {FaultKind::mutual_forget, 12s, 27s, {1}}, {FaultKind::copied_image, 12s, 27s, {2, 3}}};
  for (const auto& accident : accidents) {
    INFO(std::string{name_of(accident.kind)});
    auto plan = plan_with({accident});
    CHECK(run(plan).stats.set_aside > 0);
    plan.knobs.keep_deletes = plan.ample_window();
    REQUIRE(plan.is_within_window());
    CHECK(run(plan).stats.set_aside == 0);
  }
}

TEST_CASE("a copy that fails the host check takes a new id, and the original keeps its own") {
  auto plan = plan_with(
      {{FaultKind::isolation, 11s, 25s, {2}},
       {.kind = FaultKind::clone, .from = 12s, .lasts = 1s, .hosts = {1, 2}, .is_noticed = true}});
  plan.knobs.keep_deletes = plan.ample_window();
  CHECK(run(plan).stats.ids_changed == 1);
}

TEST_CASE("half of the drawn plans have a long window, and naming it gives the same plan") {
  std::map<Window, int> plans;
  for (std::uint64_t seed = 1; seed <= 400; ++seed) {
    const auto plan = make_plan({.seed = seed, .window = std::nullopt});
    ++plans[plan.window()];
    REQUIRE(make_plan({.seed = seed, .window = plan.window()}).text() == plan.text());
  }
  CHECK(plans[Window::ample] > 170);
  CHECK(plans[Window::brief] > 70);
  CHECK(plans[Window::none] > 70);
}

}
}
