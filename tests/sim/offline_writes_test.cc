// What becomes of the hashes and ruled keys that a shop writes while it is removed as absent.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/conflict_rules.h"
#include "core/key.h"
#include "ports/rescue_list.h"
#include "reconcile/common/messages.h"
#include "replica/write/collection.h"
#include "reports/combine.h"
#include "sim/fleet.h"

namespace starling::sim::offline_writes_test {
namespace {

using namespace std::chrono_literals;
using crdt::Type;
using Fields = std::map<core::Bytes, core::Bytes>;

constexpr std::size_t office = 0;
constexpr std::size_t shop = 2;

struct Shop {
  explicit Shop(std::size_t hosts = 3) : fleet{{.hosts = hosts, .forget_after = 60s}} {
    fleet.watch_notice = [this](std::size_t host, const core::Notice& notice) {
      if (notice.topic == "expiry") expiry_warnings[host].push_back(notice.text);
    };
    fleet.found(hosts);
    fleet.run_for(20s);
  }

  void call(std::size_t host, std::function<void(node::RecordAccess&)> body) {
    bool has_run = false;
    fleet.call(host, key, [&](node::RecordAccess& records) {
      body(records);
      has_run = !records.has_cache_misses();
    });
    REQUIRE(fleet.run_until([&] { return has_run; }, 5s));
  }
  void hset(std::size_t host, core::BytesView field, core::BytesView value) {
    call(host, [&](auto& records) {
      records.collection(key).put(Type::hash, {.name = field, .value = value});
    });
  }
  // Zero removes the TTL.
  void expire(std::size_t host, std::chrono::milliseconds ttl) {
    const auto end_ms = fleet.host(host).node_time().ms() + static_cast<std::uint64_t>(ttl.count());
    call(host, [&](auto& records) { records.amend(key, ttl == 0s ? 0 : end_ms); });
  }
  Fields hgetall(std::size_t host) {
    Fields fields;
    call(host, [&](auto& records) {
      fields.clear();
      records.collection(key).each(Type::hash, {}, 0, [&](const replica::Element& one) {
        fields.emplace(one.name, one.value);
        return true;
      });
    });
    return fields;
  }
  void set(std::size_t host, const core::Bytes& value) {
    call(host, [&](auto& records) { records.put(key, value, 0); });
  }
  core::Bytes get(std::size_t host) {
    core::Bytes value;
    call(host, [&](auto& records) {
      const auto* const record = records.get(key);
      value = record == nullptr ? "" : record->value;
    });
    return value;
  }

  void wait_until_in_sync() {
    const auto is_current = [](Host& host) { return host.status()->is_current; };
    REQUIRE(
        fleet.run_until([&] { return fleet.is_equal() && fleet.count(is_current) == 3; }, 3min));
  }
  void disconnect() {
    wait_until_in_sync();
    fleet.split(shop);
    fleet.run_for(5s);
  }
  // The members remove the shop, and purge all that ends within two minutes.
  void stay_away() {
    const auto until_ms = fleet.host(office).node_time().ms() + 120'000;
    fleet.write(office, 0);
    fleet.run_for(125s);
    fleet.erase(office, 0);
    const auto has_purged = [&] { return fleet.host(office).status()->horizon.ms() > until_ms; };
    REQUIRE(fleet.run_until(has_purged, 5min));
  }
  void leave_free_space(std::uint64_t bytes) {
    fleet.host(shop).set_disk_size(fleet.host(shop).bytes_used() + bytes);
    fleet.run_for(5s);
  }
  // Every host says that it is busy, until `fleet.alter_frame` is cleared.
  void refuse_repairs() {
    fleet.alter_frame = [](std::size_t, node::Frame& frame) {
      auto* const message = std::get_if<reconcile::Message>(&frame.body);
      if (auto* const reply = std::get_if<reconcile::ProbeReply>(message))
        reply->verdict = reconcile::Verdict::busy;
    };
  }
  void begin_return() {
    const auto former = fleet.host(shop).id();
    fleet.split(0);
    REQUIRE(fleet.run_until([&] { return fleet.host(shop).id() != former; }, 2min));
  }
  void reconnect() {
    begin_return();
    wait_until_in_sync();
  }
  void apply_rescue_list() {
    fleet.deliver(shop, node::LocalRescue{.reply_to = fleet.reply_to(shop),
                                          .act = node::LocalRescue::Act::apply,
                                          .range = ports::rescue_range(core::all_keys()),
                                          .scope = node::LocalRescue::Scope::unsent});
    fleet.run_for(5s);
    wait_until_in_sync();
  }
  void check_all_read(const Fields& fields) {
    for (std::size_t host = 0; host < fleet.size(); ++host) {
      CAPTURE(host);
      CHECK((hgetall(host) == fields));
      CHECK(fleet.host(host).journal().records.empty());
      CHECK(fleet.host(host).status()->rescued_records == 0);
      CHECK(fleet.host(host).status()->counters.lost_below_horizon == 0);
    }
  }
  void check_only_warning(std::size_t host, std::string_view beginning) {
    CHECK(expiry_warnings.size() == 1);
    REQUIRE(expiry_warnings[host].size() == 1);
    CHECK(expiry_warnings[host].front().starts_with(beginning));
  }

  std::map<std::size_t, std::vector<std::string>> expiry_warnings;  // By host.
  Fleet fleet;
  const core::Bytes key = core::encode_key("cart");
};

TEST_CASE_FIXTURE(Shop, "fields that expired offline return if the members have changed the TTL") {
  hset(office, "a", "old");
  expire(office, 1min);
  disconnect();
  hset(shop, "a", "new");
  hset(shop, "b", "added");
  SUBCASE("by EXPIRE") { expire(office, 1h); }
  SUBCASE("by a PERSIST that they have purged") { expire(office, 0s); }
  stay_away();
  REQUIRE(hgetall(shop).empty());
  reconnect();
  check_all_read({{"a", "new"}, {"b", "added"}});
  CHECK(expiry_warnings.empty());
}

TEST_CASE_FIXTURE(Shop, "fields that expired offline return although the disk is low on space") {
  constexpr std::uint64_t low = 150'000, full = 40'000;
  std::uint64_t free_bytes = low;
  std::chrono::milliseconds ttl = 1h;
  SUBCASE("low, and the members have extended the TTL") {}
  SUBCASE("low, and they have purged a PERSIST") { ttl = 0s; }
  SUBCASE("too full for any value, and they have extended the TTL") { free_bytes = full; }
  SUBCASE("too full for any value, and they have purged a PERSIST") {
    free_bytes = full;
    ttl = 0s;
  }
  hset(office, "a", "old");
  expire(office, 1min);
  disconnect();
  hset(shop, "a", "new");
  hset(shop, "b", "added");
  expire(office, ttl);
  stay_away();
  for (std::size_t missed = 1; missed <= 50; ++missed) fleet.write(office, missed);
  leave_free_space(free_bytes);
  REQUIRE(fleet.host(shop).node().disk().is_low_on_space());

  begin_return();
  fleet.run_for(2min);
  const Fields written{{"a", "new"}, {"b", "added"}};
  CHECK((hgetall(office) == written));
  fleet.host(shop).set_disk_size({});
  wait_until_in_sync();
  check_all_read(written);
}

TEST_CASE_FIXTURE(Shop, "a full host repeats its first repair after a return until that finishes") {
  bool is_aborted = false;
  SUBCASE("the members abort it") { is_aborted = true; }
  SUBCASE("they refuse its last probe") {}
  hset(office, "a", "old");
  expire(office, 1min);
  disconnect();
  hset(shop, "b", "added");
  expire(office, 1h);
  stay_away();
  for (std::size_t missed = 1; missed <= 200; ++missed) fleet.write_large(office, missed, 1'000);
  leave_free_space(40'000);

  std::set<reconcile::SessionId> downloads;
  fleet.alter_frame = [&](std::size_t to, node::Frame& frame) {
    auto* const message = std::get_if<reconcile::Message>(&frame.body);
    if (to != shop || message == nullptr) return;
    if (const auto* const pulled = std::get_if<reconcile::PullReply>(message))
      downloads.insert(pulled->session);
    auto* const reply = std::get_if<reconcile::ProbeReply>(message);
    if (reply == nullptr || !downloads.contains(reply->session)) return;
    reply->verdict = reconcile::Verdict::busy;
    if (is_aborted) *message = reconcile::Abort{reply->session};
  };
  begin_return();
  fleet.run_for(4min);  // This outlasts the retries of an early purge.
  const auto early_downloads = downloads.size();
  fleet.run_for(3min);
  CHECK(downloads.size() <= early_downloads + 5);
  REQUIRE_FALSE(hgetall(office).contains("b"));
  fleet.alter_frame = {};
  fleet.run_for(5min);  // The backoff for the wasted bytes is much longer.
  CHECK(hgetall(office).contains("b"));
}

// Only the members' copy of a field that the shop has, too, shows that the TTL is gone.
TEST_CASE_FIXTURE(Shop, "a field that was added offline survives a purged PERSIST") {
  SUBCASE("the office had created the hash") { hset(office, "a", "old"); }
  SUBCASE("the shop had") { hset(shop, "a", "old"); }
  wait_until_in_sync();
  expire(office, 1min);
  disconnect();
  hset(shop, "b", "added");
  expire(office, 0s);
  stay_away();
  reconnect();
  check_all_read({{"a", "old"}, {"b", "added"}});
}

// The members cannot tell whether they have let the field expire, or have deleted it.
TEST_CASE_FIXTURE(Shop, "KI-555: a purged hash is rescued if it was made persistent offline") {
  hset(office, "a", "old");
  expire(office, 1min);
  disconnect();
  expire(shop, 0s);
  stay_away();
  reconnect();
  CHECK(hgetall(office).empty());
  CHECK(fleet.host(shop).status()->rescued_records == 1);
  apply_rescue_list();
  CHECK((hgetall(office) == Fields{{"a", "old"}}));
}

TEST_CASE_FIXTURE(Shop, "a field is marked although its offline TTL has been renewed since") {
  hset(office, "a", "old");
  expire(office, 1min);
  disconnect();
  expire(shop, 1h);
  stay_away();

  // Only rumours flow at first, so the field is judged after the renewals.
  refuse_repairs();
  begin_return();
  fleet.run_for(20s);
  expire(shop, 2h);
  SUBCASE("by the shop") {}
  SUBCASE("by the office, too") {
    hset(shop, "b", "added");
    fleet.run_for(5s);
    REQUIRE(hgetall(office).contains("b"));
    expire(office, 3h);
  }
  fleet.run_for(5s);
  fleet.alter_frame = {};
  wait_until_in_sync();
  CHECK(fleet.host(shop).status()->rescued_records == 1);
  apply_rescue_list();
  CHECK(hgetall(office).contains("a"));
}

TEST_CASE_FIXTURE(Shop, "a counter whose TTL was extended offline is rescued with its whole sum") {
  const auto add = [&](std::int64_t amount, std::chrono::minutes ttl) {
    call(shop,
         [&](auto& records) { records.collection(key).add(crdt::Decimal::from_integer(amount)); });
    expire(shop, ttl);
  };
  add(100, 1min);
  fleet.run_for(10s);
  disconnect();
  add(8, 60min);
  stay_away();
  reconnect();
  apply_rescue_list();
  CHECK(get(office) == "108");
}

TEST_CASE_FIXTURE(Shop, "fields that expired offline and on the members are no lost writes") {
  hset(office, "a", "old");
  expire(office, 1min);
  disconnect();
  hset(shop, "a", "new");
  hset(shop, "b", "added");
  stay_away();
  SUBCASE("with free space") {}
  SUBCASE("on a low disk that refuses nothing") { leave_free_space(180'000); }
  reconnect();
  check_all_read({});
}

TEST_CASE_FIXTURE(Shop, "KI-563: expired offline writes are logged despite a restart") {
  disconnect();
  fleet.run_for(65min);  // The members cannot know a later hash, so its sweep awaits no repair.
  hset(shop, "b", "added");
  expire(shop, 1min);
  fleet.write(office, 1);  // Otherwise the sweep makes the roots equal, and no repair is needed.
  stay_away();

  refuse_repairs();
  begin_return();
  fleet.run_for(1min);
  REQUIRE_FALSE(fleet.host(shop).status()->is_current);
  CHECK_FALSE(expiry_warnings.empty());
  fleet.kill(shop);
  fleet.alter_frame = {};
  fleet.start(shop);
  wait_until_in_sync();
  check_only_warning(shop, "1 write ");
}

TEST_CASE_FIXTURE(Shop, "increments that expired offline are journaled if their key is refused") {
  set(office, "5");
  expire(office, 1min);
  disconnect();
  call(shop, [&](auto& records) { records.collection(key).add(crdt::Decimal::from_integer(3)); });
  expire(office, 1h);
  set(office, core::Bytes(500'000, 'n'));
  stay_away();
  SUBCASE("by a disk that is low on space") { leave_free_space(150'000); }
  SUBCASE("by one that is not") { leave_free_space(400'000); }
  begin_return();
  REQUIRE(fleet.run_until([&] { return !fleet.host(shop).journal().records.empty(); }, 2min));
  CHECK(core::is_share(fleet.host(shop).journal().records.front().key));
}

// A number at the key itself, or in one of its fields.
struct Counter : Shop {
  void assign(std::size_t host, const core::Bytes& value) {
    is_field ? hset(host, "n", value) : set(host, value);
  }
  void set_ttl(std::size_t host, std::chrono::milliseconds ttl) {
    if (!is_field) return expire(host, ttl);
    const auto end_ms = fleet.host(host).node_time().ms() + static_cast<std::uint64_t>(ttl.count());
    call(host, [&](auto& records) { records.collection(key).amend_field("n", end_ms); });
  }
  void increment(std::size_t host) {
    const auto amount = crdt::Decimal::from_integer(3);
    call(host, [&](auto& records) {
      auto& collection = records.collection(key);
      is_field ? collection.add_to_field("n", amount) : collection.add(amount);
    });
  }
  core::Bytes read(std::size_t host) { return is_field ? hgetall(host)["n"] : get(host); }
  auto journaled_shares() {
    return std::ranges::count_if(fleet.host(shop).journal().records,
                                 [](const auto& lost) { return core::is_share(lost.key); });
  }

  bool is_field = false;
};

// The overwrite retires the record of the longer TTL, so the members purge it.
TEST_CASE_FIXTURE(Counter, "increments that expired offline are journaled after an overwrite") {
  SUBCASE("of a string") {}
  SUBCASE("of a field") { is_field = true; }
  assign(office, "5");
  set_ttl(office, 1min);
  disconnect();
  increment(shop);
  set_ttl(office, 1h);
  assign(office, "7");
  stay_away();
  reconnect();
  CHECK(read(office) == "7");
  CHECK(journaled_shares() == 1);
}

TEST_CASE_FIXTURE(Counter, "increments that expired offline add to a recent overwrite") {
  bool is_full = true;
  SUBCASE("of a string, with free space") { is_full = false; }
  SUBCASE("of a string, on a full disk") {}
  SUBCASE("of a field, on a full disk") { is_field = true; }
  assign(office, "5");
  set_ttl(office, 1min);
  disconnect();
  increment(shop);
  set_ttl(office, 1h);
  stay_away();
  if (is_full) leave_free_space(40'000);

  // The overwrite precedes the first repair. The shop is a member again, so nothing is purged.
  refuse_repairs();
  begin_return();
  fleet.run_for(20s);
  assign(office, "70");
  fleet.run_for(5s);
  fleet.alter_frame = {};
  fleet.run_for(5min);
  CHECK(read(office) == "73");
  CHECK(journaled_shares() == 0);
}

TEST_CASE_FIXTURE(Counter, "increments that expired offline add to a long number on a full disk") {
  assign(office, core::Bytes(100, '0') + "5");
  set_ttl(office, 1min);
  disconnect();
  increment(shop);
  set_ttl(office, 1h);
  stay_away();
  leave_free_space(40'000);
  begin_return();
  fleet.run_for(5min);
  CHECK(read(office) == "8");
  CHECK(journaled_shares() == 0);
}

TEST_CASE_FIXTURE(Counter, "KI-563: increments that expired offline are logged after a delete") {
  set(office, "5");
  expire(office, 1min);
  disconnect();
  increment(shop);
  expire(office, 1h);
  call(office, [&](auto& records) { records.erase(key); });
  stay_away();
  reconnect();
  CHECK(get(office).empty());  // An expected failure.
  check_only_warning(shop, "1 write ");
}

TEST_CASE_FIXTURE(Counter, "increments are not journaled if their counter has simply expired") {
  SUBCASE("on the members, too") {
    assign(office, "5");
    set_ttl(office, 1min);
    disconnect();
  }
  SUBCASE("the members have never seen it, but use the same key") {
    disconnect();
    assign(shop, "5");
    set_ttl(shop, 1min);
    fleet.run_for(1s);
    assign(office, "7");
  }
  increment(shop);
  stay_away();
  reconnect();
  CHECK(journaled_shares() == 0);
}

TEST_CASE_FIXTURE(Shop, "after an interrupted transfer, a hash with an extended TTL is rescued") {
  hset(office, "a", "old");
  expire(office, 1min);
  fleet.write(shop, 1);
  fleet.run_for(10s);
  wait_until_in_sync();
  // The members have no space for the new TTL, but they store a later delete of the shop.
  for (const std::size_t host : {0U, 1U})
    fleet.host(host).set_disk_size(fleet.host(host).bytes_used() + 40'000);
  fleet.run_for(5s);
  expire(shop, 1h);
  fleet.erase(shop, 1);
  fleet.run_for(5s);
  fleet.split(shop);
  for (const std::size_t host : {0U, 1U}) fleet.host(host).set_disk_size({});
  stay_away();
  REQUIRE(hgetall(office).empty());
  reconnect();
  apply_rescue_list();
  CHECK((hgetall(office) == Fields{{"a", "old"}}));
}

TEST_CASE_FIXTURE(Shop, "after an interrupted transfer, a write replaces the members' old value") {
  set(office, "old");
  wait_until_in_sync();
  // The members have no space for the new value, but they store a later write of the shop.
  for (const std::size_t host : {0U, 1U})
    fleet.host(host).set_disk_size(fleet.host(host).bytes_used() + 150'000);
  fleet.run_for(5s);
  const core::Bytes large(200'000, 'n');
  set(shop, large);
  fleet.write(shop, 1);
  fleet.run_for(5s);
  fleet.split(shop);
  for (const std::size_t host : {0U, 1U}) fleet.host(host).set_disk_size({});
  stay_away();
  reconnect();
  for (std::size_t host = 0; host < fleet.size(); ++host) CHECK((get(host) == large));
}

TEST_CASE_FIXTURE(Shop, "an offline delete of increments leaves no unsent write on the list") {
  const auto erase = [&](std::size_t host) {
    call(host, [&](auto& records) { records.erase(key); });
  };
  call(office, [&](auto& records) { records.collection(key).add_to_score("a", 5.0); });
  disconnect();
  SUBCASE("the members have deleted and purged them, too") {
    erase(office);
    stay_away();
    erase(shop);
  }
  SUBCASE("the members still count them") {
    erase(shop);
    stay_away();
  }
  reconnect();
  CHECK(fleet.host(shop).status()->rescued_records == 0);
  std::size_t members = 0;
  call(office, [&](auto& records) {
    members = 0;
    records.collection(key).each(Type::zset, {}, 0, [&](const replica::Element&) {
      ++members;
      return true;
    });
  });
  CHECK(members == 0);
}

// Setting the tombstone aside as well would close the gap, but bring back the deleted elements.
TEST_CASE_FIXTURE(Shop, "KI-351: after an interrupted transfer, a replacement leaves a gap") {
  hset(office, "a", "old");
  wait_until_in_sync();
  // The members have no space for the new field, but they store a later write of the shop.
  for (const std::size_t host : {0U, 1U})
    fleet.host(host).set_disk_size(fleet.host(host).bytes_used() + 150'000);
  fleet.run_for(5s);
  const core::Bytes large(200'000, 'n');
  call(shop, [&](auto& records) {
    records.erase(key);
    records.collection(key).put(Type::hash, {.name = "b", .value = large});
  });
  fleet.write(shop, 1);
  fleet.run_for(5s);
  fleet.split(shop);
  for (const std::size_t host : {0U, 1U}) fleet.host(host).set_disk_size({});
  stay_away();
  reconnect();
  CHECK(hgetall(office).empty());  // An expected failure.
  apply_rescue_list();
  CHECK((hgetall(office) == Fields{{"b", large}}));
}

// Writes and deletes a key at the office, until its horizon has passed the present.
void move_horizon(Fleet& fleet) {
  const auto now_ms = fleet.host(office).node_time().ms();
  fleet.write(office, 0);
  fleet.run_for(125s);
  fleet.erase(office, 0);
  const auto has_passed = [&] { return fleet.host(office).status()->horizon.ms() > now_ms; };
  REQUIRE(fleet.run_until(has_passed, 10min));
}

void wait_for_members(Fleet& fleet, std::size_t count) {
  const auto is_member = [count](Host& host) {
    return host.status()->is_current && host.node().roster().size() == count;
  };
  REQUIRE(
      fleet.run_until([&] { return fleet.is_equal() && fleet.count(is_member) == count; }, 5min));
}

struct TwoShops : Shop {
  static constexpr std::size_t writer = 3;
  static constexpr std::size_t extender = 4;

  TwoShops() : Shop{5} {}
};

TEST_CASE_FIXTURE(TwoShops, "KI-563: fields are logged if only an absent host has a longer TTL") {
  hset(office, "a", "old");
  expire(office, 1min);
  wait_for_members(fleet, 5);
  fleet.split(extender);
  fleet.run_for(5s);
  expire(extender, 1h);
  fleet.run_for(5s);
  fleet.kill(extender);
  fleet.split(0);

  fleet.split(writer);
  fleet.run_for(5s);
  hset(writer, "b", "added");
  hset(writer, "c", "added");
  fleet.run_for(1min);
  move_horizon(fleet);

  fleet.split(0);
  wait_for_members(fleet, 4);
  fleet.start(extender);
  wait_for_members(fleet, 5);
  CHECK_FALSE(hgetall(office).contains("b"));  // An expected failure.
  CHECK(fleet.host(writer).journal().records.empty());
  check_only_warning(writer, "2 writes ");
}

// KI-533. Both hosts hear of their removal, but reach each other before a member admits them.
TEST_CASE("a value that a returning host has purged does not come back from another one") {
  constexpr std::size_t purger = 3, holder = 4;
  Fleet fleet{{.hosts = 5, .forget_after = 60s}};
  const auto values = [&](std::size_t host) { return fleet.host(host).status()->live_records[0]; };
  fleet.found(5);
  fleet.run_for(20s);
  fleet.write(office, 1);
  fleet.run_for(10s);
  fleet.kill(holder);
  fleet.erase(office, 1);
  move_horizon(fleet);
  fleet.run_for(5s);
  REQUIRE(fleet.run_until([&] { return fleet.host(purger).status()->tombstones == 0; }, 5min));
  fleet.kill(purger);
  REQUIRE(fleet.run_until([&] { return fleet.host(office).node().roster().size() == 3; }, 5min));

  fleet.split(purger);
  for (const auto host : {purger, holder}) {
    fleet.start(host);
    fleet.run_for(5s);
    const auto former = fleet.host(host).id();
    fleet.deliver(host, node::PeerRefused{fleet.host(office).location(), fleet.host(office).id(),
                                          node::LinkRefusal::absent, true});
    REQUIRE(fleet.run_until([&] { return fleet.host(host).id() != former; }, 10s));
    fleet.run_for(5s);
    fleet.kill(host);
  }
  fleet.start(purger);
  fleet.start(holder);
  REQUIRE(fleet.run_until([&] { return fleet.network().has_link(purger, holder); }, 1min));
  fleet.write(holder, 2);
  fleet.run_for(1min);
  REQUIRE(values(holder) == 2);
  CHECK(values(purger) == 1);

  fleet.split(0);
  wait_for_members(fleet, 5);
  CHECK(values(office) == 1);
}

TEST_CASE("a host that has returned through an absent member rejoins the others") {
  constexpr std::size_t neighbour = 3, till = 4;
  bool is_till_first = false;
  SUBCASE("both reach them together") {}
  SUBCASE("it reaches them first") { is_till_first = true; }
  Fleet fleet{{.hosts = 5, .forget_after = 60s}};
  fleet.found(5);
  fleet.run_for(20s);
  for (const std::size_t key : {1U, 2U, 3U}) fleet.write(office, key);
  fleet.run_for(10s);

  fleet.split(till);
  fleet.run_for(30s);
  fleet.erase(till, 1);
  fleet.write(till, 4);
  fleet.run_for(2s);
  const auto former = fleet.host(till).id();
  fleet.kill(till);
  move_horizon(fleet);
  REQUIRE_FALSE(fleet.host(neighbour).node().roster().contains(former));

  fleet.split(neighbour);
  fleet.start(till);
  const auto has_returned = [&] {
    return fleet.host(till).id() != former && fleet.host(till).status()->is_current;
  };
  REQUIRE(fleet.run_until(has_returned, 3min));
  fleet.run_for(1min);
  fleet.erase(till, 2);
  fleet.write(till, 5);
  fleet.erase(office, 3);
  move_horizon(fleet);

  if (is_till_first) {
    fleet.kill(neighbour);
    fleet.split(0);
    wait_for_members(fleet, 4);
    fleet.start(neighbour);
  }
  fleet.split(0);
  wait_for_members(fleet, 5);
  for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
  CHECK(fleet.count([](Host& host) { return host.status()->rescued_records > 0; }) == 0);
}

TEST_CASE("a host that has joined an absent one leaves no stale id if it rejoins before that") {
  constexpr std::size_t inviter = 3, till = 4;
  Fleet fleet{{.hosts = 5, .forget_after = 60s}};
  fleet.found(4);
  fleet.run_for(20s);
  fleet.split(inviter);
  fleet.run_for(30s);
  fleet.invite(till, inviter);
  fleet.run_for(2min);
  fleet.write(till, 1);
  move_horizon(fleet);

  const auto former = fleet.host(till).id();
  fleet.rejoin(till, office);
  fleet.split(0);
  const auto has_both = [&] {
    const auto& roster = fleet.host(office).node().roster();
    return fleet.host(till).id() != former && roster.contains(fleet.host(till).id()) &&
           roster.contains(fleet.host(inviter).id());
  };
  REQUIRE(fleet.run_until(has_both, 2min));
  // Sooner than `forget_after` could remove it.
  CHECK_FALSE(fleet.host(office).node().roster().contains(former));
  wait_for_members(fleet, 5);
  for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
}

TEST_CASE("a value stays deleted although the members have received only its delete") {
  constexpr std::size_t neighbour = 3, writer = 4, deleted = 1;
  Fleet fleet{{.hosts = 5, .forget_after = 60s}};
  fleet.found(5);
  fleet.run_for(20s);
  // The members have space for deletes, but not for these values.
  for (const std::size_t host : {0U, 1U, 2U})
    fleet.host(host).set_disk_size(fleet.host(host).bytes_used() + 150'000);
  fleet.run_for(5s);
  fleet.write_large(writer, deleted, 200'000);
  fleet.write_large(writer, deleted + 1,
                    200'000);  // It keeps the members from ever covering the writer.
  fleet.run_for(5s);
  fleet.kill(neighbour);
  fleet.erase(writer, deleted);
  fleet.run_for(5s);
  const auto deleted_ms = fleet.host(writer).node_time().ms();
  fleet.kill(writer);
  for (const std::size_t host : {0U, 1U, 2U}) fleet.host(host).set_disk_size({});
  fleet.run_for(90s);
  fleet.write(office, 0);
  fleet.run_for(5s);
  fleet.erase(office, 0);
  const auto has_passed = [&] { return fleet.host(office).status()->horizon.ms() > deleted_ms; };
  REQUIRE(fleet.run_until(has_passed, 10min));

  const auto former = fleet.host(neighbour).id();
  fleet.start(neighbour);
  fleet.run_for(3min);
  REQUIRE(fleet.host(neighbour).id() != former);
  // The members cannot tell the other value from the deleted one, so both are on the rescue list.
  CHECK(fleet.host(office).status()->live_records[0] == 0);
  CHECK(fleet.host(neighbour).status()->rescued_records == 2);
}

// The last two of five hosts are the tills of one site.
struct Site {
  static constexpr std::size_t till = 3;
  static constexpr std::size_t retired = 4;

  void found(std::size_t members) {
    fleet.found(members);
    fleet.run_for(20s);
    fleet.write(office, 1);
    fleet.run_for(10s);
  }
  void disconnect() {
    fleet.split(till);
    fleet.run_for(30s);
  }
  void write_offline() {
    fleet.erase(retired, 1);
    fleet.write(retired, 2);
    fleet.run_for(10s);
    retired_id = fleet.host(retired).id();
  }
  void wait_for_removal_on(std::size_t host) {
    const auto is_removed = [&] { return !fleet.host(host).node().roster().contains(retired_id); };
    REQUIRE(fleet.run_until(is_removed, 3min));
  }
  void leave() {
    fleet.deliver(retired, node::LocalLeave{fleet.reply_to(retired), 60s});
    wait_for_removal_on(till);
    fleet.kill(retired);
  }
  void forget() {
    fleet.kill(retired);
    fleet.run_for(60s);
    fleet.deliver(till, node::LocalForget{fleet.reply_to(till), core::to_text(retired_id)});
    wait_for_removal_on(till);
  }
  void stay_away() {
    const auto removed_ms = fleet.host(till).node_time().ms();
    fleet.write(office, 0);
    fleet.run_for(125s);
    fleet.erase(office, 0);
    const auto has_passed = [&] { return fleet.host(office).status()->horizon.ms() > removed_ms; };
    REQUIRE(fleet.run_until(has_passed, 10min));
  }
  void check_return(bool is_invited = false) {
    const auto former = fleet.host(till).id();
    if (is_invited) fleet.rejoin(till, office);
    fleet.run_for(5s);
    fleet.split(0);
    REQUIRE(fleet.run_until([&] { return fleet.host(till).id() != former; }, 2min));
    const auto is_current = [](Host& host) { return host.status()->is_current; };
    REQUIRE(
        fleet.run_until([&] { return fleet.is_equal() && fleet.count(is_current) == 4; }, 3min));
    CHECK(fleet.audit().empty());
    CHECK(fleet.host(till).status()->rescued_records == 0);
    CHECK(fleet.host(office).node().roster().return_key(retired_id).empty());
  }

  Fleet fleet{{.hosts = 5, .forget_after = 60s}};
  core::NodeId retired_id;
};

TEST_CASE_FIXTURE(Site, "the writes and deletes of a retired till are merged") {
  found(5);
  disconnect();
  write_offline();
  bool is_invited = false;
  SUBCASE("it has left") { leave(); }
  SUBCASE("it was forgotten") { forget(); }
  SUBCASE("the site returns by invitation") {
    leave();
    is_invited = true;
  }
  stay_away();
  check_return(is_invited);
}

TEST_CASE_FIXTURE(Site, "the writes of a till that has left merge if no member knew it") {
  found(4);
  disconnect();
  fleet.invite(retired, till);
  fleet.run_for(2min);
  write_offline();
  leave();
  stay_away();
  bool is_invited = false;
  SUBCASE("the site returns on its key") {}
  SUBCASE("the site returns by invitation") { is_invited = true; }
  check_return(is_invited);
}

TEST_CASE_FIXTURE(Site, "the writes of a till that has left merge if only its removal got out") {
  found(5);
  retired_id = fleet.host(retired).id();
  // The members have space for the new roster, but not for the value.
  for (const std::size_t host : {0U, 1U, 2U})
    fleet.host(host).set_disk_size(fleet.host(host).bytes_used() + 150'000);
  fleet.run_for(5s);
  fleet.write_large(retired, 2, 200'000);
  fleet.run_for(5s);
  leave();
  wait_for_removal_on(office);
  disconnect();
  for (const std::size_t host : {0U, 1U, 2U}) fleet.host(host).set_disk_size({});
  stay_away();
  check_return();
}

TEST_CASE("a host that has replaced another at an absent site is invited with all writes") {
  constexpr std::size_t retired = 3, till = 4, second_till = 5;
  Fleet fleet{{.hosts = 6, .forget_after = 60s}};
  fleet.found(4);
  fleet.run_for(20s);
  fleet.write(office, 1);
  fleet.write(office, 2);
  fleet.run_for(10s);

  fleet.split(retired);
  fleet.run_for(30s);
  fleet.invite(till, retired);
  fleet.invite(second_till, retired);
  fleet.run_for(2min);
  fleet.erase(retired, 1);
  fleet.write(retired, 3);
  fleet.run_for(10s);
  const auto retired_id = fleet.host(retired).id();
  fleet.deliver(retired, node::LocalLeave{fleet.reply_to(retired), 60s});
  const auto is_removed = [&] { return !fleet.host(till).node().roster().contains(retired_id); };
  REQUIRE(fleet.run_until(is_removed, 1min));
  fleet.kill(retired);
  fleet.erase(till, 2);
  fleet.write(till, 4);
  fleet.write(second_till, 5);
  fleet.run_for(10s);
  fleet.kill(second_till);

  const auto written_ms = fleet.host(till).node_time().ms();
  fleet.write(office, 0);
  fleet.run_for(125s);
  fleet.erase(office, 0);
  const auto has_passed = [&] { return fleet.host(office).status()->horizon.ms() > written_ms; };
  REQUIRE(fleet.run_until(has_passed, 10min));

  const auto former = fleet.host(till).id();
  fleet.rejoin(till, office);
  fleet.run_for(5s);
  fleet.split(0);
  REQUIRE(fleet.run_until([&] { return fleet.host(till).id() != former; }, 2min));
  const auto is_current = [](Host& host) { return host.status()->is_current; };
  REQUIRE(fleet.run_until([&] { return fleet.is_equal() && fleet.count(is_current) == 4; }, 3min));
  CHECK(fleet.audit().empty());
  CHECK(fleet.host(till).status()->rescued_records == 0);
}

TEST_CASE_FIXTURE(Shop, "a prefer rule follows a host through its returns") {
  const core::ConflictRule rule{core::ConflictRule::Kind::prefer, {fleet.host(shop).id()}};
  const auto rules = std::make_shared<const core::ConflictRules>(
      core::ConflictRules{{{core::begin_of_user_keys("cart"), rule}}, reports::combine});
  // As the daemon does at each start.
  const auto declare_rules = [&](std::size_t host) {
    fleet.deliver(host, node::Combine{rules, ~std::uint64_t{0}});
  };
  for (std::size_t host = 0; host < fleet.size(); ++host) declare_rules(host);
  for (const core::Bytes round : {"first", "second"}) {
    disconnect();
    stay_away();
    reconnect();
    declare_rules(shop);

    disconnect();
    set(shop, round);
    set(office, "later");
    fleet.split(0);
    wait_until_in_sync();
    for (std::size_t host = 0; host < fleet.size(); ++host) CHECK(get(host) == round);
  }
}

}
}
