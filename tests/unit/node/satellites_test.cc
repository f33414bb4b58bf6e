// Each rule of a download (src/satellite/README.md) has a story here. tests/model searches for
// histories that break them, and tests/sim adds the faults.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "crdt/stub.h"
#include "introductions.h"
#include "replica/write/stream.h"
#include "satellite/limits.h"
#include "satellite/saved_state.h"
#include "satellite_fleet.h"

namespace starling::node::with_satellite {
namespace {

// ---- downloads ----------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Fleet, "a key that is rewritten faster than the link keeps no other key back") {
  catch_up_with(a);
  int rounds = 0;
  const auto rewrite = [&] {
    a.set("p:document", std::string(200'000, static_cast<char>('a' + rounds)));
    a.set("p:small", "v");
  };
  before_request = [&](const auto&) {
    if (++rounds < 10) return rewrite();
    disconnect();
  };
  rewrite();
  wait(10s);
  CHECK(shop.store.records.contains(core::encode_key("p:small")));
}

TEST_CASE_FIXTURE(Fleet, "a wider prefix leaves the keys that are held readable") {
  scope.read = {"p:a"};
  catch_up_with(a);
  scope.read = {"p:"};
  scope.version = {2};
  connect(a);
  CHECK(shop.node.mirror()->access_to(0, "p:a1") == Access::read_only);
  CHECK(shop.node.mirror()->access_to(0, "p:b1") == Access::loading);
  CHECK(status().has_loaded_any);
  catch_up_with(a);
  CHECK(shop.node.mirror()->access_to(0, "p:b1") == Access::read_only);
}

TEST_CASE_FIXTURE(Fleet, "a satellite downloads its prefixes, and then follows their changes") {
  for (int i = 0; i < 600; ++i) a.set("p:" + std::to_string(i), "old");
  a.set("p:large", std::string(300'000, 'v'));
  add(a, "p:set", "x");
  a.set("secret", "v");
  CHECK(shop.node.mirror()->access_to(0, "p:1") == Access::no_scope);
  connect(a);
  CHECK(shop.node.mirror()->access_to(0, "p:1") == Access::loading);

  catch_up_with(a);
  CHECK(holds_the_same_records());
  CHECK(shop.node.mirror()->access_to(0, "p:1") == Access::read_only);
  CHECK(shop.node.mirror()->access_to(0, "secret") == Access::none);
  CHECK(shop.node.mirror()->access_to(local, "secret") == Access::full);

  b.set("p:1", "new");
  b.del("p:2");
  increment(b, "p:count", 5);
  wait(2s);
  CHECK(answer(shop.get("p:1")) == "new");
  CHECK(holds_the_same_records());
  CHECK(status().comparisons == 1);
}

TEST_CASE_FIXTURE(Fleet, "an idle link carries one poll every 20 seconds") {
  a.set("p:1", "v");
  catch_up_with(a);
  wait(5s);
  requests.clear();
  for (int i = 0; i < 100; ++i) {
    a.set("other", std::to_string(i));
    wait(1s);
  }
  CHECK(requests.size() == 5);
  CHECK(status().state == State::in_sync);

  // An operator need not wait for the next one.
  REQUIRE(status().data_age > 2s);
  shop.deliver(AwaitEquality{});
  wait(500ms);
  CHECK(status().data_age < 1s);
}

TEST_CASE_FIXTURE(Fleet, "a new link to the same process resumes the log without a comparison") {
  catch_up_with(a);
  disconnect();
  a.set("p:1", "v");
  CHECK(status().state == State::offline);
  catch_up_with(a);
  CHECK(answer(shop.get("p:1")) == "v");
  CHECK(status().comparisons == 1);
}

TEST_CASE_FIXTURE(Fleet, "a comparison does not send large values that are equal") {
  for (const auto* const name : {"p:1", "p:2", "p:3"}) a.set(name, std::string(100'000, 'v'));
  catch_up_with(a);
  wait(2s);
  value_bytes_received = 0;
  catch_up_with(b);
  CHECK(status().comparisons == 2);
  CHECK(value_bytes_received == 0);
}

TEST_CASE_FIXTURE(Fleet, "a write behind a running comparison comes through the log") {
  before_elements([this] { a.set("p:late", "v"); });
  catch_up_with(a);
  CHECK(answer(shop.get("p:late")) == "v");
}

TEST_CASE_FIXTURE(Fleet,
                  "a backlog of several replies arrives, and so does a key that never rests") {
  catch_up_with(a);
  for (int i = 0; i < 2500; ++i) a.set("p:" + std::to_string(i % 1500), std::to_string(i));
  before_request = [this](const auto&) { a.set("p:busy", std::to_string(requests.size())); };
  wait(3s, 50ms);
  CHECK(answer(shop.get("p:999")) == "2499");
  CHECK(answer(shop.get("p:busy")) != "(none)");
  CHECK(status().comparisons == 1);
}

TEST_CASE_FIXTURE(Fleet, "a reply leaves only when its records are durable") {
  catch_up_with(a);
  a.answers_syncs = false;
  a.set("p:1", "v");
  wait(2s);
  CHECK(answer(shop.get("p:1")) == "(none)");
  a.answers_syncs = true;
  a.deliver(Synced{a.unsynced.front().sync});
  wait(1s);
  CHECK(answer(shop.get("p:1")) == "v");
}

TEST_CASE_FIXTURE(Fleet, "a member of a replaced set that is in both versions is never missing") {
  replace(a, "p:set", {"1", "z"});
  catch_up_with(a);
  SUBCASE("through a comparison") { lose_log(); }
  SUBCASE("through the log") { disconnect(); }
  SUBCASE("without the rule") {
    core::left_out = Guard::replacement_held;
    lose_log();
  }
  replace(a, "p:set", {"2", "z"});
  bool was_whole = true;
  after_reply = [&] { was_whole &= members_of(shop, "p:set").contains('z'); };
  catch_up_with(a);
  CHECK(was_whole == core::holds(Guard::replacement_held));
  CHECK(members_of(shop, "p:set") == "2z");
}

// ---- deletes that the members have purged -------------------------------------------------------

TEST_CASE_FIXTURE(Fleet, "deletes that were purged during an absence arrive, with their events") {
  a.set("p:gone", "v");
  a.set("p:stays", "v");
  for (const auto* const member : {"x", "y"}) add(a, "p:set", member);
  add(a, "p:deleted", "x");
  catch_up_with(a);
  SUBCASE("the log still names them") { disconnect(); }
  SUBCASE("the upstream has restarted") { lose_log(); }
  a.del("p:gone");
  a.del("p:deleted");
  change(a, "p:set", [](Collection& set) { set.erase(Type::set, "x"); });
  wait(until_purged, 1s);
  REQUIRE(a.node.status(a.now).tombstones == 0);

  shop.deliver(Listen{.to_changes = true});
  catch_up_with(a);
  wait(1s);
  CHECK(holds_the_same_records());
  CHECK(members_of(shop, "p:set") == "y");
  CHECK(shop.node.status(shop.now).keys[0] == 2);
  std::set<std::string> deleted;
  for (const auto& batch : shop.changed) {
    for (const auto& [key, how, expiry_ms, type] : batch.changes) {
      if (how == KeysChanged::How::deleted) deleted.insert(core::decode_key(key).value());
    }
  }
  CHECK(deleted == std::set<std::string>{"p:deleted", "p:gone"});
}

TEST_CASE_FIXTURE(Fleet, "a purged delete arrives although the log has no record of it") {
  a.set("p:gone", "v");
  catch_up_with(a);
  disconnect();
  bool has_rule = true;
  SUBCASE("the log names the key") { has_rule = with_and_without(Guard::absent_compared); }
  SUBCASE("the upstream has restarted") {
    has_rule = with_and_without(Guard::gap_compared);
    lose_log();
  }
  a.del("p:gone");
  wait(until_purged, 1s);
  catch_up_with(a);
  CHECK(holds_the_same_records() == has_rule);
}

TEST_CASE_FIXTURE(Fleet, "an element of a deleted set does not return from a member that lags") {
  const bool has_rule = with_and_without(Guard::removal_after_base);
  add(a, "p:set", "x");
  wait(until_purged, 1s);
  catch_up_with(a);
  lose_log();
  partition();
  before_elements([this] {
    a.del("p:set");
    pass(1s);
  });
  // The link ends before the log brings the delete.
  after_reply = [this] {
    if (sent<satellite::Fetch>() > 0) disconnect();
  };
  connect(a);
  wait(5s);
  REQUIRE(upstream == nullptr);
  const auto before_failover = members_of(shop, "p:set");

  after_reply = [] {};
  catch_up_with(b);
  CHECK((members_of(shop, "p:set") == before_failover) == has_rule);
}

TEST_CASE_FIXTURE(Fleet, "an expired set never shows again while its records are removed") {
  bool has_rule = true;
  bool is_written_again = false;
  SUBCASE("in several batches") { has_rule = with_and_without(Guard::ttl_leaves_last); }
  SUBCASE("its elements wait for a later write of the key") {
    has_rule = with_and_without(Guard::ttl_stays_for_kept);
    is_written_again = true;
  }
  change(a, "p:set", [](Collection& set) {
    for (std::size_t i = 0; i <= satellite::limits::fetched_keys_max; ++i)
      set.put(Type::set, {.name = std::to_string(i)});
  });
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 30s)); });
  catch_up_with(a);
  lose_log();
  wait(30s + until_purged, 1s);
  if (is_written_again) before_elements([this] { a.set("p:set", "v"); });
  bool was_empty = true;
  before_request = [&, write = before_request](const satellite::Request& request) {
    was_empty &= members_of(shop, "p:set").empty();
    write(request);
  };
  catch_up_with(a);
  CHECK(was_empty == has_rule);
  wait(1min);
  CHECK(holds_the_same_records());
  if (!is_written_again) CHECK(shop.store.records.empty());
}

TEST_CASE_FIXTURE(Fleet, "a TTL that was extended during an absence keeps its key") {
  add(a, "p:set", "x");
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 30s)); });
  catch_up_with(a);
  disconnect();
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 1h)); });
  wait(until_purged, 1s);
  CHECK(members_of(shop, "p:set") == "");
  catch_up_with(a);
  CHECK(members_of(shop, "p:set") == "x");
}

TEST_CASE_FIXTURE(Fleet, "a key shows again if the members have purged the removal of its TTL") {
  add(a, "p:set", "x");
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 30s)); });
  catch_up_with(a);
  lose_log();
  change(a, "p:set", [](Collection& set) { set.amend(0); });
  wait(until_purged, 1s);
  CHECK(members_of(shop, "p:set") == "");
  catch_up_with(a);
  CHECK(members_of(shop, "p:set") == "x");
  CHECK(status().records_removed == 1);
}

TEST_CASE_FIXTURE(Fleet, "a satellite that must keep a purged TTL is not in sync") {
  add(a, "p:set", "x");
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 30s)); });
  catch_up_with(a);
  lose_log();
  change(a, "p:set", [](Collection& set) { set.amend(0); });
  wait(until_purged, 1s);
  change_reply = [](satellite::Reply& reply) {  // As after a join.
    if (reply.watermarks) reply.watermarks->removable_up_to = {};
  };
  connect(a);
  wait(5s);
  REQUIRE(members_of(shop, "p:set") == "");
  CHECK(status().shortfall == satellite::Shortfall::unconfirmed_deletes);

  change_reply = [](auto&) {};
  wait(2min);
  CHECK(members_of(shop, "p:set") == "x");
  CHECK(status().state == State::in_sync);
}

TEST_CASE_FIXTURE(Fleet, "a purged TTL does not silently hide what a returning host brings") {
  add(a, "p:set", "x");
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 10s)); });
  catch_up_with(a);
  const auto member_of = [](core::BytesView name) {
    return core::encode_element(core::encode_key("p:set"), core::Kind::member, name);
  };
  auto offline_write = a.store.records.at(member_of("x"));
  offline_write.head.stamp.origin = {7};
  wait(until_purged, 1s);
  REQUIRE_FALSE(a.store.records.contains(member_of("x")));

  change_reply = [&](satellite::Reply& reply) {
    if (reply.watermarks) reply.watermarks->removable_up_to = {};
    auto* const changed = std::get_if<satellite::Changed>(&reply.body);
    if (changed != nullptr) changed->records.push_back({member_of("y"), offline_write});
  };
  wait(25s);
  REQUIRE(members_of(shop, "p:set") == "");
  CHECK(status().state != State::in_sync);
}

TEST_CASE_FIXTURE(Fleet, "after a join, a satellite removes the records that were purged before") {
  add(a, "p:set", "x");
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 10s)); });
  catch_up_with(a);
  wait(until_purged, 1s);
  REQUIRE_FALSE(holds_the_same_records());
  change_reply = [joined_at = core::Hlc::from_ms(in(a, 0s))](satellite::Reply& reply) {
    if (reply.watermarks) reply.watermarks->latest_join = joined_at;
  };
  a.set("p:brought", "v");
  a.del("p:other");
  wait(until_purged, 1s);
  CHECK(holds_the_same_records());
}

// Otherwise a member that has missed the join could make it remove what the joiner has brought.
TEST_CASE_FIXTURE(Fleet, "a satellite saves a join before it stores any later change") {
  const auto saved_join = [this] {
    return satellite::SavedState::decode(shop.store.meta.at(ports::Meta::satellite)).latest_join;
  };
  a.set("p:1", "v");
  a.del("p:1");  // A join begins no earlier than the horizon.
  wait(until_purged, 1s);
  catch_up_with(a);
  const auto before = saved_join();
  partition();
  testing::hear(a, testing::introduction(3, {{testing::entry(3)}}));
  wait(3s);
  REQUIRE(a.node.roster().size() == 3);
  REQUIRE(a.node.roster().membership_history().find({3})->since > before);
  a.set("p:2", "v");
  wait(3s);
  REQUIRE(answer(shop.get("p:2")) == "v");
  CHECK(saved_join() > before);
}

TEST_CASE_FIXTURE(Fleet, "a member that has missed a return does not take back what it brought") {
  // A join counts from the admitting member's completeness, which the others may have passed.
  const auto since = core::Hlc::from_ms(in(a, 0s));
  a.set("p:1", "v");
  wait(20s);
  partition();
  wait(5s);
  auto brought = a.store.records.at(core::encode_key("p:1"));
  brought.head.stamp.origin = {7};
  change_reply = [&](satellite::Reply& reply) {
    if (auto& marks = reply.watermarks)
      marks->completeness = marks->removable_up_to = marks->latest_join = since;
    auto* const changed = std::get_if<satellite::Changed>(&reply.body);
    if (changed != nullptr) changed->records.push_back({core::encode_key("p:brought"), brought});
  };
  catch_up_with(a);
  wait(1s);
  REQUIRE(answer(shop.get("p:brought")) == "v");
  change_reply = [](auto&) {};
  disconnect();
  SUBCASE("after a failover") {}
  SUBCASE("after a restart") { restart(shop, options_of_satellite(), shop.store); }
  catch_up_with(b);
  CHECK(answer(shop.get("p:brought")) == "v");

  // No member really has it, so it goes once they have compared their data.
  link();
  b.set("p:2", "v");
  wait(until_purged);
  CHECK(answer(shop.get("p:brought")) == "(none)");
  CHECK(shop.has_noticed("has taken back"));
}

TEST_CASE_FIXTURE(Fleet, "a field stays while the upstream fetches a value that it had dropped") {
  bool restarts_meanwhile = false;
  const bool has_rule = with_and_without(Guard::placeholder_waits);
  SUBCASE("after a restart of the upstream") { restarts_meanwhile = true; }
  const auto field = core::encode_element(core::encode_key("p:hash"), core::Kind::field, "f");
  change(a, "p:hash", [this](Collection& hash) {
    hash.put(Type::hash, {"f", core::Bytes(1000, 'v')});
    hash.amend(in(a, 10min));
  });
  wait(until_purged, 1s);
  catch_up_with(a);
  partition();
  change(b, "p:hash", [](Collection& hash) { hash.amend(0); });
  wait(90min, 10s);
  REQUIRE(crdt::is_stub(field, a.store.records.at(field)));

  link();
  const auto has_placeholder = [&] { return a.store.records.at(field).head.tombstone; };
  for (int step = 0; step < 1000 && !has_placeholder(); ++step) pass(10ms, 10ms);
  partition();
  REQUIRE(has_placeholder());
  if (restarts_meanwhile) {
    lose_log();
    restart(a, FakeHost::options_of(1), a.store);
    wait(1min);
    connect(a);
  }
  wait(1min);
  CHECK(shop.store.records.at(field).head.tombstone != has_rule);

  link();
  wait(1min);
  CHECK(shop.store.records.at(field) == b.store.records.at(field));
}

// ---- members that lag or are lost ---------------------------------------------------------------

TEST_CASE_FIXTURE(Fleet, "a member that lags removes no new key") {
  const bool has_rule = with_and_without(Guard::removal_waits);
  partition();
  a.set("p:new", "v");
  catch_up_with(a);
  catch_up_with(b);
  CHECK((answer(shop.get("p:new")) == "v") == has_rule);
}

TEST_CASE_FIXTURE(Fleet, "a key that was lost with a member goes when the upstream is complete") {
  const bool has_rule = with_and_without(Guard::kept_compared_again);
  partition();
  a.set("p:lost", "v");
  catch_up_with(a);
  catch_up_with(b);
  lose_a();
  wait(until_purged);
  CHECK((answer(shop.get("p:lost")) == "(none)") == has_rule);
}

TEST_CASE_FIXTURE(Fleet, "a satellite warns when it takes back a write, but not for a delete") {
  a.set("p:1", "old");
  a.set("p:deleted", "v");
  catch_up_with(a);
  lose_log();
  a.del("p:deleted");
  wait(until_purged, 1s);
  partition();
  a.set("p:1", "new");
  catch_up_with(a);
  catch_up_with(b);
  REQUIRE(answer(shop.get("p:deleted")) == "(none)");
  CHECK_FALSE(shop.has_noticed("has taken back"));

  lose_a();
  wait(until_purged);
  REQUIRE(answer(shop.get("p:1")) == "old");
  CHECK(shop.has_noticed("has taken back"));
}

TEST_CASE_FIXTURE(Fleet, "a satellite warns when it takes back an element") {
  add(a, "p:set", "x");
  wait(10s);
  partition();
  add(a, "p:set", "y");
  catch_up_with(a);
  catch_up_with(b);
  REQUIRE(members_of(shop, "p:set") == "xy");

  lose_a();
  wait(until_purged);
  REQUIRE(members_of(shop, "p:set") == "x");
  CHECK(shop.has_noticed("has taken back"));
  disconnect();
  restart(shop, options_of_satellite(), shop.store);
  CHECK(status().taken_back_ago.has_value());
}

TEST_CASE_FIXTURE(Fleet, "a satellite does not warn when it removes a key that has expired") {
  const auto key = core::encode_key("p:1");
  a.call({key}, true, [key, expiry_ms = in(a, 10s)](RecordAccess& records) {
    records.put(key, "v", expiry_ms);
    return "OK";
  });
  catch_up_with(a);
  lose_log();
  wait(until_purged, 1s);
  REQUIRE(shop.store.records.contains(key));
  // Under a max_ttl, the members remove records that their horizon has not reached.
  change_reply = [](satellite::Reply& reply) {
    if (reply.watermarks) reply.watermarks->horizon = {};
  };
  catch_up_with(a);
  wait(1s);
  REQUIRE_FALSE(shop.store.records.contains(key));
  CHECK_FALSE(shop.has_noticed("has taken back"));
}

TEST_CASE_FIXTURE(Fleet, "a busy counter follows the members if a reset was lost with one") {
  const bool has_rule = with_and_without(Guard::shares_replaced);
  increment(b, "p:stock", -100);
  wait(1s);
  partition();
  a.del("p:stock");
  catch_up_with(a);
  catch_up_with(b);
  // Until then, it joins the shares, so the counter neither goes back nor stands still.
  increment(b, "p:stock", -1);
  wait(2s);
  CHECK(answer(shop.get("p:stock")) == "-1");

  lose_a();
  before_request = [this](const auto&) { increment(b, "p:stock", 0); };
  wait(until_purged);
  CHECK(answer(b.get("p:stock")) == "-101");
  CHECK((answer(shop.get("p:stock")) == "-101") == has_rule);
}

TEST_CASE_FIXTURE(Fleet, "an increment that has crossed a reset arrives through the log") {
  catch_up_with(a);
  wait(until_purged);
  // The two versions of each share have the same stamps, so their order depends on their hashes.
  const std::vector<std::string> names{"p:1", "p:2", "p:3", "p:4", "p:5", "p:6", "p:7", "p:8"};
  for (const auto& name : names) increment(b, name, 100);
  wait(1s);
  hold();
  for (const auto& name : names) increment(b, name, 1);
  wait(1s);
  for (const auto& name : names) a.del(name);
  wait(2s);
  is_held = false;
  wait(2s);
  for (const auto& name : names) CHECK(answer(shop.get(name)) == "1");
}

TEST_CASE_FIXTURE(Fleet, "a member that was rolled back behind a purge is not used") {
  bool has_rule = true;
  SUBCASE("the satellite checks the horizon") {
    has_rule = with_and_without(Guard::upstream_horizon);
  }
  SUBCASE("it has forgotten the horizon") {
    core::left_out = Guard::horizon_is_saved;
    has_rule = false;
  }
  a.set("p:gone", "v");
  wait(5s);
  const auto old_disk = b.store;
  catch_up_with(a);
  lose_log();
  a.del("p:gone");
  wait(until_purged, 1s);
  catch_up_with(a);
  disconnect();

  restart(shop, options_of_satellite(), shop.store);
  partition();
  restart(b, FakeHost::options_of(2), old_disk);
  wait(30s);
  connect(b);
  wait(1s);
  CHECK((status().problem == LinkProblem::rolled_back) == has_rule);
  CHECK((status().state == State::offline) == has_rule);
  CHECK((answer(shop.get("p:gone")) == "(none)") == has_rule);
}

TEST_CASE_FIXTURE(Fleet, "a record that is unreadable at the upstream is kept") {
  a.set("p:1", "v");
  catch_up_with(a);
  wait(10s);
  lose_log();
  partition();
  a.store.corrupt.insert(core::encode_key("p:1"));
  connect(a);
  wait(3s);
  CHECK(answer(shop.get("p:1")) == "v");
  CHECK(status().state != State::in_sync);
}

// ---- refusals -----------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Fleet, "a full satellite is not in sync, and catches up when it has space") {
  constexpr std::uint64_t disk_bytes = 1 << 30;
  catch_up_with(a);
  shop.deliver(DiskMeasured{disk_bytes / 1000, disk_bytes});
  a.set("p:1", "v");
  wait(2min);
  CHECK(status().state == State::incomplete);
  CHECK(status().shortfall == satellite::Shortfall::disk_full);
  CHECK_FALSE(a.node.satellite_links().front().is_in_sync);

  shop.deliver(DiskMeasured{disk_bytes / 2, disk_bytes});
  wait(25s);
  CHECK(status().state == State::in_sync);
  CHECK(answer(shop.get("p:1")) == "v");
}

TEST_CASE_FIXTURE(Fleet, "a frozen member declines, because it receives no writes") {
  catch_up_with(a);
  a.deliver(LocalAdmin{a.make_reply_to(900), LocalAdmin::Act::freeze});
  wait(satellite::limits::poll_timeout + 1s);
  CHECK(status().problem == LinkProblem::frozen);
  CHECK(shop.dropped_satellite_links.size() == 1);
}

TEST_CASE_FIXTURE(Fleet, "a member that leaves declines the polls that are waiting") {
  catch_up_with(a);
  wait(2s);
  a.deliver(LocalLeave{a.make_reply_to(900), 10s});
  exchange();
  CHECK(status().state == State::offline);
  CHECK(status().problem == LinkProblem::not_ready);
}

TEST_CASE_FIXTURE(Fleet, "a request outside the scope ends the link without a reply") {
  a.set("secret", "v");
  const auto secret = core::encode_key("secret");
  const auto inside = core::range_of_prefix("p:");
  const core::Range too_long{inside.begin, core::end_of_prefix(secret)};
  const std::vector<satellite::Request> forbidden{
      satellite::Fetch{{secret}},
      satellite::Fetch{{core::encode_key("p:1"), core::encode_sibling(secret, {1})}},
      satellite::Fetch{{inside.begin}},
      satellite::Match{.ranges = {too_long}},
      satellite::Match{.ranges = {inside, core::elements_of(core::all_databases())}},
      satellite::Divide{.pieces = {{core::all_keys(), 3}}},
      satellite::Poll{.after = ~satellite::LogPosition{0}}};
  for (const auto& request : forbidden) {
    a.deliver(SatelliteLinkUp{{++id.value}, std::make_shared<const Scope>(scope)});
    a.deliver(SatelliteMessageReceived{id, request});
  }
  wait(1s);
  CHECK(a.dropped_satellite_links.size() == forbidden.size());
  CHECK(a.satellite_messages.empty());
  CHECK(a.node.satellite_links().empty());
}

TEST_CASE_FIXTURE(Fleet, "a comparison pays for what it reads, even if its replies are small") {
  for (int i = 0; i < 8; ++i) a.set("p:" + std::to_string(i), std::string(1'000'000, 'v'));
  a.deliver(SatelliteLinkUp{{++id.value}, std::make_shared<const Scope>(scope)});
  const satellite::Match heads{.ranges = {core::range_of_prefix("p:")}, .bytes_max = 4096};
  int replies = 0;
  a.deliver(SatelliteMessageReceived{id, satellite::Request{heads}});
  for (int step = 0; step < 100; ++step) {
    pass(10ms, 10ms);
    if (std::exchange(a.satellite_messages, {}).empty()) continue;
    ++replies;
    a.deliver(SatelliteMessageReceived{id, satellite::Request{heads}});
  }
  // Each one is charged a megabyte, and the rate is 4 MiB a second.
  CHECK(replies >= 3);
  CHECK(replies <= 6);
}

TEST_CASE_FIXTURE(Fleet, "a comparison pays for the pieces that the upstream fails to divide") {
  for (int i = 0; i < 500; ++i) a.set("p:" + std::to_string(i), "v");
  wait(5s);
  a.deliver(SatelliteLinkUp{{++id.value}, std::make_shared<const Scope>(scope)});
  const satellite::Divide::Piece piece{.range = core::range_of_prefix("p:"), .level = 0};
  satellite::Divide divide{.bytes_max = 64 * 1024};
  divide.pieces.assign(32, piece);
  int replies = 0;
  a.deliver(SatelliteMessageReceived{id, satellite::Request{divide}});
  for (int step = 0; step < 100; ++step) {
    pass(10ms, 10ms);
    if (std::exchange(a.satellite_messages, {}).empty()) continue;
    ++replies;
    a.deliver(SatelliteMessageReceived{id, satellite::Request{divide}});
  }
  // Each one is charged a megabyte, and the rate is 4 MiB a second.
  CHECK(replies >= 3);
  CHECK(replies <= 6);
}

// ---- scopes -------------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Fleet, "a satellite gets a new prefix, and erases one that was removed") {
  a.set("p:1", "v");
  add(a, "p:set", "x");
  a.set("p:eu:1", "v");
  a.set("q:1", "v");
  catch_up_with(a);
  disconnect();
  const auto old_scope = scope;
  scope.version = {2};
  scope.read = {"p:eu:", "q:"};
  connect(a);
  CHECK(shop.node.mirror()->access_to(0, "p:1") == Access::none);
  CHECK(shop.node.mirror()->access_to(0, "p:eu:1") == Access::read_only);
  CHECK(shop.node.mirror()->access_to(0, "q:1") == Access::loading);
  catch_up_with(a);
  wait(1s);
  CHECK(holds_the_same_records());
  CHECK(shop.node.status(shop.now).keys[0] == 2);

  // A member that has not heard of the change must not undo it.
  scope = old_scope;
  connect(b);
  wait(1s);
  CHECK(status().problem == LinkProblem::older_scope);
  CHECK(answer(shop.get("q:1")) == "v");
}

TEST_CASE_FIXTURE(Fleet, "a key that is being merged when its prefix leaves the scope is erased") {
  a.set("p:old", "v");
  catch_up_with(a);
  disconnect();
  restart(shop, options_of_satellite(), shop.store);  // Its cache is now empty.
  catch_up_with(a);
  disconnect();
  shop.store.evicted.insert(core::encode_key("p:old"));
  shop.answers_fetches = false;
  a.set("p:old", "w");
  a.set("p:new", "w");
  connect(a);
  wait(2s);
  REQUIRE_FALSE(shop.unfetched.empty());

  scope.version = {2};
  scope.read = {"q:"};
  connect(a);
  wait(1s);
  shop.answers_fetches = true;
  for (auto& fetch : std::exchange(shop.unfetched, {})) shop.fetch_now(fetch);
  wait(1s);
  CHECK(shop.store.records.empty());
}

TEST_CASE_FIXTURE(Fleet, "a stream that leaves the scope leaves no metadata behind") {
  change(a, "p:stream", [](Collection& key) {
    replica::Stream{key}.add(std::array<core::Bytes, 2>{"item", "1"});
  });
  catch_up_with(a);
  wait(2s);
  scope.version = {2};
  scope.read = {"q:"};
  catch_up_with(a);
  wait(5s);
  CHECK(shop.store.records.empty());
}

TEST_CASE_FIXTURE(Fleet, "a satellite serves its scope after an offline start") {
  a.set("p:1", "v");
  catch_up_with(a);
  disconnect();
  wait(1min);
  restart(shop, options_of_satellite(), shop.store);
  CHECK(shop.node.mirror()->access_to(0, "p:1") == Access::read_only);
  CHECK(answer(shop.get("p:1")) == "v");
  CHECK(status().data_age >= 1min);
}

// ---- diffs --------------------------------------------------------------------------------------

struct DiffingFleet : Fleet {
  using Kinds = std::map<core::Bytes, diff::Kind>;
  std::uint64_t ticket = 1'000'000;

  void begin_diff(diff::Query query = {}) {
    shop.deliver(LocalCompare{shop.make_reply_to(++ticket), "upstream", std::move(query)});
  }
  // Runs `each_step` while it waits for the result, which must fit into one page.
  diff::Page end_diff(const std::function<void()>& each_step = [] {}) {
    for (int step = 0; step < 3000 && !shop.reply_to(ticket); ++step) {
      each_step();
      wait(10ms, 10ms);
    }
    const auto page = std::get<diff::Page>(shop.reply_to(ticket).value());
    REQUIRE(page.summary.has_value());
    return page;
  }
  diff::Page run_diff(diff::Query query = {}) {
    begin_diff(std::move(query));
    return end_diff();
  }
  Kinds differences(diff::Query query = {}) {
    const auto page = run_diff(std::move(query));
    CHECK(page.summary->failure == "");
    Kinds kinds;
    for (const auto& entry : page.entries) kinds.emplace(*core::decode_key(entry.key), entry.kind);
    return kinds;
  }
};

TEST_CASE_FIXTURE(DiffingFleet, "a diff of an equal satellite is quick, and reads no large value") {
  scope.read = {"p:", "q:", "r:"};
  for (int i = 0; i < 2000; ++i) a.set("p:" + std::to_string(i), "v");
  a.set("q:large", std::string(100'000, 'v'));
  a.set("secret", "v");
  catch_up_with(a);
  change(shop, "cache", [](Collection& set) { set.put(Type::set, {.name = "x"}); }, local);
  wait(5s);
  value_bytes_received = 0;
  const auto began = shop.now.instant;
  CHECK(differences().empty());
  CHECK(shop.now.instant - began < 2s);
  CHECK(value_bytes_received < 1000);
  CHECK(a.dropped_satellite_links.empty());
}

TEST_CASE_FIXTURE(DiffingFleet, "a diff shows how a satellite differs, and changes nothing") {
  using enum diff::Kind;
  a.set("p:same", "v");
  a.set("p:large", std::string(300'000, 'o'));
  add(a, "p:set", "x");
  catch_up_with(a);
  wait(2s);
  // The satellite keeps a key that b has not received, and has no space for the later writes.
  partition();
  a.set("p:kept", "v");
  wait(2s);
  catch_up_with(b);
  shop.deliver(DiskMeasured{1 << 20, 1 << 30});
  b.set("p:new", "v");
  b.set("p:large", std::string(400'000, 'n'));
  add(b, "p:set", "y");
  wait(15s);
  const auto ours = shop.store.records;
  const auto theirs = b.store.records;

  CHECK(differences() ==
        Kinds{{"p:kept", only_a}, {"p:large", value}, {"p:new", only_b}, {"p:set", value}});
  CHECK(differences({.filters = {{"p"}, {"p:l", true}, {"p:s", true}}}) ==
        Kinds{{"p:kept", only_a}, {"p:new", only_b}});
  const auto large = run_diff({.filters = {{"p:large"}}, .has_values = true}).entries.at(0);
  CHECK(large.winner == diff::Winner::b);
  CHECK(large.a.bytes == 300'000);
  CHECK(large.b.bytes == 400'000);
  CHECK(large.b.value.starts_with("nnn"));
  CHECK(shop.store.records == ours);
  CHECK(b.store.records == theirs);
  CHECK(b.dropped_satellite_links.empty());
}

TEST_CASE_FIXTURE(DiffingFleet, "writes keep arriving during a diff, and count as in flight") {
  catch_up_with(a);
  begin_diff();
  int writes = 0;
  const auto page = end_diff([&] {
    a.set("p:busy", std::to_string(++writes));
    replace(a, "p:set", {std::to_string(writes)});
  });
  CHECK(page.summary->is_equal());
  CHECK(page.summary->in_flight > 0);
  wait(3s);
  CHECK(holds_the_same_records());
}

TEST_CASE_FIXTURE(DiffingFleet, "dead records that only the members have purged do not differ") {
  catch_up_with(a);
  for (int i = 0; i < 12; ++i) {
    a.set("p:" + std::to_string(i), "v");
    a.del("p:" + std::to_string(i));
    add(a, "p:set" + std::to_string(i), "x");
    change(a, "p:set" + std::to_string(i), [this](Collection& set) { set.amend(in(a, 5s)); });
    wait(20s);
    CHECK(differences().empty());
  }
  CHECK_FALSE(holds_the_same_records());
}

TEST_CASE_FIXTURE(DiffingFleet, "a diff refuses other keys, and fails without a link") {
  CHECK(run_diff().summary->failure == "this satellite has no link to an upstream");
  catch_up_with(a);
  CHECK(run_diff({.filters = {{"p:"}, {"secret"}}}).summary->failure ==
        "the scope shops has no keys under 'secret'");
  CHECK(run_diff({.database = local}).summary->failure ==
        "the scope shops mirrors no keys of database 1");

  begin_diff();
  connect(b);
  CHECK(end_diff().summary->failure == "the link to the upstream was lost");
  wait(5s);
  CHECK(differences().empty());
}

// ---- the satellite's own node -------------------------------------------------------------------

TEST_CASE_FIXTURE(Fleet, "a satellite writes only to its local databases") {
  catch_up_with(a);
  const auto refused = answer(LocalReply{Refused{Refusal::out_of_scope}});
  CHECK(answer(shop.set("p:1", "v")) == refused);
  CHECK(answer(shop.set("other", "v")) == refused);
  change(shop, "cache", [](Collection& set) { set.put(Type::set, {.name = "x"}); }, local);

  disconnect();
  scope = {.name = "shops", .version = {2}, .database = local, .read = {""}};
  connect(a);
  CHECK(status().problem == LinkProblem::own_keys);
}

TEST_CASE_FIXTURE(Fleet, "an offline satellite purges its own dead keys, but no mirrored ones") {
  a.set("p:1", "v");
  a.del("p:1");
  catch_up_with(a);
  disconnect();
  const auto mirrored = shop.store.records;
  for (int i = 0; i < 50; ++i) {
    const auto write = [&](Collection& set) {
      set.put(Type::set, {.name = "x"});
      set.amend(in(shop, 5s));
    };
    change(shop, "session:" + std::to_string(i), write, local);
  }
  wait(90s);
  CHECK(shop.store.records == mirrored);
}

TEST_CASE_FIXTURE(Fleet, "a local key that expires before it reaches the disk is purged whole") {
  catch_up_with(a);
  disconnect();
  // The first write is in the batch that stalls, and the second stays in the open one.
  shop.accepts_batches = false;
  for (const auto* const name : {"first", "second"}) {
    const auto key = core::encode_key(name, local);
    shop.call({key}, true, [key](RecordAccess& records) {
      records.collection(key).put(Type::set, {.name = "x"});
      records.amend(key, records.now_ms() + 1000);
      return core::Bytes{};
    });
  }
  shop.pass(1h);
  shop.accepts_batches = true;
  shop.write_now(shop.stalled.front());
  wait(1min);
  CHECK(shop.store.records.empty());
}

TEST_CASE_FIXTURE(Fleet, "a satellite without a time source takes its upstream's date") {
  restart(shop, options_of_satellite(), shop.store);
  for (auto* const office : {&a, &b}) office->now.wall.ms += core::ms_of(1000h);
  wait(2min);
  a.set("p:1", "v");
  catch_up_with(a);
  CHECK(answer(shop.get("p:1")) == "v");
  CHECK(std::abs(status().clock_ahead_ms.value()) < 1000);
}

TEST_CASE_FIXTURE(Fleet, "a satellite does not follow a member whose clock has jumped ahead") {
  catch_up_with(a);
  a.now.wall.ms += core::ms_of(23h);
  for (int second = 0; second < 20; ++second) {
    a.set("p:1", std::to_string(second));
    wait(1s);
    connect(a);
  }
  catch_up_with(b);
  CHECK(std::abs(status().clock_ahead_ms.value()) < 1000);
}

TEST_CASE_FIXTURE(Fleet,
                  "a satellite that has written while ahead is not in sync until that ends") {
  const auto awaits = [this] {
    shop.deliver(LocalAwait{shop.make_reply_to(++shop.tickets), core::range_of_prefix("p:")});
    return !shop.reply_to(shop.tickets);
  };
  catch_up_with(a);
  disconnect();
  shop.now.wall.ms += core::ms_of(5min);
  wait(1s);
  change(shop, "session", [](Collection& set) { set.put(Type::set, {.name = "x"}); }, local);
  shop.now.wall.ms -= core::ms_of(5min);
  shop.deliver(WallClockChecked{.is_synchronised = true});
  a.set("p:1", "v");
  connect(a);
  wait(5s);
  CHECK(answer(shop.get("p:1")) == "v");
  CHECK(status().shortfall == satellite::Shortfall::clock_ahead);
  CHECK_FALSE(a.node.satellite_links().front().is_in_sync);
  CHECK(awaits());

  wait(7min);
  CHECK(status().state == State::in_sync);
  CHECK_FALSE(awaits());
}

TEST_CASE_FIXTURE(Fleet, "a satellite with a lead refuses the mirrored keys that it would hide") {
  const auto set_until = [this](const std::string& name, core::Duration ttl) {
    const auto key = core::encode_key(name);
    a.call({key}, true, [key, expiry_ms = in(a, ttl)](RecordAccess& records) {
      records.put(key, "v", expiry_ms);
      return "OK";
    });
  };
  a.set("p:lasting", "v");
  set_until("p:short", 1s);
  set_until("p:string", 8min);
  set_until("p:long", 1h);
  add(a, "p:set", "x");
  change(a, "p:set", [this](Collection& set) { set.amend(in(a, 8min)); });
  change(a, "p:hash", [](Collection& hash) {
    hash.put(Type::hash, {"lasting", "v"});
    hash.put(Type::hash, {"f", "v"});
  });
  change(a, "p:hash", [this](Collection& hash) { hash.amend_field("f", in(a, 8min)); });
  change(a, "p:renewed", [](Collection& hash) { hash.put(Type::hash, {"f", "v"}); });
  change(a, "p:renewed", [this](Collection& hash) { hash.amend_field("f", in(a, 8min)); });
  wait(5s);
  catch_up_with(a);
  change(a, "p:renewed", [this](Collection& hash) { hash.amend_field("f", in(a, 1h)); });
  wait(3s);
  disconnect();

  shop.now.wall.ms += core::ms_of(9min);
  wait(1s);
  change(shop, "session", [](Collection& set) { set.put(Type::set, {.name = "x"}); }, local);
  shop.now.wall.ms -= core::ms_of(9min);
  shop.deliver(WallClockChecked{.is_synchronised = true});
  SUBCASE("offline") {}
  SUBCASE("linked") { connect(a); }
  wait(5s);
  // The keys that a scan finds, but whose type it cannot tell. Clients get an error for these.
  const auto scan_for_hidden = [this] {
    std::string names;
    for (auto rest = core::range_of_prefix("p:"); !rest.is_empty();) {
      shop.deliver(LocalScan{shop.make_reply_to(++shop.tickets), rest, 100});
      const auto scanned = std::get<Scanned>(shop.reply_to(shop.tickets).value());
      for (const auto& one : scanned.live) {
        if (one.type == Type::none) names += core::decode_key(one.key).value() + " ";
      }
      rest = scanned.rest;
    }
    return names;
  };
  const auto count_keys = [this](core::Space database) {
    return answer(shop.call({}, false, [database](RecordAccess& records) {
      return std::to_string(records.live_records(database));
    }));
  };
  CHECK(scan_for_hidden() == "p:set p:string ");
  const auto read = [this](const std::string& name) {
    const auto key = core::encode_key(name);
    return run(shop, key, false, [](Collection&) { return "OK"; });
  };
  CHECK(answer(shop.get("p:string")).starts_with("refused"));
  CHECK(read("p:set").starts_with("refused"));
  CHECK(read("p:hash").starts_with("refused"));
  CHECK(read("p:renewed") == "OK");
  CHECK(answer(shop.get("p:lasting")) == "v");
  CHECK(answer(shop.get("p:long")) == "v");
  CHECK(answer(shop.get("p:short")) == "(none)");
  CHECK(count_keys(0).starts_with("refused"));
  CHECK(count_keys(local) == "1");

  wait(13min, 1s);
  CHECK(scan_for_hidden() == "");
  CHECK_FALSE(count_keys(0).starts_with("refused"));
  CHECK(answer(shop.get("p:string")) == "(none)");
  CHECK(members_of(shop, "p:set") == "");
}

TEST_CASE_FIXTURE(Fleet, "a satellite that shares its upstream's lead keeps in step with it") {
  const auto key = core::encode_key("p:code");
  const auto set_code = [&] {
    a.call({key}, true, [&](RecordAccess& records) {
      records.put(key, "v", static_cast<std::uint64_t>(records.node_time().after(20'000)));
      return "OK";
    });
    wait(2s);
  };
  const auto move_offices = [this](core::Duration step) {
    for (auto* const office : {&a, &b}) office->now.wall.ms += core::ms_of(step);
  };
  restart(shop, options_of_satellite(), shop.store);
  move_offices(1h);
  wait(2min);
  a.set("p:1", "v");
  catch_up_with(a);
  // The shop hears of the correction late, so it gets further ahead than the offices.
  disconnect();
  move_offices(-1h);
  for (auto* const office : {&a, &b}) office->deliver(WallClockChecked{.is_synchronised = true});
  wait(30s);
  connect(a);
  wait(30s);
  REQUIRE(status().clock_ahead_ms > 10'000);
  set_code();
  CHECK(answer(shop.get("p:code")).starts_with("refused"));
  CHECK(status().shortfall == satellite::Shortfall::clock_ahead);

  wait(4min);
  set_code();
  CHECK(answer(shop.get("p:code")) == "v");
  CHECK(status().state == State::in_sync);

  // Offline, it expects the upstream's time to go on.
  disconnect();
  wait(10min, 1s);
  CHECK(answer(shop.get("p:code")) == "(none)");
}

TEST_CASE_FIXTURE(Fleet, "AWAIT waits for the first download, and then for one poll at most") {
  const auto is_complete = [this] {
    shop.deliver(LocalAwait{shop.make_reply_to(++shop.tickets), core::range_of_prefix("p:")});
    return shop.reply_to(shop.tickets).has_value();
  };
  b.set("p:1", "v");
  wait(1s);
  CHECK_FALSE(is_complete());
  catch_up_with(a);
  wait(2s);
  CHECK(is_complete());

  partition();
  a.set("p:2", "v");
  after_reply = [&] { CHECK(is_complete()); };
  wait(2s);
  CHECK(answer(shop.get("p:2")) == "v");
}

TEST_CASE_FIXTURE(Fleet, "a member knows when a satellite holds its writes") {
  catch_up_with(a);
  wait(1s);
  a.set("p:1", "v");
  const auto written = a.node.change_log_end();
  CHECK(a.node.satellite_links().front().holds_up_to < written);
  wait(2s);
  CHECK(a.node.satellite_links().front().holds_up_to >= written);
  CHECK(a.node.satellite_links().front().is_in_sync);
}

}
}
