// The table of exemptions must agree with the manual, and with what the nodes do.

#include "sim/exemptions.h"

#include <doctest/doctest.h>

#include <chrono>
#include <fstream>

#include "sim/world.h"

namespace starling::sim::exemptions_test {
namespace {

// With one space after each word, so that line breaks do not matter.
std::string manual_page(const std::string& name) {
  std::ifstream page{STARLING_TESTS_DIR "/../deploy/manual/" + name};
  std::string text;
  for (std::string word; page >> word;) text += word + ' ';
  return text;
}

TEST_CASE("each exemption cites a limit of the guarantees, or a known issue") {
  const auto limits = manual_page("guarantees.md");
  const auto bugs = manual_page("known-issues.md");
  for (const auto& terms : exemptions()) {
    const std::string cited{terms.cites};
    INFO(std::string{terms.name}, ": ", cited);
    CHECK((terms.is_bug() ? bugs.contains("| " + cited + " |")
                          : limits.contains("- **" + cited + ".**")));
  }
}

using namespace std::chrono_literals;

Plan drawn(std::uint64_t seed) { return make_plan({.seed = seed, .hosts = 2}); }

// The operator lets the restored host invite the other one, which was forgotten.
Plan with_restored_inviter() {
  Plan plan;
  plan.hosts = 2;
  plan.fault_period = 40s;
  plan.knobs = {.delay_min = 5ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 300ms,
                .clients_per_host = 1,
                .keys = 40,
                .erases_per_100 = 50,
                .horizon_step_seconds = 1};
  plan.faults = {{FaultKind::restore, 12s, 18s, {0}}, {FaultKind::forget, 29s, 10s, {1}}};
  return plan;
}

// The other member is lost, and two copies of a disk go on counting.
Plan with_counting_copies() {
  auto plan = with_restored_inviter();
  plan.seed = 12;
  plan.spares = 1;
  plan.knobs.think_time = 1s;
  plan.knobs.typed_think_time = 400ms;
  plan.faults = {{FaultKind::isolation, 15s, 25s, {0}},
                 {FaultKind::clone, 16s, 1s, {0, 2}},
                 {FaultKind::wipe, 17s, 23s, {1}}};
  return plan;
}

// The seed of the run chooses the corrupt record.
Plan with_rot_and_backup() {
  auto plan = drawn(88400915);
  plan.seed += 51;
  plan.knobs.typed_think_time = {};
  return plan;
}

TEST_CASE("plans with joins, copies and backups that once lost data keep all promises") {
  for (const auto& plan : {drawn(9000049), drawn(9000618), drawn(7020297), with_restored_inviter(),
                           drawn(7020827), with_counting_copies(), drawn(7021309),
                           with_rot_and_backup(), drawn(7021971), drawn(7024290)}) {
    const auto outcome = World{plan, false}.run();
    INFO(outcome.plan.text(), outcome.text());
    CHECK(outcome.violations.empty());
  }
}

TEST_CASE("a large cluster closes its unused links without a repair") {
  const auto plan = make_plan({.seed = 60040027, .hosts = 10, .has_history = true});
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
}

TEST_CASE("an undo takes no key for new because the step of the history has grown") {
  const auto plan = make_plan({.seed = 60081639, .hosts = 9, .has_history = true});
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
}

TEST_CASE("a hash does not count a field that the horizon ends after the clock was set back") {
  const auto outcome = World{make_plan({.seed = 56400074, .has_history = true}), false}.run();
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
}

TEST_CASE("a ceiling grows with its own basis only") {
  constexpr auto exemption = Exemption::false_conflict;
  Tally tally;
  tally.add(exemption, tally.ceiling_of(exemption));
  CHECK(tally.broken_ceilings() == 0);
  Tally more;
  more.add(exemption);
  more.add(Basis::writes, 1'000'000);
  tally += more;
  CHECK(tally.broken_ceilings() == 1);
  CHECK(tally.text().contains("ABOVE ITS CEILING"));
  tally.add(Basis::string_entries, 1'000'000);
  CHECK(tally.broken_ceilings() == 0);
}

}
}
