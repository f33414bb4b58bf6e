// Shops that close for months, and sessions that fill small disks. The plans are ordinary runs, so
// no operator helps, and every check applies. The scenes after them measure what expired data
// costs.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <format>
#include <utility>
#include <vector>

#include "core/key.h"
#include "core/prng.h"
#include "crdt/stub.h"
#include "replica/limits.h"
#include "replica/write/collection.h"
#include "sim/fleet.h"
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
    for (std::size_t from = 1; from < plan.hosts; ++from) {
      if (from != to) plan.shut.insert({from, to});
    }
  }
  SUBCASE("behind NAT") {
    for (std::size_t to = 1; to < plan.hosts; ++to) plan.shut.insert({0, to});
  }
  SUBCASE("in a VPN with roles") { plan.has_roles = true; }
  plan.faults = {{FaultKind::away, closes_at, busy_until - closes_at, {3}}};
  const auto outcome = World{plan, false}.run();
  INFO(plan.text(), outcome.text());
  CHECK(outcome.tally.of(Exemption::small_disk) > 0);
  // KI-335 may occur, depending on the timing. Once it is fixed, there must be no violations.
  for (const auto& violation : outcome.violations) {
    CHECK((violation.excuse == Exemption::rescue_list ||
           violation.invariant == Invariant::no_write_waits_on_rescue_list));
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
    CHECK(violation.invariant != Invariant::full_disks_recover_unaided);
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

// ---- what expired data costs --------------------------------------------------------------------

struct OfficeAndShop {
  static constexpr std::size_t office = 0;
  static constexpr std::size_t shop = 1;

  explicit OfficeAndShop(std::uint64_t misses_per_1000 = 0)
      : fleet{{.hosts = 2, .misses_per_1000 = misses_per_1000, .keep_deletes = 24h}} {
    fleet.found(2);
    fleet.run_for(1min);
  }
  node::Status status(std::size_t host) {
    return *fleet.host(host).status(node::Node::Members::none);
  }
  static core::Bytes session(std::size_t number) {
    return core::encode_key(std::format("session:{:08}", number * 7'919 % 100'003));
  }
  // It cannot be compressed.
  core::Bytes random_value() {
    core::Bytes value(value_bytes, '\0');
    for (auto& byte : value) byte = static_cast<char>(prng.below(256));
    return value;
  }
  void put_string(std::size_t number) {
    fleet.call(office, session(number), [=, value = random_value()](node::RecordAccess& records) {
      records.put(session(number), value, records.now_ms() + 30'000);
    });
    fleet.run_for(5ms);
  }
  void put_field(std::size_t number, std::size_t field) {
    fleet.call(office, session(number), [=, value = random_value()](node::RecordAccess& records) {
      records.collection(session(number))
          .put(crdt::Type::hash, {.name = std::format("{}", field), .value = value});
    });
    fleet.run_for(5ms);
  }
  void expire_in_a_minute(std::size_t number) {
    fleet.call(office, session(number), [=](node::RecordAccess& records) {
      records.amend(session(number), records.now_ms() + 60'000);
    });
    fleet.run_for(5ms);
  }
  // Starts the shop once all values may be dropped. Returns the bytes that it needs to catch up.
  std::uint64_t download_on_return() {
    fleet.run_for(62min);
    fleet.kill(office);  // Now only a repair can bring the writes.
    fleet.start(office);
    fleet.run_for(10s);
    const auto before = fleet.traffic[shop].bytes_received;
    fleet.start(shop);
    REQUIRE(fleet.run_until([this] { return fleet.is_equal(); }, 2min));
    return fleet.traffic[shop].bytes_received - before;
  }

  Fleet fleet;
  core::Prng prng{1};
  std::size_t value_bytes = 1'000;
};

// The office is within its budget, so it still stores the values.
TEST_CASE_FIXTURE(OfficeAndShop, "a returning host downloads no expired values") {
  constexpr std::size_t values = 1'000;
  SUBCASE("strings that were renewed") {
    fleet.kill(shop);
    for (std::size_t number = 0; number < values; ++number) {
      put_string(number);
      expire_in_a_minute(number);
    }
  }
  SUBCASE("small hashes") {
    fleet.kill(shop);
    for (std::size_t number = 0; number < values; ++number) {
      put_field(number, 0);
      expire_in_a_minute(number);
    }
  }
  SUBCASE("a hash that takes many batches") {
    fleet.kill(shop);
    for (std::size_t field = 0; field < values; ++field) put_field(0, field);
    expire_in_a_minute(0);
  }
  SUBCASE("fields of hashes whose TTLs it has already") {
    for (std::size_t number = 0; number < values; ++number) {
      put_field(number, 0);
      expire_in_a_minute(number);
    }
    fleet.run_for(5s);
    fleet.kill(shop);
    for (std::size_t number = 0; number < values; ++number) put_field(number, 1);
  }
  CHECK(download_on_return() < values * value_bytes / 4);
  CHECK(status(office).dead_bytes > values * value_bytes);
  CHECK(status(shop).keys[0] == 0);
}

TEST_CASE_FIXTURE(OfficeAndShop, "a returning host downloads a large hash whose TTL is running") {
  constexpr std::size_t fields = 1'000;
  fleet.kill(shop);
  put_field(0, 0);
  expire_in_a_minute(0);
  for (std::size_t field = 0; field < fields; ++field) put_field(1, field);
  fleet.call(office, session(1), [](node::RecordAccess& records) {
    records.amend(session(1), records.now_ms() + 2 * 3'600'000);
  });
  CHECK(download_on_return() > fields * value_bytes);
  CHECK(status(shop).keys[0] == 1);
}

TEST_CASE_FIXTURE(OfficeAndShop, "a shop catches up on expired sessions that exceed its disk") {
  fleet.host(shop).set_disk_size(500'000);
  fleet.kill(shop);
  for (std::size_t number = 0; number < 1'000; ++number) {
    put_string(number);
    expire_in_a_minute(number);
  }
  fleet.write(office, 0);
  const auto id = fleet.host(shop).id();
  download_on_return();
  CHECK(status(shop).keys[0] == 1);
  CHECK_FALSE(status(shop).is_disk_low);
  CHECK(fleet.host(shop).id() == id);
}

// Each read waits for the disk, as in a store that is much larger than memory.
struct LargeStores : OfficeAndShop {
  static constexpr std::size_t overdue = 4'000;
  static constexpr std::size_t large = 60;

  LargeStores() : OfficeAndShop{1000} {}

  void write_hash(std::size_t host, std::size_t bytes, std::uint64_t ttl_ms) {
    const auto key = session(written++);
    fleet.call(host, key, [=](node::RecordAccess& records) {
      records.collection(key).put(crdt::Type::hash, {"data", core::Bytes(bytes, 'v')});
      records.amend(key, records.now_ms() + ttl_ms);
    });
  }
  // Returns a second before the shop may drop the values of `overdue` hashes.
  void await_overdue_hashes() {
    constexpr auto step_ms = replica::limits::element_stub_step_ms;
    for (; written < overdue; fleet.run_for(1ms)) write_hash(office, value_bytes, 60'000);
    const auto expired_ms = fleet.host(shop).node_time().ms() + 60'000;
    fleet.run_for(30min);
    // These exceed the budget, and are too recent to lose their values.
    for (; written < overdue + large; fleet.run_for(1s)) write_hash(office, 500'000, 60'000);
    fleet.kill(shop);  // This empties its caches.
    fleet.start(shop);
    fleet.run_for(5min);
    before = status(shop);
    const auto due_ms = (expired_ms + crdt::element_stub_delay_ms) / step_ms * step_ms + step_ms;
    fleet.run_for(std::chrono::milliseconds{due_ms - fleet.host(shop).node_time().ms()} - 1s);
  }
  void set_free_space(std::uint64_t bytes) {
    fleet.deliver(shop, node::DiskMeasured{.free_bytes = bytes, .total_bytes = 2 * bytes});
  }
  // Roughly.
  std::uint64_t stubs() {
    return (before.dead_bytes - std::min(before.dead_bytes, status(shop).dead_bytes)) / value_bytes;
  }

  std::size_t written = 0;
  node::Status before;
};

// Stubs hash like their values, so the two trees are equal until a sweep has found the stubs.
TEST_CASE_FIXTURE(LargeStores, "a handover includes the values that its receiver had dropped") {
  constexpr std::size_t fields = 2'000;
  value_bytes = 10'000;  // Together they exceed the budget.
  for (std::size_t field = 0; field < fields; ++field) put_field(0, field);
  expire_in_a_minute(0);
  fleet.run_for(10s);
  fleet.split(shop);
  fleet.call(shop, session(0), [](node::RecordAccess& records) { records.amend(session(0), 0); });
  fleet.run_for(75min);
  REQUIRE(status(office).dead_bytes < fields * value_bytes / 4);
  fleet.kill(office);  // This empties its caches.
  fleet.start(office);
  fleet.run_for(10s);

  fleet.host(office).slow_down(true);
  fleet.split(0);
  const auto has_handed_over = [&] { return bool{fleet.host(shop).node().handed_over_to()}; };
  SUBCASE("when a host leaves") {
    fleet.deliver(shop, node::LocalLeave{fleet.reply_to(shop), 5min});
    REQUIRE(fleet.run_until(has_handed_over, 5min));
  }
  SUBCASE("at shutdown, which may give up") {
    while (status(office).pending_sweeps == 0) fleet.run_for(1ms);
    fleet.deliver(shop, node::LocalAdmin{fleet.reply_to(shop), node::LocalAdmin::Act::hand_over});
    fleet.run_until(has_handed_over, 10s);
  }
  const bool may_destroy_disk = has_handed_over();
  fleet.kill(shop);
  if (!may_destroy_disk) fleet.start(shop);
  fleet.host(office).slow_down(false);
  fleet.run_for(1min);
  REQUIRE(fleet.run_until([this] { return fleet.is_equal(); }, 5min));
  CAPTURE(may_destroy_disk);
  std::size_t size = 0;
  fleet.call(office, session(0), [&](node::RecordAccess& records) {
    size = records.collection(session(0)).state().size;
  });
  fleet.run_for(10s);
  CHECK(size == fields);
}

TEST_CASE_FIXTURE(LargeStores, "new hashes wait while expired ones are overdue for their stubs") {
  constexpr std::size_t clients = 50;
  auto writer = shop;
  SUBCASE("those of clients") {}
  SUBCASE("those of a peer") { writer = office; }
  await_overdue_hashes();
  set_free_space(200'000'000);  // Neither low nor ample.
  fleet.host(shop).slow_down(true);
  for (int poll = 0; poll < 3'000 && status(shop).pending_sweeps == 0; ++poll) fleet.run_for(1ms);
  REQUIRE(status(shop).pending_sweeps > 0);

  // The clients write as fast as they can. They wait for the disk less often than sweeps do. Many
  // hashes may arrive while the next keys are listed, so the sweeps need some time to make up.
  for (const auto deadline = fleet.now() + 1min; stubs() < overdue * 3 / 5;) {
    REQUIRE(fleet.now() < deadline);
    const auto goal = std::min<std::size_t>(status(writer).metadata_entries + clients, 3 * overdue);
    while (written < goal) write_hash(writer, 10, 3'600'000);
    fleet.run_for(5ms);
  }
  // A peer's backlog arrives a whole send window at a time. All of it is over three times as much.
  const std::uint64_t allowed = writer == office ? stubs() * 5 / 2 : stubs();
  CHECK(status(shop).metadata_entries - before.metadata_entries < allowed);
  fleet.host(shop).slow_down(false);
  CHECK(fleet.run_until([&] { return status(shop).keys[0] == written - overdue - large; }, 1min));
}

TEST_CASE_FIXTURE(LargeStores, "stubs yield to a heavy load while the disk has ample space") {
  await_overdue_hashes();
  set_free_space(1'000'000'000);
  const auto write_for = [this](core::Duration duration, int writes_per_ms) {
    for (const auto end = fleet.now() + duration; fleet.now() < end; fleet.run_for(10ms)) {
      for (int write = 0; write < 10 * writes_per_ms; ++write) fleet.write(shop, write);
    }
  };
  write_for(3s, 10);
  CHECK(stubs() == 0);
  SUBCASE("and catch up under a light one") { write_for(10s, 1); }
  SUBCASE("and no longer when it has less") {
    set_free_space(200'000'000);
    write_for(3s, 10);
  }
  CHECK(stubs() > overdue * 3 / 4);
}

}
}
