// Writes on two hosts: the promise under faults, and the partners of large clusters.

#include <doctest/doctest.h>

#include "core/key.h"
#include "sim/fleet.h"
#include "sim/world.h"

namespace starling::sim::pairs_test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("the book of pairs demands a sync on both hosts") {
  const auto is_kept_after = [](const std::vector<std::size_t>& synced) {
    PairBook book;
    ports::Batch batch;
    auto& change = batch.records.add_write(core::encode_key("k"), {}, {{.stamp = {{7}, {1}}}});
    for (std::size_t host = 0; host < 3; ++host) {
      change.is_ours = host == 0;
      book.on_batch(host, 1, batch);
    }
    for (const auto host : synced) book.on_synced(host, 1);
    return book.on_confirmed(0, node::Ack::two_sites, {7}, {1}).empty();
  };
  CHECK(is_kept_after({0, 1}));
  CHECK_FALSE(is_kept_after({0, 2}));
  CHECK_FALSE(is_kept_after({1, 2}));
}

TEST_CASE("pairs: no write is confirmed without two durable holders") {
  std::uint64_t confirmed = 0;
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    const auto outcome =
        World{make_plan({.seed = seed, .hosts = 3, .has_pairs = true}), false}.run();
    INFO(outcome.text(), outcome.plan.command());
    CHECK(outcome.violations.empty());
    confirmed += outcome.stats.confirmed_by_pair;
  }
  CHECK(confirmed > 500);
}

// A thief acknowledges for host 1, which then returns with an old date and writes an element.
TEST_CASE("pairs: a host does not confirm a rumour that it has dropped as a late copy") {
  const auto plan = make_plan({.seed = 83913449,
                               .hosts = 4,
                               .has_history = true,
                               .has_pairs = true,
                               .profile = Profile::accident,
                               .window = Window::ample});
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text(), plan.command());
  CHECK(outcome.violations.empty());
}

TEST_CASE("streams and the filter of stored keys lose no write, confirmed by a pair or not") {
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    const auto outcome =
        World{
            make_plan({.seed = seed, .hosts = 3, .has_pairs = seed % 2 == 0, .has_streams = true}),
            false}
            .run();
    INFO(outcome.text(), outcome.plan.command());
    CHECK(outcome.violations.empty());
  }
}

TEST_CASE("pairs: runs that once failed") {
  const std::pair<std::uint64_t, std::size_t> runs[] = {
      {56470585, 3},  // The second host joins after an earlier delete was purged.
      {56470043, 5},  // A second undo meets increments that the first one has left.
  };
  for (const auto& [seed, hosts] : runs) {
    const auto outcome =
        World{make_plan({.seed = seed, .hosts = hosts, .has_history = true, .has_pairs = true}),
              false}
            .run();
    INFO(outcome.text(), outcome.plan.command());
    CHECK(outcome.violations.empty());
  }
}

TEST_CASE("pairs: a clone at another site may confirm what only its original holds") {
  Plan plan;
  plan.profile = Profile::accident;
  plan.spares = 1;
  plan.fault_period = 20s;
  plan.changes_keys = false;
  plan.knobs = {.delay_min = 5ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 50ms,
                .clients_per_host = 2,
                .keys = 50};
  plan.knobs.pairs = {.is_on = true, .has_sites = true};
  plan.faults = {{FaultKind::kill, 8s, 10s, {1}},
                 {FaultKind::isolation, 9s, 4s, {3}},
                 {FaultKind::clone, 10s, 1s, {0, 3}},
                 {FaultKind::kill, 12s, 7s, {0}}};
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
}

// The last command still waits when the hosts are first equal. The audit must not begin before it.
TEST_CASE("pairs: a call counts as pending whatever it waits for") {
  const auto plan = make_plan({.seed = 84003219,
                               .hosts = 4,
                               .has_history = true,
                               .has_pairs = true,
                               .profile = Profile::ordinary,
                               .window = Window::ample});
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text(), plan.command());
  CHECK(outcome.violations.empty());
}

TEST_CASE("pairs: every host finds a partner at another site") {
  FleetOptions options;
  SUBCASE("all but one host share a site") { options = {.hosts = 20, .hosts_per_site = 19}; }
  SUBCASE("shops behind routers") { options = {.hosts = 12, .hosts_per_site = 2, .offices = 2}; }
  Fleet fleet{options};
  fleet.found(options.hosts);
  fleet.run_for(3min);  // Links that nobody wants have closed by then.
  const auto is_paired = [](Host& host) {
    return host.status()->pairs.pairing == node::Pairing::other_site;
  };
  CHECK(fleet.count(is_paired) == options.hosts);
}

}
}
