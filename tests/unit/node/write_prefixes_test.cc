// A satellite that owns the prefix "s:". Each rule for its rows (src/satellite/README.md) has a
// story here.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "crdt/element.h"
#include "replica/write/stream.h"
#include "satellite/limits.h"
#include "satellite/rows.h"
#include "satellite_fleet.h"

namespace starling::node::with_satellite::write_prefixes {
namespace {

using Problem = satellite::UploadStatus::Problem;
using satellite::CheckRows;
using satellite::Upload;

std::string call(FakeHost& host, const std::string& name,
                 const std::function<void(RecordAccess&, const core::Bytes&)>& body) {
  const auto key = core::encode_key(name);
  host.call({key}, true, [&](RecordAccess& records) {
    body(records, key);
    return "OK";
  });
  for (int turn = 0; turn < 1000 && !host.reply_to(host.tickets); ++turn) host.pass(0ms);
  return answer(host.reply_to(host.tickets));
}

void set_fields(FakeHost& host, const std::string& name, int first, int last) {
  change(host, name, [&](Collection& hash) {
    for (auto field = first; field <= last; ++field)
      hash.put(Type::hash, {std::to_string(field), "v"});
  });
}

void expire(FakeHost& host, const std::string& name, std::uint64_t expiry_ms) {
  call(host, name, [&](RecordAccess& records, auto& key) { records.amend(key, expiry_ms); });
}

// All that a client can read of the key.
std::string content_of(FakeHost& host, const std::string& name) {
  std::string text;
  call(host, name, [&](RecordAccess& records, const core::Bytes& key) {
    const auto [type, expiry_ms, size] = records.describe(key);
    text = std::string{crdt::name_of(type)} + " " + std::to_string(expiry_ms);
    if (const auto* const string = records.get(key)) text += " " + string->value;
    if (type <= Type::string) return;
    records.collection(key).each(type, {}, 0, [&](const replica::Element& one) {
      text.append(" ").append(one.name).append("=").append(one.value);
      text += std::to_string(one.score) + "/" + std::to_string(one.expiry_ms);
      return true;
    });
  });
  return text;
}

void add_order(FakeHost& host) {
  change(host, "orders", [](Collection& key) {
    const core::Bytes fields[] = {"item", "1"};
    replica::Stream{key}.add(fields);
  });
}

std::uint64_t orders_in(FakeHost& host) {
  return std::stoull(run(host, core::encode_key("orders"), false, [](Collection& key) {
    return std::to_string(replica::Stream{key}.state().shown);
  }));
}

struct Owner : Fleet {
  Owner() {
    scope.write = {"s:"};
    settle_with(a);
  }

  satellite::UploadStatus uploads() { return shop.node.status(shop.now).uploads.value(); }
  bool is_settled() { return uploads().is_confirmed && !uploads().age; }
  void settle() {
    wait(1s);
    for (int step = 0; step < 400 && !is_settled(); ++step) wait(250ms);
    REQUIRE(is_settled());
  }
  void settle_with(FakeHost& office) {
    connect(office);
    settle();
  }
  void restart_shop(testing::FakeStore disk) {
    disconnect();
    restart(shop, options_of_satellite(), std::move(disk));
    wait(1s);
  }
  void replace_disk() {
    disconnect();
    const auto now = shop.now;
    std::destroy_at(&shop);
    std::construct_at(&shop, options_of_satellite());
    shop.now = now;
    shop.start();
  }
  bool is_equal(const std::string& name) {
    return content_of(shop, name) == content_of(*upstream, name);
  }
  std::size_t rows_sent() const {
    std::size_t count = 0;
    for (const auto& request : requests) {
      if (!std::holds_alternative<Upload>(request)) continue;
      for (const auto& rows : std::get<Upload>(request).keys) count += satellite::rows_in(rows);
    }
    return count;
  }
};

// ---- uploads ------------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Owner, "the members mirror all types, their expiries and their deletes") {
  const std::string long_name(3000, 'n');
  shop.set("s:string", "v");
  increment(shop, "s:counter", 5);
  add(shop, "s:set", long_name);
  add(shop, "s:set", "");
  change(shop, "s:hash",
         [](Collection& hash) { hash.add_to_field("n", crdt::Decimal::from_integer(2)); });
  change(shop, "s:zset", [](Collection& zset) { zset.add_to_score("m", 1.5); });
  const auto names = {"s:string", "s:counter", "s:set", "s:hash", "s:zset"};
  const auto check_all = [&] {
    settle();
    for (const auto* const name : names) CHECK(content_of(shop, name) == content_of(a, name));
  };
  requests.clear();
  check_all();
  CHECK(content_of(a, "s:counter") == "string 0 5");
  for (const auto* const name : names) expire(shop, name, in(shop, 1h));
  change(shop, "s:set", [&](Collection& set) { set.erase(Type::set, long_name); });
  check_all();
  shop.del("s:hash");
  shop.set("s:zset", "now a string");
  replace(shop, "s:string", {"now", "a", "set"});
  replace(shop, "s:set", {"other"});
  check_all();
  CHECK(sent<CheckRows>() == 0);
}

TEST_CASE_FIXTURE(Owner, "an increment counts once, even if its reply is lost") {
  increment(shop, "s:n", 1);
  change_reply = [this](satellite::Reply& reply) {
    if (std::holds_alternative<satellite::Uploaded>(reply.body))
      shop.deliver(SatelliteLinkDown{id});
  };
  wait(2s);
  change_reply = [](auto&) {};
  settle_with(a);
  CHECK(content_of(a, "s:n") == "string 0 1");
}

TEST_CASE_FIXTURE(Owner, "a field with a new expiry costs two rows, however large its hash is") {
  set_fields(shop, "s:h", 1, 3000);
  settle();
  requests.clear();
  set_fields(shop, "s:h", 0, 0);
  expire(shop, "s:h", in(shop, 1h));
  settle();
  CHECK(rows_sent() == 2);
  CHECK(sent<CheckRows>() == 0);
  CHECK(is_equal("s:h"));
}

TEST_CASE_FIXTURE(Owner, "fields that have expired only at the office are sent again") {
  const bool has_rule = with_and_without(Guard::sizes_compared);
  set_fields(shop, "s:h", 1, 5);
  expire(shop, "s:h", in(shop, 10s));
  settle();
  disconnect();
  expire(shop, "s:h", 0);
  wait(20s);
  settle_with(a);
  CHECK(is_equal("s:h") == has_rule);
}

TEST_CASE_FIXTURE(Owner, "WAIT covers the old elements of a key that was replaced") {
  set_fields(shop, "s:h", 1, 3000);
  settle();
  shop.del("s:h");
  set_fields(shop, "s:h", 2, 3000);
  // The size alone shows nothing while other fields keep changing.
  before_request = [this](const satellite::Request& request) {
    if (std::holds_alternative<Upload>(request)) set_fields(shop, "s:h", 2, 3);
  };
  shop.deliver(LocalWait{shop.make_reply_to(50'000), {}, 1});
  for (int step = 0; step < 1000 && !shop.reply_to(50'000); ++step) wait(1ms, 1ms);
  REQUIRE(shop.reply_to(50'000));
  CHECK(is_equal("s:h"));
}

TEST_CASE_FIXTURE(Owner, "WAIT covers the writes before a crash") {
  disconnect();
  shop.set("s:1", "v");
  restart_shop(shop.store);
  shop.deliver(LocalWait{shop.make_reply_to(500), {}, 1});
  wait(5s);
  CHECK_FALSE(shop.reply_to(500));
  settle_with(a);
  CHECK(shop.reply_to(500));
  CHECK(is_equal("s:1"));
}

TEST_CASE_FIXTURE(Owner, "more changes than fit into memory are found by a comparison") {
  disconnect();
  const auto name = [](int number) { return std::string(1000, 'n') + std::to_string(number); };
  for (int part = 0; part < 5; ++part) {
    change(shop, "s:set", [&](Collection& set) {
      for (int number = 0; number < 1000; ++number)
        set.put(Type::set, {name(1000 * part + number)});
    });
  }
  shop.set("s:last", "v");
  CHECK(uploads().is_comparing);
  settle_with(a);
  CHECK(is_equal("s:set"));
  CHECK(is_equal("s:last"));
}

TEST_CASE_FIXTURE(Owner, "what could never be uploaded is refused") {
  const auto refused = answer(LocalReply{Refused{Refusal::not_uploadable}});
  const auto in_hash = [&](const replica::Element& field) {
    return call(shop, "s:h", [&](RecordAccess& records, auto& key) {
      records.collection(key).put(Type::hash, field);
    });
  };
  const std::string largest(replica::OwnKeys::row_bytes_max, 'v');
  CHECK(answer(shop.set("s:" + std::string(255, 'k'), "v")) == refused);
  CHECK(answer(shop.set("s:1", largest + "v")) == refused);
  CHECK(in_hash({.name = "f", .value = largest + "v"}) == refused);
  CHECK(in_hash({.name = "f", .value = "v", .expiry_ms = in(shop, 1h)}) == refused);
  CHECK(call(shop, "s:x", [](RecordAccess& records, auto& key) {
          const core::Bytes fields[] = {"a", "b"};
          replica::Stream{records.collection(key)}.add(fields);
        }) == refused);
  CHECK(in_hash({.name = "f", .value = largest}) == "OK");
  CHECK(call(shop, "s:h", [&](RecordAccess& records, auto& key) {
          records.collection(key).amend_field("f", in(shop, 1h));
        }) == refused);
  settle();
  CHECK(is_equal("s:h"));
}

TEST_CASE_FIXTURE(Owner, "a full upstream gets the deletes behind the values that it refuses") {
  constexpr std::uint64_t total_bytes = 1 << 30;
  scope.send = {"orders"};
  ++scope.version.value;
  settle_with(a);
  add(shop, "s:old", "x");
  add(shop, "s:set", "x");
  add(shop, "s:set", "y");
  settle();
  a.deliver(DiskMeasured{total_bytes / 1000, total_bytes});
  for (int key = 0; key < 20; ++key)
    shop.set("s:new" + std::to_string(key), std::string(30'000, 'v'));
  add_order(shop);
  wait(10min, 1s);

  shop.del("s:old");
  change(shop, "s:set", [](Collection& set) { set.erase(Type::set, "x"); });
  SUBCASE("the satellite has noted them") {}
  SUBCASE("a comparison has to find them") {
    restart_shop(shop.store);
    connect(a);
  }
  wait(30s);
  CHECK(members_of(a, "s:old") == "");
  CHECK(members_of(a, "s:set") == "y");
  CHECK(uploads().problem == Problem::disk_full);

  // It does not send its backlog again and again.
  requests.clear();
  wait(20min, 1s);
  CHECK(rows_sent() < 40);
  CHECK(orders_in(a) == 0);

  a.deliver(DiskMeasured{total_bytes / 2, total_bytes});
  wait(6min, 1s);
  settle();
  CHECK(is_equal("s:new9"));
  CHECK(orders_in(a) == 1);
}

TEST_CASE_FIXTURE(Owner,
                  "a large row that is rewritten leaves the streams their part of the rate") {
  scope.send = {"orders"};
  scope.bytes_per_day = satellite::limits::bytes_per_day_least;
  ++scope.version.value;
  settle_with(a);
  shop.set("s:state", std::string(1'000'000, 'v'));
  settle();
  // At this rate, the row takes 14 minutes, and an order 7 seconds.
  for (int minute = 0; minute < 120; ++minute) {
    shop.set("s:state", std::string(10'000, minute < 60 ? 'v' : 'w'));
    add_order(shop);
    wait(1min, 5s);
  }
  CHECK(orders_in(a) >= 90);
  CHECK(is_equal("s:state"));
}

// ---- comparisons --------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Owner, "after a restart, a satellite sends only the rows that differ") {
  for (int key = 0; key < 2500; ++key) shop.set("s:" + std::to_string(key), "v");
  set_fields(shop, "s:h", 1, 2500);
  settle();
  disconnect();
  shop.set("s:7", "new");
  shop.del("s:2400");
  change(shop, "s:h", [](Collection& hash) { hash.erase(Type::hash, "999"); });
  wait(2min, 5s);
  restart_shop(shop.store);
  CHECK(uploads().age > 2min);
  requests.clear();
  settle_with(a);
  CHECK(rows_sent() == 4);
  CHECK(sent<CheckRows>() == 5);
  for (const auto* const name : {"s:7", "s:2400", "s:h"}) CHECK(is_equal(name));
}

TEST_CASE_FIXTURE(Owner, "a comparison does not wait for an upload after each page") {
  for (int key = 1000; key < 6000; ++key) shop.set("s:" + std::to_string(key), "v");
  settle();
  disconnect();
  const auto one_per_page = {"s:1500", "s:2500", "s:3500", "s:4500", "s:5500"};
  for (const auto* const name : one_per_page) shop.set(name, "new");
  restart_shop(shop.store);
  shop.deliver(LocalWait{shop.make_reply_to(50'000), {}, 1});

  requests.clear();
  is_lost = [this](const satellite::Request& request) {
    return std::holds_alternative<Upload>(request) && sent<Upload>() > 1;
  };
  connect(a);
  for (int step = 0; step < 400 && sent<CheckRows>() < 5; ++step) wait(250ms);
  wait(5s);
  CHECK(sent<CheckRows>() == 5);
  CHECK_FALSE(shop.reply_to(50'000));  // It covers the rows that were found.

  is_lost = [](const auto&) { return false; };
  settle_with(a);
  CHECK(shop.reply_to(50'000));
  for (const auto* const name : one_per_page) CHECK(is_equal(name));
}

TEST_CASE_FIXTURE(Owner, "a comparison that WAIT does not need puts one page before new writes") {
  for (int key = 1000; key < 4000; ++key) shop.set("s:" + std::to_string(key), "v");
  settle();
  lose_log();
  for (const auto* const name : {"s:1500", "s:2500", "s:3500"}) a.set(name, "old");

  requests.clear();
  is_lost = [](const auto& request) { return std::holds_alternative<Upload>(request); };
  connect(a);
  for (int step = 0; step < 400 && sent<Upload>() == 0; ++step) wait(250ms);
  wait(5s);
  CHECK(sent<CheckRows>() == 1);
}

TEST_CASE_FIXTURE(Owner, "a satellite undoes what others write under its prefix") {
  const bool has_rule = with_and_without(Guard::overwrites_compared);
  shop.set("s:1", "ours");
  set_fields(shop, "s:h", 1, 2);
  settle();
  b.set("s:1", "a late upload");
  a.set("s:2", "an undo");
  change(a, "s:h", [&](Collection& hash) { hash.amend_field("1", in(a, 1h)); });
  wait(10s);
  for (const auto* const name : {"s:1", "s:2", "s:h"}) CHECK(is_equal(name) == has_rule);
}

TEST_CASE_FIXTURE(Owner, "a member that lacks acknowledged rows gets them after a failover") {
  const bool has_rule = with_and_without(Guard::overwrites_compared);
  partition();
  shop.set("s:1", "v");
  settle();
  settle_with(b);
  CHECK(is_equal("s:1") == has_rule);
}

TEST_CASE_FIXTURE(Owner, "a comparison leaves what a satellite could not hold") {
  a.set("s:" + std::string(300, 'k'), "v");
  a.set("s:large", std::string(replica::OwnKeys::row_bytes_max + 1, 'v'));
  wait(10s);
  CHECK(rows_sent() == 0);
  a.del("s:large");
  a.del("s:" + std::string(300, 'k'));
  replace_disk();
  settle_with(a);
  CHECK(rows_sent() == 0);
}

// ---- disks --------------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Owner, "a satellite does not take over a prefix with a value that is too large") {
  replace_disk();
  const std::string large(replica::OwnKeys::row_bytes_max + 1, 'v');
  const auto set_large_field = [&] {
    call(a, "s:large", [&](RecordAccess& records, const core::Bytes& key) {
      records.collection(key).put(Type::hash, {.name = "photo", .value = large});
    });
  };
  SUBCASE("the only field, which the first comparison would delete") { set_large_field(); }
  SUBCASE("one of several fields") {
    set_fields(a, "s:large", 1, 2);
    set_large_field();
  }
  SUBCASE("a string") { a.set("s:large", large); }
  const auto bytes = content_of(a, "s:large").size();
  REQUIRE(bytes > large.size());

  connect(a);
  wait(2min);
  CHECK(content_of(a, "s:large").size() == bytes);
  CHECK(shop.node.access_to(0, "s:large") == Access::preparing);
  CHECK(uploads().is_blocked());
  CHECK(uploads().key == "s:large");

  a.del("s:large");
  settle_with(a);
  CHECK(shop.node.access_to(0, "s:large") == Access::owned);
  CHECK_FALSE(uploads().is_blocked());
}

TEST_CASE_FIXTURE(Owner, "a satellite does not take over a prefix with a key that it cannot hold") {
  replace_disk();
  set_fields(a, "s:plain", 1, 2);
  expire(a, "s:plain", in(a, 1h));  // The TTL of a whole key stops nothing.
  std::string name = "s:odd";
  SUBCASE("a stream") {
    change(a, name, [](Collection& key) {
      const core::Bytes fields[] = {"item", "1"};
      replica::Stream{key}.add(fields);
    });
  }
  SUBCASE("a long key") {
    name.append(1000, 'k');
    a.set(name, "v");
  }
  SUBCASE("a field with a TTL") {
    set_fields(a, name, 1, 2);
    change(a, name, [&](Collection& hash) { hash.amend_field("1", in(a, 1h)); });
  }

  connect(a);
  wait(2min);
  CHECK(rows_sent() == 0);
  CHECK(shop.node.access_to(0, "s:plain") == Access::preparing);
  CHECK(uploads().is_blocked());
  CHECK(uploads().key == name);

  call(a, name, [](RecordAccess& records, const core::Bytes& key) { records.erase(key); });
  settle_with(a);
  CHECK(shop.node.access_to(0, "s:plain") == Access::owned);
  CHECK_FALSE(uploads().is_blocked());
  CHECK(is_equal("s:plain"));
}

TEST_CASE_FIXTURE(Owner, "a new disk downloads its prefix before clients may use it") {
  for (int key = 0; key < 2500; ++key) shop.set("s:" + std::to_string(key), "v");
  set_fields(shop, "s:h", 1, 2500);
  expire(shop, "s:h", in(shop, 1h));
  settle();
  replace_disk();
  requests.clear();
  before_request = [this](const satellite::Request& request) {
    const auto* const check = std::get_if<CheckRows>(&request);
    if (check == nullptr || !check->is_download()) return;
    CHECK(shop.node.access_to(0, "s:1") == Access::preparing);
    CHECK_FALSE(shop.node.status(shop.now).is_ready());
  };
  settle_with(a);
  CHECK(rows_sent() == 0);
  CHECK(content_of(shop, "s:2499") == "string 0 v");
  CHECK(is_equal("s:h"));
  CHECK(shop.node.status(shop.now).is_ready());
}

TEST_CASE_FIXTURE(Owner, "a new disk waits for a member that may have its predecessor's rows") {
  const bool has_rule = with_and_without(Guard::download_complete);
  shop.set("s:1", "v");
  wait(5s);
  partition();
  shop.set("s:2", "v");
  settle();
  replace_disk();
  connect(b);
  wait(10s);
  if (has_rule) {
    CHECK(uploads().lagging == "n1");
    CHECK_FALSE(uploads().is_blocked());
  }
  wait(50s);
  if (has_rule) CHECK(uploads().problem == satellite::UploadStatus::Problem::member_lags);
  if (has_rule) CHECK(uploads().lagging == "n1");
  link();
  wait(1min);
  CHECK((content_of(a, "s:2") == "string 0 v") == has_rule);
}

TEST_CASE_FIXTURE(Owner,
                  "an offline member delays a new shop only briefly, unless it has a predecessor") {
  partition();
  replace_disk();
  SUBCASE("a new name") {}
  SUBCASE("a name that was used before") { sender.is_name_reused = true; }
  connect(a);
  wait(20s);
  CHECK(is_settled() == !sender.is_name_reused);
  shop.deliver(LocalAdmin{shop.make_reply_to(500), LocalAdmin::Act::adopt});
  settle();
}

TEST_CASE_FIXTURE(Owner, "an old copy of the disk never erases newer rows") {
  const bool has_rule = with_and_without(Guard::old_disk_stops);
  shop.set("s:1", "old");
  settle();
  const auto old_disk = shop.store;
  partition();
  shop.set("s:1", "new");
  settle();
  restart_shop(old_disk);
  connect(a);
  wait(5s);
  CHECK((content_of(a, "s:1") == "string 0 new") == has_rule);
  CHECK((uploads().problem == Problem::old_copy) == has_rule);

  // This member lacks the higher number.
  restart_shop(shop.store);
  shop.set("s:2", "v");
  connect(b);
  wait(5s);
  CHECK((content_of(b, "s:2") == "none 0") == has_rule);
}

TEST_CASE_FIXTURE(Owner, "a member does not count a satellite with blocked uploads as in sync") {
  const auto old_disk = shop.store;
  shop.set("s:1", "new");
  settle();
  wait(1min);
  REQUIRE(a.node.satellite_links().front().is_in_sync);

  restart_shop(old_disk);
  connect(a);
  wait(1min);
  REQUIRE(uploads().problem == Problem::old_copy);
  CHECK_FALSE(a.node.satellite_links().front().is_in_sync);

  // It still confirms its downloads to `starling satellites wait`.
  a.set("p:1", "v");
  const auto written = a.node.change_log_end();
  wait(3s);
  CHECK(a.node.satellite_links().front().holds_up_to >= written);
}

TEST_CASE_FIXTURE(Owner, "an old copy stops when a higher number reaches its upstream") {
  const auto old_disk = shop.store;
  partition();
  shop.set("s:1", "new");
  settle();
  restart_shop(old_disk);
  settle_with(b);
  link();
  wait(1min);
  CHECK(uploads().problem == Problem::old_copy);
  CHECK(content_of(b, "s:1") == "string 0 new");
}

TEST_CASE_FIXTURE(Owner,
                  "a clock that was days ahead goes back without erasing the members' copy") {
  disconnect();
  shop.now.wall.ms += core::ms_of(72h);
  wait(2s);
  shop.set("s:1", "v");
  shop.now.wall.ms -= core::ms_of(72h);
  shop.deliver(WallClockChecked{.is_synchronised = true});
  connect(a);
  for (int second = 0; second < 400 && shop.starts_anew.empty(); ++second) wait(1s);
  REQUIRE(shop.starts_anew.size() == 1);
  CHECK(shop.store.records.empty());
  CHECK(content_of(a, "s:1") == "string 0 v");

  // It gets its rows back without waiting for other members.
  partition();
  const auto meta = shop.store.meta;
  replace_disk();
  for (const auto name : {ports::Meta::satellite, ports::Meta::uploads, ports::Meta::upload_number})
    shop.store.meta[name] = meta.at(name);
  restart_shop(shop.store);
  settle_with(a);
  CHECK(is_equal("s:1"));
}

TEST_CASE_FIXTURE(Owner,
                  "a clock that is hours ahead does not delete the members' keys that have a TTL") {
  shop.set("s:1", "v");
  expire(shop, "s:1", in(shop, 1h));
  settle();
  SUBCASE("the same disk") { restart_shop(shop.store); }
  SUBCASE("a new disk") { replace_disk(); }
  shop.now.wall.ms += core::ms_of(2h);
  wait(2s);
  connect(a);
  change(shop, "session", [](Collection& set) { set.put(Type::set, {.name = "x"}); }, local);
  settle();
  CHECK(content_of(a, "s:1").ends_with(" v"));
}

TEST_CASE_FIXTURE(Owner, "a clock that may still go back purges no key of a write prefix") {
  shop.set("s:1", "v");
  expire(shop, "s:1", in(shop, 1h));
  settle();
  restart_shop(shop.store);
  shop.now.wall.ms += core::ms_of(2h);
  wait(5min, 1s);
  CHECK(shop.store.records.contains(core::encode_key("s:1")));
}

TEST_CASE_FIXTURE(Owner, "a prefix that has left the scope can only be read and deleted") {
  shop.set("s:1", "v");
  settle();
  scope.write = {"t:"};
  ++scope.version.value;
  settle_with(a);
  CHECK(shop.node.access_to(0, "s:1") == Access::retired);
  CHECK(uploads().key == "s:");
  shop.del("s:1");
  wait(2s);
  CHECK(shop.node.access_to(0, "s:1") == Access::none);
  CHECK(uploads().problem == Problem::none);
  CHECK(content_of(a, "s:1") == "string 0 v");
}

TEST_CASE_FIXTURE(Owner, "a prefix that has left the scope is dropped when its keys have expired") {
  shop.set("s:1", "v");
  expire(shop, "s:1", in(shop, 90s));
  settle();
  scope.write = {"t:"};
  ++scope.version.value;
  settle_with(a);
  wait(70s, 1s);
  CHECK(uploads().problem == Problem::retired);
  wait(90s, 1s);
  CHECK(shop.node.access_to(0, "s:1") == Access::none);
  CHECK(uploads().problem == Problem::none);
}

// ---- a hostile satellite ------------------------------------------------------------------------

TEST_CASE_FIXTURE(Owner, "a request for rows that a satellite could not have ends its link") {
  const auto key = core::encode_key("s:1");
  const auto upload = [](satellite::KeyRows rows) {
    return Upload{.keys = {std::move(rows)}, .number = ~0ULL};
  };
  const std::vector<satellite::Request> invalid{
      upload({core::encode_key("p:1"), Type::string}),
      upload({core::encode_key("s:1", 1), Type::string}),
      upload({core::encode_element(key, core::Kind::field, "f"), Type::string}),
      upload({key, Type::list}),
      upload({key, Type::string, ~0ULL}),
      upload({.key = key, .type = Type::zset, .elements = {{"m", core::Bytes(8, '\xFF')}}}),
      upload({.key = key, .type = Type::set, .elements = {{"m", "value"}}}),
      CheckRows{core::range_of_prefix("s")},
      CheckRows{{core::begin_of_user_keys("s:"), core::begin_of_user_keys("t")}}};
  for (const auto& request : invalid) {
    settle_with(a);
    a.dropped_satellite_links.clear();
    a.deliver(SatelliteMessageReceived{id, request});
    CHECK(a.dropped_satellite_links.size() == 1);
  }

  // The highest number does not lock out the next host.
  settle_with(a);
  a.deliver(SatelliteMessageReceived{id, upload({key, Type::string})});
  replace_disk();
  settle_with(a);
  shop.set("s:1", "v");
  settle();
}

}
}
