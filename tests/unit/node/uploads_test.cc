// A satellite that sends the streams "alarms" and "orders". Each rule of an upload
// (src/satellite/README.md) has a story here.

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "replica/write/stream.h"
#include "satellite/limits.h"
#include "satellite/receipt.h"
#include "satellite/upload_state.h"
#include "satellite_fleet.h"

namespace starling::node::with_satellite::uploads {
namespace {

using Problem = satellite::UploadStatus::Problem;
using satellite::Upload;

constexpr std::uint64_t disk_bytes = 1 << 30;

std::string add_entry(FakeHost& host, const std::string& stream, const std::string& item) {
  return run(host, core::encode_key(stream), true, [&](Collection& key) {
    const core::Bytes fields[] = {"item", item};
    return replica::Stream{key}.add(fields).text();
  });
}

// The values of the nth field of all entries, separated by spaces.
std::string values_in(FakeHost& host, const std::string& stream, std::size_t field = 0) {
  return run(host, core::encode_key(stream), false, [field](Collection& key) {
    std::string values;
    replica::Stream{key}.each({}, core::Direction::forwards, [&](const auto& entry) {
      values.append(values.empty() ? "" : " ")
          .append(crdt::fields_of(entry.payload).at(2 * field + 1));
      return true;
    });
    return values;
  });
}

std::uint64_t length_of(FakeHost& host, const std::string& stream) {
  return std::stoull(run(host, core::encode_key(stream), false, [](Collection& key) {
    return std::to_string(replica::Stream{key}.state().shown);
  }));
}

struct Shop : Fleet {
  Shop() {
    scope.send = {"alarms", "orders"};
    catch_up_with(a);
  }

  std::string order(const std::string& item) { return add_entry(shop, "orders", item); }
  satellite::UploadStatus uploads() { return shop.node.status(shop.now).uploads.value(); }
  void restart_shop(testing::FakeStore disk) {
    disconnect();
    auto options = options_of_satellite();
    options.run_seed = ++runs;
    restart(shop, options, std::move(disk));
    wait(1s);
  }
  void change_scope() {
    ++scope.version.value;
    connect(a);
    wait(2s);
  }
  // The link ends when the upstream has the next upload, so its reply is lost.
  void lose_next_reply() {
    change_reply = [this](satellite::Reply& reply) {
      if (!std::holds_alternative<satellite::Uploaded>(reply.body)) return;
      shop.deliver(SatelliteLinkDown{id});
    };
    wait(2s);
    change_reply = [](auto&) {};
    disconnect();
  }
  std::optional<LocalReply> wait_for_upstream(core::Duration timeout) {
    // This client has written nothing itself.
    shop.deliver(LocalWait{shop.make_reply_to(500), {}, 1, shop.now.instant + timeout});
    exchange();
    return shop.reply_to(500);
  }

  std::uint64_t runs = 0;
};

// ---- delivery -----------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Shop,
                  "entries that were added offline arrive in order, marked with their sender") {
  disconnect();
  const auto first = order("1");
  const auto second = order("2");
  wait(1min);
  CHECK(uploads().backlog.entries == 2);
  CHECK(uploads().age >= 59s);

  restart_shop(shop.store);
  CHECK(uploads().backlog.entries == 2);
  connect(a);
  wait(2s);
  CHECK(values_in(b, "orders") == "1 2");
  CHECK(values_in(b, "orders", 1) == "s17 s17");
  CHECK(values_in(b, "orders", 2) == first + " " + second);
  CHECK(uploads().backlog.entries == 0);
  CHECK_FALSE(uploads().age);
}

TEST_CASE_FIXTURE(Shop, "writes share one upload a second, and change no rules") {
  const auto document_changes = a.node.status(a.now).document_changes;
  requests.clear();
  for (int i = 0; i < 40; ++i) {
    order(std::to_string(i));
    wait(250ms);
  }
  CHECK(sent<Upload>() <= 11);
  wait(1s);
  CHECK(length_of(a, "orders") == 40);
  CHECK(a.node.status(a.now).document_changes == document_changes);
}

TEST_CASE_FIXTURE(Shop, "an alarm waits neither for a backlog nor for a large entry") {
  disconnect();
  order(std::string(satellite::limits::uploaded_value_bytes_max - 4, 'v'));
  for (int i = 0; i < 2000; ++i) order(std::string(100, 'v'));
  add_entry(shop, "alarms", "fire");
  std::vector<std::string> alarms_before_each_upload;
  before_request = [&](const satellite::Request& request) {
    if (std::holds_alternative<Upload>(request))
      alarms_before_each_upload.push_back(values_in(a, "alarms") +
                                          std::to_string(length_of(a, "orders")));
  };
  connect(a);
  wait(5s, 10ms);
  CHECK(alarms_before_each_upload.at(1) == "fire0");
  CHECK(length_of(a, "orders") == 2001);
}

TEST_CASE_FIXTURE(Shop, "a lost reply doubles no entry") {
  order("1");
  lose_next_reply();
  REQUIRE(uploads().backlog.entries == 1);
  order("2");
  connect(a);
  wait(2s);
  CHECK(values_in(a, "orders") == "1 2");
}

TEST_CASE_FIXTURE(Shop, "a new link waits for the calls of the old one") {
  const bool has_rule = with_and_without(Guard::old_upload_first);
  order("0");
  wait(2s);
  // The disk falls so far behind that writers pause.
  a.answers_syncs = false;
  a.set("filler", "v");
  wait(5s);
  order("1");
  wait(2s);
  connect(a);
  wait(2s);
  a.answers_syncs = true;
  for (const auto& sync : std::exchange(a.unsynced, {})) a.deliver(Synced{sync.sync});
  wait(5s);
  CHECK(values_in(a, "orders") == (has_rule ? "0 1" : "0 1 1"));
}

TEST_CASE_FIXTURE(Shop, "an entry is not uploaded before it is durable") {
  const bool has_rule = with_and_without(Guard::upload_synced);
  shop.answers_syncs = false;
  order("1");
  wait(2s);
  CHECK(values_in(a, "orders") == (has_rule ? "" : "1"));
}

TEST_CASE_FIXTURE(Shop, "an upload is confirmed only when it is durable") {
  a.answers_syncs = false;
  order("1");
  wait(2s);
  CHECK(uploads().backlog.entries == 1);
}

TEST_CASE_FIXTURE(Shop, "WAIT returns when the upstream has the entry, without the usual pause") {
  order("1");
  wait(250ms);
  order("2");
  SUBCASE("with a link") { CHECK(std::get<Holders>(wait_for_upstream(1s).value()).peers == 1); }
  SUBCASE("offline") {
    restart_shop(shop.store);
    CHECK_FALSE(wait_for_upstream(1s));
    wait(1s);
    CHECK(std::get<Holders>(shop.reply_to(500).value()).peers == 0);
  }
}

// ---- failovers and old disks --------------------------------------------------------------------

TEST_CASE_FIXTURE(Shop, "a failover repeats only what the other member lacks") {
  order("1");
  wait(3s);
  partition();
  order("2");
  wait(2s);
  connect(b);
  order("3");
  wait(2s);
  CHECK(values_in(b, "orders") == "1 2 3");
}

TEST_CASE_FIXTURE(Shop, "a receipt that has overtaken its entries loses none") {
  const bool has_rule = with_and_without(Guard::receipt_waits);
  order("1");
  wait(8h, 1min);
  partition();
  order("2");
  wait(2s);
  const auto key = satellite::Receipt::key_of("s17");
  auto disk = b.store;
  disk.records[key] = a.store.records.at(key);
  disk.meta[ports::Meta::clock_lease] = a.store.meta[ports::Meta::clock_lease];
  restart(b, FakeHost::options_of(2), disk);
  wait(30s);
  connect(b);
  wait(2min);
  CHECK(values_in(b, "orders").ends_with("2") == has_rule);
}

TEST_CASE("after a failover, a satellite repeats about as long a period as the new member lacks") {
  satellite::Deliveries deliveries;
  constexpr std::uint64_t seconds = 8 * 24 * 3600;
  for (std::uint64_t second = 1; second <= seconds; second += second < seconds - 7200 ? 60 : 1) {
    deliveries.move_to({{second, 0}, second}, core::Hlc::from_ms(1000 * second),
                       satellite::limits::keep_ms_default);
  }
  for (const std::uint64_t lacked : {2, 30, 600, 3600, 86400, 7 * 86400}) {
    const auto resumed = deliveries.delivered_by(core::Hlc::from_ms(1000 * (seconds - lacked)));
    CHECK(seconds - resumed.ordinal <= std::min(2 * lacked + 2, lacked + 6 * 3600));
  }
}

TEST_CASE_FIXTURE(Shop, "a satellite reports trimmed entries that the members have lost") {
  scope.keep_ms = 60'000;
  change_scope();
  order("1");
  wait(3s);
  partition();
  order("2");
  order("3");
  wait(2min, 1s);
  connect(a);
  wait(2s);
  CHECK(uploads().missing_entries == 0);
  connect(b);
  wait(2s);
  CHECK(uploads().missing_entries == 2);
}

TEST_CASE_FIXTURE(Shop,
                  "a clock that was days ahead goes back only when all entries are delivered") {
  disconnect();
  shop.now.wall.ms += core::ms_of(72h);
  wait(2s);
  order("1");
  shop.now.wall.ms -= core::ms_of(72h);
  shop.deliver(WallClockChecked{.is_synchronised = true});
  a.set("orders", "of another type");
  connect(a);
  wait(2min);
  CHECK(shop.starts_anew.empty());

  a.del("orders");
  for (int second = 0; second < 400 && shop.starts_anew.empty(); ++second) wait(1s);
  CHECK(shop.starts_anew.size() == 1);
  CHECK(values_in(a, "orders") == "1");
  CHECK(shop.store.records.empty());
}

TEST_CASE_FIXTURE(Shop, "an old copy of the disk with an old date skips none of its new entries") {
  const bool has_rule = with_and_without(Guard::position_known);
  const auto old_disk = shop.store;
  const auto old_date = shop.now.wall;
  wait(1h, 1min);
  order("1");
  wait(2s);

  shop.now.wall = old_date;
  restart_shop(old_disk);
  order("2");
  connect(a);
  wait(2s);
  CHECK(values_in(a, "orders") == (has_rule ? "1 2" : "1"));
}

TEST_CASE_FIXTURE(Shop, "two boots of one image at the same date give different ids") {
  const auto image = shop.store;
  const auto date = shop.now.wall;
  std::vector<std::string> ids;
  for (int boot = 0; boot < 2; ++boot) {
    shop.now.wall = date;
    restart_shop(image);
    ids.push_back(order("1"));
  }
  CHECK(ids[0].substr(0, 13) == ids[1].substr(0, 13));
  CHECK(ids[0] != ids[1]);
}

TEST_CASE_FIXTURE(Shop, "under a new name, a satellite sends only what was not delivered") {
  order("1");
  wait(2s);
  disconnect();
  order("2");
  sender.name = "s18";
  connect(a);
  wait(2s);
  CHECK(values_in(a, "orders") == "1 2");
  CHECK(values_in(a, "orders", 1) == "s17 s18");
}

// ---- trims --------------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Shop, "an entry is kept from its delivery on, and then leaves no record") {
  scope.keep_ms = 600'000;
  change_scope();
  disconnect();
  order("1");
  wait(20min, 5s);
  connect(a);
  wait(9min, 5s);
  CHECK(values_in(shop, "orders") == "1");
  wait(5min, 5s);
  CHECK(values_in(shop, "orders") == "");
  CHECK(shop.node.status(shop.now).tombstones == 0);

  order("2");
  connect(a);
  wait(2s);
  CHECK(values_in(a, "orders") == "1 2");
}

TEST_CASE_FIXTURE(Shop, "a full satellite uploads, and trims only what is delivered") {
  order("1");
  wait(2s);
  disconnect();
  order("2");
  shop.deliver(DiskMeasured{disk_bytes / 1000, disk_bytes});
  wait(1min);
  CHECK(values_in(shop, "orders") == "2");
  connect(a);
  wait(2s);
  CHECK(values_in(a, "orders") == "1 2");
}

TEST_CASE_FIXTURE(Shop,
                  "entries that the members have lost are not trimmed before they are sent again") {
  scope.keep_ms = 600'000;
  change_scope();
  partition();
  order("1");
  wait(9min, 5s);
  b.deliver(DiskMeasured{disk_bytes / 1000, disk_bytes});
  connect(b);
  wait(5min, 5s);
  b.deliver(DiskMeasured{disk_bytes / 2, disk_bytes});
  wait(6min, 5s);
  CHECK(values_in(b, "orders") == "1");
}

// ---- refusals -----------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Shop, "a stream that has another type at the office blocks no other") {
  a.set("alarms", "a string");
  add_entry(shop, "alarms", "fire");
  order("1");
  wait(2s);
  CHECK(values_in(a, "orders") == "1");
  CHECK(uploads().problem == Problem::unusable_key);
  CHECK(uploads().key == "alarms");

  a.del("alarms");
  wait(1min);
  CHECK(values_in(a, "alarms") == "fire");
  CHECK(uploads().problem == Problem::none);
}

TEST_CASE_FIXTURE(Shop, "a satellite leaves a full upstream only if it knows another one") {
  SUBCASE("one upstream") {}
  SUBCASE("two upstreams") { has_other_upstreams = true; }
  connect(a);
  a.deliver(DiskMeasured{disk_bytes / 1000, disk_bytes});
  order("1");
  wait(2s);
  CHECK(shop.dropped_satellite_links.size() == has_other_upstreams);
  if (!has_other_upstreams) CHECK(uploads().problem == Problem::disk_full);
  CHECK(uploads().backlog.entries == 1);
}

TEST_CASE_FIXTURE(Shop, "an alarm does not wait for a backlog that has used up the rate") {
  scope.bytes_per_day = satellite::limits::bytes_per_day_least;
  change_scope();
  for (int i = 0; i < 1200; ++i) order(std::string(900, 'v'));
  wait(2h, 10s);
  for (int i = 0; i < 1200; ++i) order("small");
  wait(2h, 10s);
  REQUIRE(uploads().problem == Problem::rate);
  add_entry(shop, "alarms", "fire");
  wait(4min, 1s);
  CHECK(values_in(a, "alarms") == "fire");
}

TEST_CASE_FIXTURE(Shop, "the rate delays uploads, even across links, but refuses none") {
  scope.bytes_per_day = satellite::limits::bytes_per_day_least;
  change_scope();
  for (int i = 0; i < 36; ++i) order(std::string(30'000, 'v'));
  wait(10s);
  connect(a);
  wait(10s);
  CHECK(length_of(a, "orders") == 34);
  wait(2h, 1min);
  CHECK(length_of(a, "orders") == 36);
}

TEST_CASE_FIXTURE(Shop,
                  "an upload that could forge a sender, or names another stream, ends the link") {
  std::vector<core::Bytes> fields{"item", "1"};
  std::uint8_t stream = 0;
  SUBCASE("a sender") { fields = {"_satellite", "s18"}; }
  SUBCASE("an id") { fields = {"item", "1", "_id"}; }
  SUBCASE("no fields") { fields = {}; }
  SUBCASE("another stream") { stream = 2; }
  wait(1s);
  const auto before = a.store.records;
  a.deliver(SatelliteMessageReceived{
      id, Upload{{{stream, 1, {{{1, 1}, crdt::entry_payload({}, fields)}}}}}});
  CHECK(a.dropped_satellite_links.size() == 1);
  CHECK(a.store.records == before);
}

// ---- scopes, and leaving ------------------------------------------------------------------------

TEST_CASE_FIXTURE(Shop,
                  "the members' entries are not sent back if a mirrored stream becomes an outbox") {
  add_entry(a, "p:log", "theirs");
  wait(2s);
  REQUIRE(values_in(shop, "p:log") == "theirs");
  scope.read = {};
  scope.send.emplace_back("p:log");
  change_scope();
  add_entry(shop, "p:log", "ours");
  wait(2s);
  CHECK(values_in(a, "p:log") == "theirs ours");
  CHECK(status().state == State::in_sync);
}

TEST_CASE_FIXTURE(Shop, "a satellite keeps a stream that the scope has lost") {
  disconnect();
  order("1");
  scope.send = {"alarms"};
  SUBCASE("in an older version") {
    scope.version = {};
    connect(a);
    wait(2s);
    CHECK(uploads().problem == Problem::not_granted);
    CHECK(shop.node.access_to(0, "orders") == Access::outbox);
  }
  SUBCASE("in a newer version, until it is deleted") {
    change_scope();
    CHECK(uploads().problem == Problem::retired);
    CHECK(shop.node.access_to(0, "orders") == Access::retired);
    CHECK(values_in(shop, "orders") == "1");
    shop.del("orders");
    wait(10s);
    CHECK(uploads().problem == Problem::none);
    CHECK(shop.node.access_to(0, "orders") == Access::none);
  }
}

TEST_CASE_FIXTURE(Shop, "a satellite asks to leave only when its backlog is delivered") {
  const auto state = [this] { return shop.node.status(shop.now).leave.state; };
  disconnect();
  order("1");
  shop.deliver(LocalLeave{shop.make_reply_to(600), 10s});
  CHECK(shop.node.access_to(0, "orders") == Access::closed);
  wait(11s);
  CHECK(state() == LeaveState::failed);
  CHECK(shop.node.access_to(0, "orders") == Access::outbox);

  shop.deliver(LocalLeave{shop.make_reply_to(601), 10s});
  std::string delivered;
  before_request = [&](const satellite::Request& request) {
    if (!std::holds_alternative<satellite::Leave>(request)) return;
    delivered = values_in(a, "orders");
    disconnect();
  };
  connect(a);
  wait(2s);
  CHECK(delivered == "1");
  restart_shop(shop.store);
  CHECK(state() == LeaveState::awaiting_removal);
  CHECK(shop.node.access_to(0, "orders") == Access::closed);
}

}
}
