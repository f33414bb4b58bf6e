// An expelled host forges rosters at a member that has not heard of the expulsion.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <string_view>

#include "sim/world.h"
#include "support/guards.h"

namespace starling::sim::forger_test {
namespace {

using namespace std::chrono_literals;

// Host 0 expels host 3, which deceives host 2.
Plan plan_with(Forgery forgery) {
  forgery.deceived = 2;
  forgery.cut_off_for = 6s;
  forgery.accomplice = 4;
  Plan plan;
  plan.profile = Profile::accident;
  plan.hosts = 4;
  plan.thieves = 1;
  plan.fault_period = 25s;
  plan.changes_keys = false;
  plan.knobs = {.delay_min = 5ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 500ms,
                .clients_per_host = 1,
                .keys = 50,
                .horizon_step_seconds = 1};
  plan.faults = {
      {.kind = FaultKind::expel, .from = 8s, .lasts = 16s, .hosts = {3}, .forgery = forgery}};
  return plan;
}

Outcome run_unharmed(const Forgery& forgery) {
  auto outcome = World{plan_with(forgery), false}.run();
  INFO(outcome.plan.text(), outcome.text());
  CHECK(outcome.violations.empty());
  CHECK(outcome.stats.forged_rosters > 0);
  return outcome;
}

bool is_broken(const Outcome& outcome, Invariant invariant) {
  return std::ranges::contains(outcome.violations, invariant, &Violation::invariant);
}

TEST_CASE("planted members read only until the deceived member hears of the expulsion") {
  using enum Forgery::Voucher;
  using enum Forgery::Feint;
  for (const auto voucher : {expelled, invitation, token}) {
    for (const auto feint : {none, mark, removal}) {
      const auto outcome = run_unharmed({.voucher = voucher, .feint = feint, .new_ids = 3});
      CHECK(outcome.stats.sent_to_accomplice > 0);
    }
  }
}

TEST_CASE("a forged key of a member reaches no roster that has the expulsion") {
  run_unharmed({.replaces_key_of_member = true});
}

TEST_CASE("a member keeps its key and its id if a roster has another key for it") {
  // Only the expelled host takes a new id, when it is let in again.
  CHECK(run_unharmed({.replaces_key_of_receiver = true}).stats.ids_changed == 1);
}

TEST_CASE("if a roster that has missed an expulsion is believed, forged keys get in and read") {
  core::left_out = core::Guard::unvouched_members;
  const auto outcome = World{plan_with({.new_ids = 1}), false}.run();
  core::left_out = core::Guard::none;
  CHECK(is_broken(outcome, Invariant::expelled_keys_stay_out));
  CHECK(is_broken(outcome, Invariant::expelled_keys_get_no_link));
  CHECK(is_broken(outcome, Invariant::expelled_keys_get_no_data));
}

TEST_CASE("an expulsion bars the keys that its member did not list, and only with its mark") {
  const core::Bytes key(core::limits::key_hash_bytes, 'k');
  const membership::Roster without_key{{.id = {1}}};
  const membership::Roster with_key{{.id = {1}, .key = key}};
  const membership::Expulsion first{.id = {3}, .by = {1}, .mark = 7};
  const membership::Expulsion repeated{.id = {3}, .by = {2}, .mark = 8};
  const membership::Expulsion feigned{.id = {3}, .by = {1}, .mark = 9};
  ExpulsionBook book;
  book.add_key(key);
  book.on_expelled(first, without_key);
  book.on_expelled(repeated, with_key);
  book.on_expelled(first, with_key);

  auto roster = with_key;
  roster.add_expulsion(feigned);
  CHECK_FALSE(book.is_known_to(roster));
  roster.add_expulsion(repeated);
  CHECK(book.is_known_to(roster));
  CHECK(book.check_roster(0, roster).empty());

  // A leaked mark is an excuse only if a spared key could read it.
  book.on_revealed(repeated);
  CHECK_FALSE(book.is_known_to(roster));
  book.on_revealed(first);
  roster.add_expulsion(first);
  CHECK(book.check_roster(0, roster).size() == 1);
}

}
}
