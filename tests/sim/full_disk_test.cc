// Disks that tombstones or expired values have filled while a member was away. A purge needs space
// for the missed writes too. If the live data fits, the hosts must recover without an operator.
// The scenes in which the member that stays is full as well reproduce KI-335.

#include <doctest/doctest.h>

#include <chrono>
#include <format>
#include <initializer_list>
#include <utility>

#include "core/key.h"
#include "ports/rescue_list.h"
#include "sim/fleet.h"

namespace starling::sim::full_disk_test {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t small_disk_bytes = 500'000;  // The reserve is 100,000.
constexpr std::size_t old_keys = 20;

enum class Garbage { tombstones, expired_values };
enum class Paths { all, only_to_host_0 };

struct SmallDisks {
  SmallDisks(FleetOptions options, std::initializer_list<std::size_t> small,
             Paths paths = Paths::all)
      : fleet{options} {
    if (paths == Paths::only_to_host_0) block_paths_around_host_0();
    fleet.found(options.hosts);
    fleet.run_for(1min);
    for (const auto host : small) fleet.host(host).set_disk_size(small_disk_bytes);
    for (std::size_t key = 0; key < old_keys; ++key) fleet.write(0, key);
    fleet.run_for(10s);
  }
  void block_paths_around_host_0() {
    for (std::size_t from = 1; from < fleet.size(); ++from) {
      for (std::size_t to = from + 1; to < fleet.size(); ++to) {
        fleet.network().block(from, to);
        fleet.network().block(to, from);
      }
    }
  }
  node::Status status(std::size_t host) {
    return *fleet.host(host).status(node::Node::Members::none);
  }
  bool is_full(std::size_t host) { return fleet.host(host).node().disk().is_full(); }

  // Unlike Fleet::call, this may be refused.
  void try_call(std::size_t host, const core::Bytes& key, auto body) {
    node::LocalCall call;
    call.is_write = call.may_run_again = true;
    call.keys = {key};
    call.reply_to = fleet.reply_to(host);
    call.body = [body](node::RecordAccess& records) {
      body(records);
      return core::Bytes{};
    };
    fleet.deliver(host, std::move(call));
  }
  void write_garbage(std::size_t host, Garbage garbage, std::size_t count) {
    for (; count > 0 && !is_full(host); --count) {
      const auto key = core::encode_key(std::format("job:{:0200}", next_key++ * 7'919 % 100'003));
      const auto expiry_ms =
          garbage == Garbage::expired_values ? fleet.host(host).node_time().ms() + 5'000 : 0;
      try_call(host, key, [=](node::RecordAccess& records) { records.put(key, "v", expiry_ms); });
      fleet.run_for(20ms);
      if (garbage == Garbage::tombstones)
        try_call(host, key, [=](node::RecordAccess& records) { records.erase(key); });
    }
  }
  // Writes until a compaction no longer helps the host `small`.
  void fill(std::size_t small, std::size_t writer, Garbage garbage) {
    while (!is_full(small)) {
      write_garbage(writer, garbage, 10);
      if (is_full(small)) fleet.run_for(5s);
    }
  }
  void write_live(std::size_t host, std::size_t kilobytes) {
    for (; kilobytes > 0; --kilobytes) {
      fleet.write_large(host, next_key++, 1'000);
      fleet.run_for(20ms);
    }
  }
  // The audit notices if one of them returns.
  void delete_old_keys(std::size_t host) {
    for (std::size_t key = 0; key < old_keys; ++key) fleet.erase(host, key);
    fleet.run_for(1s);
  }

  void wait_for_recovery(core::Duration timeout) {
    const auto is_short = [](Host& host) { return host.node().disk().is_low_on_space(); };
    const auto is_behind = [this](Host& host) { return !status(host.index()).is_current; };
    const auto has_recovered = [&] {
      return fleet.count(is_short) == 0 && fleet.is_equal() && fleet.count(is_behind) == 0;
    };
    REQUIRE(fleet.run_until(has_recovered, timeout));
  }
  std::size_t hosts_with_unsent_writes() {
    return fleet.count([this](Host& host) { return status(host.index()).rescued_records > 0; });
  }
  void check_recovery(core::Duration timeout = 30min) {
    wait_for_recovery(timeout);
    for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
    CHECK(hosts_with_unsent_writes() == 0);
  }
  // An expected failure. Once that bug is fixed, its scenes must pass check_recovery() alone.
  void check_recovery_with_ki_335() {
    wait_for_recovery(30min);
    CHECK(hosts_with_unsent_writes() > 0);
    apply_unsent_writes_and_audit();
  }
  void apply_unsent_writes_and_audit() {
    for (std::size_t host = 0; host < fleet.size(); ++host) {
      // Each call applies one chunk.
      for (int call = 0; call < 4; ++call) {
        fleet.deliver(host, node::LocalRescue{.reply_to = fleet.reply_to(host),
                                              .act = node::LocalRescue::Act::apply,
                                              .range = ports::rescue_range(core::all_keys()),
                                              .scope = node::LocalRescue::Scope::unsent});
        fleet.run_for(2s);
      }
    }
    CHECK(fleet.run_until([this] { return fleet.is_equal(); }, 1min));
    for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
  }

  Fleet fleet;
  std::size_t next_key = old_keys;
};

Garbage each_garbage() {
  auto garbage = Garbage::tombstones;
  SUBCASE("tombstones") {}
  SUBCASE("expired values") { garbage = Garbage::expired_values; }
  return garbage;
}

TEST_CASE("equal disks that have filled while a member was off recover when it returns") {
  const auto garbage = each_garbage();
  for (const std::size_t offices : {0U, 1U}) {
    CAPTURE(offices);
    SmallDisks disks{{.hosts = 3, .offices = offices, .keep_deletes = 24h}, {0, 1, 2}};
    disks.fleet.kill(2);
    disks.delete_old_keys(0);
    disks.write_live(0, 100);
    disks.fill(1, 1, garbage);
    disks.fleet.start(2);
    // Host 2 stops above its reserve, so the others may have to remove it for their purge.
    disks.check_recovery();
  }
}

TEST_CASE("a full node that has missed many dead records recovers") {
  const auto garbage = each_garbage();
  SmallDisks disks{{.hosts = 3, .keep_deletes = 24h}, {1}};
  disks.fleet.kill(2);
  disks.fill(1, 0, garbage);
  disks.write_garbage(0, garbage, 1'000);
  disks.delete_old_keys(0);
  disks.fleet.start(2);
  disks.check_recovery();
}

TEST_CASE("a pair recovers although the missed writes are older than the dead records") {
  SmallDisks disks{{.hosts = 2, .keep_deletes = 24h}, {1}};
  disks.fleet.split(1);
  disks.write_live(0, 200);
  disks.delete_old_keys(0);
  disks.fill(1, 1, each_garbage());
  disks.fleet.split(0);
  disks.check_recovery();
}

TEST_CASE("hosts recover when all are full after a partition") {
  const auto garbage = each_garbage();
  SmallDisks disks{{.hosts = 3, .keep_deletes = 24h}, {0, 1, 2}};
  disks.fleet.split(2);
  disks.write_live(0, 100);
  disks.write_live(2, 100);
  disks.delete_old_keys(2);
  disks.fill(0, 0, garbage);
  disks.fill(2, 2, garbage);
  disks.fleet.split(0);
  disks.check_recovery_with_ki_335();
}

TEST_CASE("the only office recovers when it is full, and passes on the changes of its shops") {
  const auto garbage = each_garbage();
  SmallDisks disks{{.hosts = 4, .offices = 1, .keep_deletes = 24h}, {0}};
  disks.fleet.kill(3);
  disks.fill(0, 1, garbage);
  disks.write_live(1, 100);
  disks.write_live(2, 100);
  // The office holds neither the value nor the later delete of this key.
  const auto key = disks.next_key++;
  disks.fleet.write(2, key);
  disks.fleet.run_for(1s);
  disks.fleet.write(1, key);
  disks.fleet.erase(1, key);
  disks.delete_old_keys(2);
  disks.fleet.start(3);
  disks.check_recovery_with_ki_335();
}

// The shops get each other's writes through the office's relay, and are removed one at a time.
TEST_CASE("writes that a full office has never stored are merged when its shops rejoin") {
  SmallDisks disks{{.hosts = 4, .offices = 1, .keep_deletes = 24h}, {0}};
  auto& fleet = disks.fleet;
  fleet.kill(3);
  disks.fill(0, 1, Garbage::tombstones);
  fleet.run_for(30s);
  fleet.host(0).set_disk_size(fleet.host(0).bytes_used() + 40'000);
  fleet.run_for(5s);
  const auto stored = disks.status(0).live_records[0];
  disks.write_live(1, 30);
  disks.write_live(2, 30);
  fleet.run_for(1min);
  REQUIRE(disks.status(0).live_records[0] == stored);
  REQUIRE(disks.status(1).live_records[0] == stored + 60);
  fleet.start(3);
  disks.check_recovery();
  CHECK(fleet.host(0).node().roster().forgotten_count() >= 2);
}

TEST_CASE("the shops of a full office are removed only once, whoever concludes the roll call") {
  for (std::uint64_t seed = 1; seed <= 2; ++seed) {
    CAPTURE(seed);
    SmallDisks disks{{.hosts = 7, .seed = seed, .offices = 1, .keep_deletes = 24h}, {0}};
    disks.fleet.kill(6);
    disks.fill(0, 1, Garbage::tombstones);
    for (std::size_t shop = 1; shop < 6; ++shop) disks.write_live(shop, 40);
    disks.fleet.start(6);
    disks.wait_for_recovery(30min);
    CHECK(disks.fleet.host(0).node().roster().forgotten_count() <= 6);
  }
}

// The hub can dial its spokes, but must not wait for them to remove it. The first spoke that
// returns meets another one before the hub, which has removed that one, too.
TEST_CASE("the only hub of a VPN recovers when it is full") {
  SmallDisks disks{{.hosts = 4, .hubs = 1, .is_metered = true, .keep_deletes = 24h}, {0}};
  disks.fleet.kill(3);
  disks.fill(0, 1, Garbage::tombstones);
  disks.write_live(1, 100);
  disks.write_live(2, 100);
  disks.fleet.start(3);
  disks.wait_for_recovery(30min);
}

// A VPN in which the office and each of three shops can dial each other. The shops have never
// reached each other, and the last one is off now.
struct Vpn : SmallDisks {
  enum class Roles { none, of_office, of_all };  // With the second, the shops become hubs.

  explicit Vpn(Roles roles)
      : SmallDisks{{.hosts = 4,
                    .hubs = roles == Roles::none ? 0U : 1U,
                    .configures_spokes = roles == Roles::of_all,
                    .keep_deletes = 24h},
                   {0},
                   Paths::only_to_host_0} {
    fleet.run_for(65min);
    fleet.kill(3);
    fill(0, 1, Garbage::tombstones);
  }

  const core::NodeId office = fleet.host(0).id();
};

Vpn::Roles each_incomplete_roles() {
  auto roles = Vpn::Roles::none;
  SUBCASE("no host has a role") {}
  SUBCASE("only the office has one") { roles = Vpn::Roles::of_office; }
  return roles;
}

TEST_CASE("a full office whose shops have never met recovers, and merges what it has refused") {
  Vpn vpn{each_incomplete_roles()};
  auto& fleet = vpn.fleet;
  fleet.run_for(30s);
  fleet.host(0).set_disk_size(fleet.host(0).bytes_used() + 40'000);
  fleet.run_for(5s);
  vpn.write_live(1, 30);
  vpn.write_live(2, 30);
  fleet.run_for(1min);
  fleet.start(3);
  vpn.check_recovery();
  CHECK(fleet.host(0).id() == vpn.office);
}

// The office has stored some of the writes, so KI-335 applies.
TEST_CASE("a full office whose shops have never met leaves no more rescue lists than with roles") {
  const auto rescue_lists_with = [](Vpn::Roles roles) {
    Vpn vpn{roles};
    vpn.write_live(1, 100);
    vpn.write_live(2, 100);
    vpn.delete_old_keys(2);
    vpn.fleet.start(3);
    vpn.wait_for_recovery(30min);
    CHECK(vpn.fleet.host(0).id() == vpn.office);
    const auto lists = vpn.hosts_with_unsent_writes();
    vpn.apply_unsent_writes_and_audit();
    return lists;
  };
  const auto without_roles = rescue_lists_with(Vpn::Roles::none);
  const auto with_roles = rescue_lists_with(Vpn::Roles::of_all);
  CHECK(without_roles <= with_roles);
}

// The shops that were removed before it can return only through the office.
TEST_CASE("the last shop of a full office does not remove it, even after a restart") {
  Vpn vpn{each_incomplete_roles()};
  auto& fleet = vpn.fleet;
  fleet.start(3);
  for (std::size_t shop = 1; shop < fleet.size(); ++shop) vpn.write_live(shop, 60);
  REQUIRE(fleet.run_until([&] { return fleet.host(0).node().roster().size() == 2; }, 30min));
  for (std::size_t shop = 1; shop < fleet.size(); ++shop) {
    if (!fleet.host(0).node().roster().contains(fleet.host(shop).id())) continue;
    fleet.kill(shop);
    fleet.start(shop);
  }
  vpn.wait_for_recovery(30min);
  CHECK(fleet.host(0).id() == vpn.office);
  vpn.apply_unsent_writes_and_audit();
}

// Once the link is back, they remove the full member, and no write ends up on a rescue list.
TEST_CASE("a full member does not remove two healthy ones while the link between them is down") {
  auto paths = Paths::all;
  SUBCASE("it has worked, but not for over an hour") {}
  SUBCASE("it has never worked, but the cluster is new") { paths = Paths::only_to_host_0; }
  SmallDisks disks{{.hosts = 3, .keep_deletes = 24h}, {0}, paths};
  auto& fleet = disks.fleet;
  if (paths == Paths::all) {
    disks.block_paths_around_host_0();
    for (const std::size_t host : {1U, 2U}) {
      fleet.kill(host);
      fleet.start(host);
    }
    fleet.run_for(65min);
  }
  fleet.kill(2);
  disks.fill(0, 1, Garbage::tombstones);
  disks.write_live(1, 100);
  fleet.start(2);
  fleet.run_for(25min);
  REQUIRE(disks.is_full(0));
  for (std::size_t host = 0; host < fleet.size(); ++host)
    CHECK(fleet.host(host).node().roster().forgotten_count() == 0);

  const std::pair healthy{fleet.host(1).id(), fleet.host(2).id()};
  fleet.network().unblock(1, 2);
  fleet.network().unblock(2, 1);
  disks.check_recovery();
  CHECK(fleet.host(1).id() == healthy.first);
  CHECK(fleet.host(2).id() == healthy.second);
}

// The others could neither purge nor let it return. It stays full instead (KI-455).
TEST_CASE("a full member is not removed if it has become the only path between the others") {
  std::size_t hubs = 0;
  SUBCASE("no host has a role") {}
  SUBCASE("only the office has one, so the shops become hubs") { hubs = 1; }
  SmallDisks disks{{.hosts = 4, .hubs = hubs, .configures_spokes = false, .keep_deletes = 24h},
                   {0}};
  auto& fleet = disks.fleet;
  for (std::size_t from = 1; from < fleet.size(); ++from) {
    fleet.kill(from);
    for (std::size_t to = 1; to < fleet.size(); ++to) fleet.network().shut(from, to);
  }
  fleet.run_for(1s);
  fleet.start(1);
  fleet.start(2);
  fleet.run_for(1min);
  disks.fill(0, 1, Garbage::tombstones);
  disks.write_live(1, 100);
  fleet.start(3);
  fleet.run_for(20min);
  for (std::size_t host = 0; host < fleet.size(); ++host)
    CHECK(fleet.host(host).node().roster().forgotten_count() == 0);
  fleet.host(0).set_disk_size({});
  disks.check_recovery(10min);
}

// They would never reach each other again. The office stays full instead (KI-455).
TEST_CASE("the shops of a large VPN do not remove their full office") {
  std::size_t hubs = 0;
  SUBCASE("no host has a role") {}
  SUBCASE("only the office has one, so the shops become hubs") { hubs = 1; }
  SmallDisks disks{{.hosts = 10, .hubs = hubs, .configures_spokes = false, .keep_deletes = 24h},
                   {0},
                   Paths::only_to_host_0};
  auto& fleet = disks.fleet;
  REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 10min));
  fleet.kill(9);
  disks.fill(0, 1, Garbage::tombstones);
  disks.write_live(1, 100);
  fleet.start(9);
  fleet.run_for(20min);
  for (std::size_t host = 0; host < fleet.size(); ++host)
    REQUIRE(fleet.host(host).node().roster().forgotten_count() == 0);
  fleet.host(0).set_disk_size({});
  disks.check_recovery(10min);
}

TEST_CASE("a full member of a large mesh recovers") {
  SmallDisks disks{{.hosts = 10, .keep_deletes = 24h}, {0}};
  disks.fleet.kill(9);
  disks.fill(0, 1, Garbage::tombstones);
  disks.write_live(1, 100);
  disks.fleet.start(9);
  disks.check_recovery();
}

TEST_CASE("the only office keeps its shops if another program has filled its disk") {
  SmallDisks disks{{.hosts = 4, .offices = 1, .keep_deletes = 24h}, {0}};
  auto& fleet = disks.fleet;
  fleet.kill(3);
  disks.write_garbage(1, Garbage::tombstones, 150);
  fleet.run_for(10s);
  fleet.host(0).set_disk_size(fleet.host(0).bytes_used() + 10'000);
  disks.write_live(1, 100);
  fleet.start(3);
  fleet.run_for(30min);
  REQUIRE(disks.is_full(0));
  CHECK(fleet.host(0).node().roster().forgotten_count() == 0);
  fleet.host(0).set_disk_size({});
  disks.check_recovery(3min);
}

// The removed hosts must not take these writes for deleted ones, which they may discard.
TEST_CASE("writes that reached only one member stay marked if that member is removed next") {
  constexpr std::size_t writer = 4;
  constexpr std::size_t receiver = 3;
  SmallDisks disks{{.hosts = 5, .forget_after = 1min}, {}};
  auto& fleet = disks.fleet;
  for (std::size_t host = 0; host < receiver; ++host)
    fleet.host(host).set_disk_size(fleet.host(host).bytes_used() + 10'000);
  fleet.run_for(10s);
  disks.write_live(writer, 5);
  fleet.run_for(5s);
  const auto remove = [&](std::size_t host) {
    const auto id = fleet.host(host).id();
    fleet.kill(host);
    REQUIRE(fleet.run_until([&] { return !fleet.host(0).node().roster().contains(id); }, 5min));
    fleet.run_for(10s);
  };
  remove(writer);
  remove(receiver);
  for (std::size_t host = 0; host < receiver; ++host) fleet.host(host).set_disk_size({});
  fleet.run_for(10s);
  disks.delete_old_keys(0);
  REQUIRE(fleet.run_until([&] { return disks.status(0).tombstones == 0; }, 5min));
  fleet.start(writer);
  disks.wait_for_recovery(5min);
  CHECK(disks.status(writer).rescued_records == 5);
}

// The old catalogue moves to the rescue list, and the disk cannot hold it beside the new one.
// The disk cannot hold both catalogues. Repair meets the keys in order, so the new catalogue may
// arrive before anything has left.
TEST_CASE("a returning host accepts writes while it replaces all its data") {
  constexpr std::size_t shop = 2;
  const auto replace = [](std::size_t items, std::string_view new_prefix) {
    CAPTURE(items);
    CAPTURE(new_prefix);
    SmallDisks disks{{.hosts = 3, .forget_after = 1min}, {}};
    auto& fleet = disks.fleet;
    const auto for_each_item = [&](std::string_view prefix, auto change) {
      for (std::size_t item = 0; item < items; ++item) {
        const auto key = core::encode_key(std::format("{}:{}", prefix, item));
        fleet.call(0, key, [=](node::RecordAccess& records) { change(records, key); });
        fleet.run_for(2ms);
      }
    };
    const auto put = [](auto& records, const auto& key) {
      records.put(key, core::Bytes(1'000, 'v'), 0);
    };
    for_each_item("b", put);
    REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 1min));
    fleet.host(shop).set_disk_size(fleet.host(shop).bytes_used() + 250'000);
    fleet.kill(shop);
    for_each_item("b", [](auto& records, const auto& key) { records.erase(key); });
    for_each_item(new_prefix, put);
    REQUIRE(fleet.run_until([&] { return disks.status(0).tombstones == 0; }, 5min));

    fleet.start(shop);
    bool was_full = false;
    const auto has_caught_up = [&] {
      was_full |= fleet.host(shop).is_up() && disks.is_full(shop);
      return fleet.is_equal();
    };
    CHECK(fleet.run_until(has_caught_up, 1min));
    CHECK_FALSE(was_full);
    for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
  };
  for (const std::size_t items : {250U, 4'000U}) {
    replace(items, "a");
    replace(items, "c");
  }
}

TEST_CASE("a full host fails STARLING AWAIT from the moment that it rejoins") {
  SmallDisks disks{{.hosts = 3, .keep_deletes = 24h}, {1}};
  auto& fleet = disks.fleet;
  fleet.kill(2);
  disks.fill(1, 0, Garbage::tombstones);
  disks.write_live(0, 100);
  const auto former = fleet.host(1).id();
  fleet.start(2);
  REQUIRE(fleet.run_until([&] { return fleet.host(1).id() != former; }, 30min));
  fleet.run_for(5s);
  fleet.deliver(1, node::LocalAwait{fleet.reply_to(1), core::range_of_prefix("unused:"), {}});
  fleet.run_for(1ms);
  CHECK(std::get<node::Awaited>(fleet.replies.back()).outcome == node::Awaited::Outcome::stale);
}

TEST_CASE("both hosts of a pair recover when they are full after a partition") {
  const auto garbage = each_garbage();
  SmallDisks disks{{.hosts = 2, .keep_deletes = 24h}, {0, 1}};
  disks.fleet.split(1);
  disks.write_live(0, 50);
  disks.write_live(1, 50);
  disks.delete_old_keys(1);
  disks.fill(0, 0, garbage);
  disks.fill(1, 1, garbage);
  disks.fleet.split(0);
  disks.check_recovery_with_ki_335();
}

// A purge needs the missed writes, and they need the space that the purge would free.
TEST_CASE("a node that has used half of its reserve on expired values catches up by itself") {
  constexpr std::size_t office = 0;
  constexpr std::size_t shop = 1;
  SmallDisks disks{{.hosts = 2, .keep_deletes = 24h}, {shop}};
  auto& fleet = disks.fleet;
  fleet.split(shop);
  for (std::size_t price = 0; price < 100; ++price) fleet.write(office, disks.next_key++);
  const auto expiry_ms = fleet.host(shop).node_time().ms() + 5'000;
  for (std::size_t session = 0; session < 150; ++session) {
    const auto key = core::encode_key(std::format("session:{}", session));
    fleet.call(shop, key, [=](node::RecordAccess& records) {
      records.put(key, core::Bytes(1'000, 's'), expiry_ms);
    });
    fleet.run_for(20ms);
  }
  fleet.run_for(30s);
  fleet.host(shop).set_disk_size(fleet.host(shop).bytes_used() + 45'000);
  fleet.run_for(1ms);
  REQUIRE(disks.is_full(shop));

  fleet.split(0);
  CHECK(fleet.run_until([&] { return fleet.is_equal() && !disks.is_full(shop); }, 3min));
  for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
}

// The stub is small, but the value that it beats goes to the conflict journal.
TEST_CASE("a full node accepts an expired write that beats a large value of its own") {
  constexpr std::size_t office = 0;
  constexpr std::size_t shop = 1;
  SmallDisks disks{{.hosts = 2}, {shop}};
  auto& fleet = disks.fleet;
  const auto key = core::encode_key("report");
  const auto put = [&](std::size_t host, std::size_t bytes, std::uint64_t expiry_ms) {
    fleet.call(host, key, [=](node::RecordAccess& records) {
      records.put(key, core::Bytes(bytes, 'r'), expiry_ms);
    });
    fleet.run_for(30s);
  };
  fleet.split(shop);
  put(shop, 20'000, 0);
  put(office, 1'000, fleet.host(office).node_time().ms() + 5'000);
  fleet.host(shop).set_disk_size(fleet.host(shop).bytes_used() + 60'000);
  fleet.run_for(1ms);
  REQUIRE(disks.is_full(shop));

  fleet.split(0);
  CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 3min));
  CHECK(fleet.host(shop).journal().records.size() == 1);
  for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
}

TEST_CASE("a node on which the live data does not fit keeps its id, and needs a larger disk") {
  SmallDisks disks{{.hosts = 3, .keep_deletes = 24h}, {1}};
  disks.write_live(0, 600);
  disks.delete_old_keys(0);
  const auto id = disks.fleet.host(1).id();
  disks.fleet.run_for(12min);
  REQUIRE(disks.is_full(1));
  CHECK(disks.fleet.host(0).node().roster().contains(id));
  disks.fleet.host(1).set_disk_size(4 * small_disk_bytes);
  disks.check_recovery(3min);
}

// Host 1 is off while `write` runs, and then returns with this much free space.
void miss_writes(SmallDisks& disks, std::uint64_t free_bytes, const auto& write) {
  auto& fleet = disks.fleet;
  fleet.host(1).set_disk_size(fleet.host(1).bytes_used() + free_bytes);
  fleet.kill(1);
  write();
  fleet.run_for(1s);
  fleet.kill(0);  // Now only a repair can bring the writes.
  fleet.start(1);
  fleet.start(0);
}

TEST_CASE("a node that is low on space fetches a backlog that fits") {
  SmallDisks disks{{.hosts = 2}, {1}};
  std::uint64_t free_bytes = 190'000;
  std::size_t keys = 300;
  SUBCASE("above the margin") {}
  SUBCASE("a small one, within the margin") {
    free_bytes = 120'000;
    keys = 5;
  }
  miss_writes(disks, free_bytes, [&] {
    for (; keys > 0; --keys) disks.fleet.write(0, disks.next_key++);
  });
  disks.fleet.run_for(1min);
  CHECK(disks.fleet.is_equal());
}

TEST_CASE("a node fetches a large value that fits, and accepts writes meanwhile") {
  SmallDisks disks{{.hosts = 2}, {1}};
  auto& fleet = disks.fleet;
  const auto key = core::encode_key("report");
  const auto put = [&](std::size_t host, std::size_t bytes) {
    fleet.call(host, key,
               [=](node::RecordAccess& records) { records.put(key, core::Bytes(bytes, 'r'), 0); });
    fleet.run_for(5s);
  };
  SUBCASE("a new one") {
    miss_writes(disks, 190'000, [&] { put(0, 60'000); });
  }
  SUBCASE("one that replaces another") {
    put(0, 60'000);
    miss_writes(disks, 140'000, [&] { put(0, 61'000); });
  }
  SUBCASE("a small one that moves a large one to the journal") {
    fleet.split(1);
    put(1, 60'000);
    miss_writes(disks, 140'000, [&] { put(0, 10); });
    fleet.split(0);
  }
  const auto until = fleet.host(0).node_time().ms() + 60'000;
  while (fleet.host(0).node_time().ms() < until && !fleet.is_equal()) {
    fleet.run_for(50ms);
    REQUIRE_FALSE(disks.is_full(1));
  }
  CHECK(fleet.is_equal());
  for (int step = 0; step < 60; ++step) {
    fleet.run_for(50ms);
    REQUIRE_FALSE(disks.is_full(1));
  }
}

TEST_CASE("a backlog that is too large leaves a node writable, and resumes when space is freed") {
  SmallDisks disks{{.hosts = 3, .keep_deletes = 24h}, {1}};
  auto& fleet = disks.fleet;
  fleet.kill(2);
  SUBCASE("values") {
    miss_writes(disks, 250'000, [&] { disks.write_live(0, 300); });
  }
  SUBCASE("tombstones") {
    miss_writes(disks, 250'000, [&] { disks.write_garbage(0, Garbage::tombstones, 1'000); });
  }
  CHECK_FALSE(fleet.run_until([&] { return disks.is_full(1); }, 5min));
  REQUIRE_FALSE(fleet.is_equal());
  CHECK(disks.status(1).stall_text().contains("disk is too full"));
  CHECK_FALSE(disks.status(0).stall);
  fleet.deliver(1, node::LocalAwait{fleet.reply_to(1), core::range_of_prefix("unused:"), {}});
  fleet.run_for(1ms);
  CHECK(std::get<node::Awaited>(fleet.replies.back()).outcome == node::Awaited::Outcome::stale);

  // The disk is still low on space after this.
  const auto records = [&] { return disks.status(1).live_records[0] + disks.status(1).tombstones; };
  const auto before = records();
  fleet.host(1).set_disk_size(fleet.host(1).bytes_used() + 190'000);
  CHECK(fleet.run_until([&] { return records() > before + 20; }, 20s));
  fleet.host(1).set_disk_size({});
  CHECK(fleet.run_until([&] { return !disks.status(1).stall && records() > 300; }, 20s));
}

// Host 2 rejoins. After a restart, its inviter has no frontier of host 1 to share.
void rejoin_through_restarted_inviter(Fleet& fleet) {
  fleet.run_for(10s);
  fleet.kill(0);
  fleet.start(0);
  fleet.run_for(1min);
  fleet.rejoin(2, 0);
  fleet.run_for(3min);
}

TEST_CASE("a host that rejoins becomes current while another member has no disk space") {
  SmallDisks disks{{.hosts = 3}, {1}};
  disks.write_live(0, 600);
  rejoin_through_restarted_inviter(disks.fleet);
  REQUIRE(disks.status(1).live_records[0] < disks.status(0).live_records[0]);
  CHECK(disks.status(2).is_current);
  CHECK(disks.status(2).live_records[0] == disks.status(0).live_records[0]);
}

TEST_CASE("a host that rejoins becomes current while another member is offline") {
  SmallDisks disks{{.hosts = 3}, {1}};
  disks.fleet.kill(1);
  disks.write_live(0, 10);
  rejoin_through_restarted_inviter(disks.fleet);
  CHECK(disks.status(2).is_current);
}

// A host that is behind removes nobody, and cannot become current while its peer refuses its
// writes.
TEST_CASE("a full member recovers although the only other one is behind") {
  SmallDisks disks{{.hosts = 2}, {0}};
  auto& fleet = disks.fleet;
  disks.delete_old_keys(0);
  REQUIRE(fleet.run_until([&] { return disks.status(0).tombstones == 0; }, 5min));
  fleet.split(1);
  disks.fill(0, 0, Garbage::tombstones);
  fleet.host(0).set_disk_size(fleet.host(0).bytes_used() + 40'000);
  disks.write_live(1, 100);
  fleet.split(0);
  const auto former = fleet.host(1).id();
  fleet.rejoin(1, 0);
  fleet.run_for(2min);
  fleet.deliver(0, node::LocalForget{fleet.reply_to(0), core::to_text(former)});
  fleet.run_for(3min);
  REQUIRE(disks.status(0).roster_members == 2);
  REQUIRE_FALSE(disks.status(1).is_current);
  disks.wait_for_recovery(30min);
  CHECK(disks.status(1).rescued_records == 100);  // Because an operator has forgotten their writer.
}

// KI-325. The full till compares with the hub, but only a spoke that is off has got the value.
TEST_CASE("a full till keeps its delete until the hub has what another till has brought back") {
  constexpr std::size_t hub = 0, neighbour = 2, writer = 3, deleter = 4;
  SmallDisks disks{{.hosts = 5, .hubs = 1, .tills = 3, .forget_after = 10min}, {deleter}};
  auto& fleet = disks.fleet;
  const auto key = disks.next_key++;
  const auto values = [&](std::size_t host) { return disks.status(host).live_records[0]; };

  fleet.split(writer);
  fleet.run_for(1min);
  fleet.write(writer, key);
  REQUIRE(fleet.run_until([&] { return values(deleter) == old_keys + 1; }, 2min));
  fleet.kill(writer);
  fleet.erase(deleter, key);
  disks.fill(deleter, deleter, Garbage::tombstones);
  fleet.kill(deleter);

  const auto closed_at = fleet.host(hub).node_time().ms();
  disks.write_live(hub, 200);
  REQUIRE(fleet.run_until([&] { return disks.status(hub).roster_members == 3; }, 15min));
  fleet.erase(hub, 0);
  REQUIRE(fleet.run_until([&] { return disks.status(neighbour).horizon.ms() > closed_at; }, 10min));

  const auto before = values(neighbour);
  fleet.split(neighbour);
  fleet.start(writer);
  REQUIRE(fleet.run_until([&] { return values(neighbour) > before; }, 3min));
  fleet.run_for(5s);
  fleet.kill(writer);
  fleet.kill(neighbour);

  fleet.split(0);
  fleet.start(deleter);
  fleet.run_for(4min);
  CHECK(disks.status(deleter).tombstones > 0);
  fleet.start(neighbour);
  fleet.start(writer);
  disks.wait_for_recovery(30min);
  for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
}

TEST_CASE("KI-564: a full shop waits for one that is off, and then recovers under the same id") {
  constexpr std::size_t hub = 0, closed = 2, gone = 3, full = 4;
  SmallDisks disks{{.hosts = 5, .hubs = 1, .forget_after = 30min}, {full}};
  auto& fleet = disks.fleet;
  fleet.kill(gone);
  fleet.split(full);
  disks.fill(full, full, Garbage::tombstones);
  fleet.kill(full);
  fleet.split(0);

  const auto left_at = fleet.host(hub).node_time().ms();
  disks.write_live(hub, 200);
  REQUIRE(fleet.run_until([&] { return disks.status(hub).roster_members == 3; }, 40min));
  fleet.erase(hub, 0);
  REQUIRE(fleet.run_until([&] { return disks.status(closed).horizon.ms() > left_at; }, 10min));

  fleet.kill(closed);
  fleet.start(full);
  fleet.run_for(15min);  // It now reports that it is stuck.
  CHECK(disks.status(full).tombstones > 0);
  const auto id = fleet.host(full).id();
  fleet.start(closed);
  disks.wait_for_recovery(30min);
  CHECK(fleet.host(full).id() == id);
}

TEST_CASE("a full shop recovers after repeated power cuts") {
  SmallDisks disks{{.hosts = 3, .offices = 1, .keep_deletes = 24h}, {1}};
  disks.fleet.kill(2);
  disks.fill(1, 0, each_garbage());
  disks.write_live(0, 200);
  disks.delete_old_keys(0);
  disks.fleet.start(2);
  for (std::size_t cut = 1; cut <= 30; ++cut) {
    disks.fleet.run_for(cut * 1s);
    disks.fleet.lose_power(cut % 2);
    disks.fleet.start(cut % 2);
  }
  disks.check_recovery();
}

}
}
