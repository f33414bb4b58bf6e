// A kiosk that starts from the same image of its data directory at each boot.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <optional>
#include <source_location>
#include <string>

#include "core/key.h"
#include "replica/write/collection.h"
#include "replica/write/list.h"
#include "replica/write/stream.h"
#include "sim/fleet.h"

namespace starling::sim::images_test {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t office = 0;
constexpr std::size_t kiosk = 1;
constexpr std::size_t twin = 2;
constexpr std::uint64_t serial = 77;

struct Kiosk {
  void set_up(std::uint64_t host_id, core::Duration forget_after = {}, std::size_t tills = 0) {
    fleet.emplace(
        FleetOptions{.hosts = 3, .offices = 1, .tills = tills, .forget_after = forget_after});
    fleet->host(kiosk).configure("kiosk", host_id);
    fleet->found(1);
    fleet->run_for(5s);
    fleet->invite(kiosk);
    set(office, "price");
    wait_until([&] { return has(kiosk, "price") && members() == 2; });
    fleet->run_for(30s);
    if (before_imaging) before_imaging();
    fleet->kill(kiosk);
    image = fleet->host(kiosk).image();
    image_id = fleet->host(kiosk).id();
    imaged_at = fleet->now();
    fleet->run_for(10s);
  }

  void wait_until(const std::function<bool()>& holds,
                  std::source_location caller = std::source_location::current()) {
    CAPTURE(caller.line());
    REQUIRE(fleet->run_until(holds, 10min));
  }
  void call(std::size_t host, const std::string& name,
            std::function<void(node::RecordAccess&, const core::Bytes&)> body) {
    const auto key = core::encode_key(name);
    bool has_run = false;
    fleet->call(host, key, [&](node::RecordAccess& records) {
      body(records, key);
      has_run = !records.has_cache_misses();
    });
    wait_until([&] { return has_run; });
  }
  void set(std::size_t host, const std::string& name) {
    call(host, name, [](auto& records, const auto& key) { records.put(key, "value", 0); });
  }
  bool has(std::size_t host, const std::string& name) {
    return std::ranges::any_of(fleet->host(host).everything().records, [&](const auto& one) {
      return one.key == core::encode_key(name) && !one.record.head.tombstone;
    });
  }
  // The body may run again after a cache miss.
  template <typename Body>
  void edit(std::size_t host, const std::string& name, Body body) {
    call(host, name, [&](auto& records, const auto& key) { body(records.collection(key)); });
  }
  void increment(std::size_t host, const std::string& name) {
    edit(host, name, [](auto& counter) { counter.add(*crdt::Decimal::parse("1")); });
  }
  std::string get(std::size_t host, const std::string& name) {
    std::string value;
    call(host, name, [&](auto& records, const auto& key) {
      const auto* const record = records.get(key);
      value = record == nullptr ? "" : record->value;
    });
    return value;
  }
  replica::KeyState describe(std::size_t host, const std::string& name) {
    replica::KeyState state;
    call(host, name, [&](auto& records, const auto& key) { state = records.describe(key); });
    return state;
  }
  const membership::Roster& roster() { return fleet->host(office).node().roster(); }
  std::size_t members() { return roster().size(); }

  // Deletes the key, and waits until the horizon has passed the delete.
  void purge(const std::string& name) {
    call(office, name, [](auto& records, const auto& key) { records.erase(key); });
    const auto deleted = fleet->host(office).node_time();
    wait_until([&] { return fleet->host(office).status()->horizon > deleted; });
    fleet->run_for(60s);
  }
  void forget(core::NodeId id, bool is_expulsion = false) {
    wait_until([&] {
      fleet->deliver(office,
                     node::LocalForget{fleet->reply_to(office), core::to_text(id), is_expulsion});
      fleet->run_for(1s);
      return !roster().contains(id);
    });
  }

  // The host starts with the date of the image, and writes before it has a network.
  void boot_and(std::size_t host, const std::function<void()>& write) {
    const auto lag_ms = (fleet->now() - imaged_at) / 1ms;
    fleet->network().block(host, office);
    fleet->host(host).put_image(&image);
    if (is_reset_noticed) fleet->host(host).fail_host_check(kind);
    fleet->host(host).step_clock(-lag_ms);
    fleet->start(host);
    fleet->run_for(2s);
    write();
    fleet->host(host).step_clock(lag_ms);
    fleet->network().unblock(host, office);
  }
  void boot_and_write(std::size_t host, const std::string& name) {
    boot_and(host, [&] { set(host, name); });
  }
  void wait_for_return() {
    wait_until([&] {
      const auto id = fleet->host(kiosk).id();
      return id != image_id && roster().contains(id) && fleet->is_equal();
    });
    fleet->run_for(30s);
  }
  void work_a_day(const std::string& name) {
    boot_and_write(kiosk, name);
    wait_until([&] { return has(office, name); });
  }
  void boot_empty(std::size_t host, std::uint64_t token = 5) {
    fleet->host(host).put_image(nullptr);
    fleet->host(host).join(fleet->host(office), token);
    fleet->start(host);
    wait_until([&] { return roster().contains(fleet->host(host).id()); });
    fleet->run_for(3min);
  }
  void switch_off(std::size_t host = kiosk) {
    fleet->lose_power(host);
    fleet->run_for(10s);
  }
  void check_is_locked_out() {
    boot_and_write(kiosk, "intruder");
    fleet->run_for(2min);
    CHECK_FALSE(has(office, "intruder"));
    CHECK(members() == 1);
  }

  std::function<void()> before_imaging;
  bool is_reset_noticed = true;
  std::optional<Fleet> fleet;
  Host::Image image;
  membership::Image::Kind kind = membership::Image::Kind::ephemeral;
  core::NodeId image_id;
  core::Instant imaged_at;
};

}

TEST_CASE_FIXTURE(Kiosk, "a kiosk that forgets its disk loses no write, and stays one member") {
  set_up(serial);
  for (int day = 1; day <= 4; ++day) {
    work_a_day("visit " + std::to_string(day));
    wait_until([&] { return members() == 2; });
    if (day == 1) purge("price");
    if (day == 2) purge("visit 1");
    wait_until([&] { return fleet->is_equal(); });
    CHECK_FALSE(has(office, "price"));
    CHECK_FALSE(has(kiosk, "price"));
    CHECK(fleet->host(kiosk).status()->rescued_records == 0);
    CHECK(fleet->host(kiosk).status()->earlier_ids == day);
    switch_off();
  }
  CHECK_FALSE(has(office, "visit 1"));
  CHECK(fleet->host(office).status()->counters.lost_below_horizon == 0);
  CHECK(fleet->host(office).status()->returnable.empty());
}

TEST_CASE_FIXTURE(Kiosk, "forgetting the dead ids of a kiosk does not lock it out") {
  set_up(0);
  auto dead = image_id;
  for (int day = 1; day <= 3; ++day) {
    work_a_day("visit " + std::to_string(day));
    forget(dead);
    dead = fleet->host(kiosk).id();
    switch_off();
  }
  SUBCASE("but forgetting its last id does") { forget(dead); }
  SUBCASE("but expelling it does") { forget(dead, true); }
  check_is_locked_out();
}

TEST_CASE_FIXTURE(Kiosk, "forgetting the newest id of a kiosk says if it can still return") {
  set_up(0);
  work_a_day("visit 1");
  switch_off();
  work_a_day("visit 2");
  bool is_expulsion = false;
  SUBCASE("because the id in its image is a member") {}
  SUBCASE("even after an expulsion") { is_expulsion = true; }
  SUBCASE("because an earlier id is a member") { forget(image_id); }
  switch_off();
  forget(fleet->host(kiosk).id(), is_expulsion);
  const auto advice = "forget " + core::to_text(image_id) + " --expel";
  CHECK(std::get<node::AdminResult>(fleet->replies.back()).text.contains(advice));

  fleet->deliver(office, node::LocalForget{fleet->reply_to(office), core::to_text(image_id), true});
  boot_and_write(kiosk, "intruder");
  fleet->run_for(2min);
  CHECK_FALSE(roster().contains(fleet->host(kiosk).id()));
}

TEST_CASE_FIXTURE(Kiosk, "one invitation lets a kiosk that was shut out in again for good") {
  set_up(0);
  work_a_day("visit 1");
  forget(image_id);
  switch_off();
  const auto last = fleet->host(kiosk).id();
  const auto invite = [&] {
    check_is_locked_out();
    fleet->rejoin(kiosk, office);
    wait_until([&] { return members() == 2 && fleet->is_equal(); });
    switch_off();
  };
  const auto check_stays_out = [&] {
    boot_and_write(kiosk, "visit 2");
    fleet->run_for(2min);
    CHECK_FALSE(roster().contains(fleet->host(kiosk).id()));
  };
  SUBCASE("with the writes of its later boots") {
    forget(last);
    invite();
    work_a_day("visit 2");
    switch_off();
    work_a_day("visit 3");
  }
  SUBCASE("until it is expelled") {
    forget(last);
    invite();
    forget(fleet->host(kiosk).id(), true);
    check_stays_out();
  }
  SUBCASE("unless it was expelled before") {
    forget(last, true);
    invite();
    check_stays_out();
  }
  SUBCASE("unless its disk was only copied") {
    forget(last);
    kind = membership::Image::Kind::copied;
    invite();
    check_stays_out();
  }
}

TEST_CASE_FIXTURE(Kiosk,
                  "dead ids without a host_id go after forget_after, although they are many") {
  set_up(0, 5min);
  for (int day = 1; day <= 3; ++day) {
    if (day > 1) switch_off();
    work_a_day("visit " + std::to_string(day));
  }
  CHECK(members() == 5);
  wait_until([&] { return members() == 2; });
  purge("price");
  switch_off();
  work_a_day("visit 4");
}

TEST_CASE_FIXTURE(Kiosk, "a kiosk returns after forget_after has removed all its ids") {
  set_up(serial, 2min);
  fleet->invite(twin);  // For a majority.
  work_a_day("visit 1");
  wait_until([&] { return members() == 3 && !roster().contains(image_id); });
  fleet->run_for(30s);
  switch_off();
  wait_until([&] { return members() == 2; });
  purge("price");
  work_a_day("visit 2");
  CHECK_FALSE(has(office, "price"));
}

TEST_CASE_FIXTURE(Kiosk, "a kiosk that does not notice the reset of its disk is not locked out") {
  set_up(serial);
  kind = membership::Image::Kind::copied;
  work_a_day("visit");
  for (int day = 1; day <= 3; ++day) {
    wait_until([&] { return members() == 2 && roster().contains(fleet->host(kiosk).id()); });
    if (day == 2) {
      fleet->deliver(office, node::LocalForget{fleet->reply_to(office), core::to_text(image_id)});
    }
    switch_off();
    fleet->host(kiosk).put_image(&image);
    fleet->start(kiosk);
  }
  wait_until([&] { return members() == 2 && roster().contains(fleet->host(kiosk).id()); });
}

TEST_CASE_FIXTURE(Kiosk, "a kiosk that does not notice the reset keeps its early writes") {
  is_reset_noticed = false;
  before_imaging = [&] {
    increment(kiosk, "visitors");
    increment(kiosk, "cleared");
    set(kiosk, "obsolete");
    fleet->run_for(10s);
  };
  SUBCASE("after the id in its image was removed") { set_up(serial); }
  SUBCASE("while that id is a member") { set_up(0); }
  boot_and(kiosk, [] {});
  fleet->run_for(2min);
  set(kiosk, "first day");
  purge("cleared");
  purge("price");

  for (std::uint64_t day = 1; day <= 3; ++day) {
    CAPTURE(day);
    const auto today = std::to_string(day);
    std::uint64_t shown = 0;
    switch_off();
    boot_and(kiosk, [&] {
      // Simulated boots take equally long, and would issue the very same stamps.
      fleet->run_for(std::chrono::seconds{day});
      set(kiosk, "visit " + today);
      increment(kiosk, "visitors");
      increment(kiosk, "cleared");
      call(kiosk, "obsolete", [](auto& records, const auto& key) { records.erase(key); });
      call(kiosk, "price", [](auto& records, const auto& key) {
        records.amend(key, records.now_ms() + 1'000'000'000);
      });
      call(kiosk, "stock " + today, [](auto& records, const auto& key) {
        records.put(key, "10", records.now_ms() + 1'000'000'000);
      });
      increment(kiosk, "stock " + today);
      edit(kiosk, "jobs", [](auto& jobs) { replica::List{jobs}.push(crdt::ListEnd::left, "job"); });
      edit(kiosk, "log", [](auto& log) {
        replica::Stream{log}.add(std::array<core::Bytes, 2>{"event", "boot"});
      });
    });
    wait_until([&] { return has(office, "visit " + today); });
    wait_for_return();
    for (const auto host : {office, kiosk}) {
      CAPTURE(host);
      CHECK(has(host, "visit " + today));
      CHECK(get(host, "visitors") == std::to_string(1 + day));
      CHECK(get(host, "cleared") == today);
      CHECK(get(host, "stock " + today) == "11");
      CHECK(describe(host, "stock " + today).expiry_ms != 0);
      CHECK(describe(host, "jobs").size == day);
      edit(host, "log", [&](auto& log) { shown = log.entry().stream.shown; });
      CHECK(shown == day);
      CHECK_FALSE(has(host, "obsolete"));
      CHECK_FALSE(has(host, "price"));
    }
  }
  CHECK(fleet->host(office).status()->counters.lost_below_horizon == 0);
}

TEST_CASE_FIXTURE(Kiosk, "a deleted write of an earlier boot is not taken for an early write") {
  is_reset_noticed = false;
  set_up(serial, {}, 2);
  fleet->invite(twin);
  boot_and(kiosk, [&] {
    fleet->run_for(5s);
    set(kiosk, "deleted");
  });
  fleet->run_for(2min);
  set(kiosk, "first day");
  wait_until([&] { return has(twin, "deleted") && has(twin, "first day"); });
  switch_off(twin);
  forget(fleet->host(twin).id());
  purge("deleted");
  switch_off();
  boot_and(kiosk, [] {});
  wait_for_return();
  switch_off();

  boot_and(kiosk, [&] {
    set(kiosk, "before");
    fleet->run_for(10s);
    set(kiosk, "after");
    fleet->network().block(twin, office);
    fleet->start(twin);
    wait_until([&] { return has(kiosk, "deleted"); });
    switch_off(twin);
  });
  wait_for_return();
  CHECK(has(office, "before"));
  CHECK(has(office, "after"));
  CHECK_FALSE(has(office, "deleted"));
}

TEST_CASE_FIXTURE(Kiosk, "a kiosk that must join again keeps the writes of that boot") {
  set_up(serial, 2min);
  fleet->invite(twin);  // For a majority.
  work_a_day("visit 1");
  wait_until([&] { return members() == 3 && !roster().contains(image_id); });
  fleet->run_for(30s);
  switch_off();
  wait_until([&] { return members() == 2; });
  forget(fleet->host(twin).id(), true);
  switch_off(twin);
  purge("price");

  check_is_locked_out();
  fleet->rejoin(kiosk, office);
  wait_for_return();
  CHECK(has(office, "intruder"));
  CHECK_FALSE(has(office, "price"));
  switch_off();
  work_a_day("visit 2");
}

TEST_CASE_FIXTURE(Kiosk,
                  "a kiosk that saves its RAM disk keeps the writes of boots without a link") {
  set_up(serial, 2min);
  fleet->invite(twin);
  work_a_day("visit 0");
  wait_until([&] { return members() == 3 && !roster().contains(image_id); });
  // The id in the image has ended, but another one keeps its key valid.
  purge("price");
  forget(fleet->host(twin).id(), true);
  switch_off(twin);
  int boots = 0;
  SUBCASE("although another host was expelled meanwhile") { boots = 3; }
  SUBCASE("although they are so many that it needs an invitation") { boots = 6; }
  fleet->network().block(kiosk, office);
  for (int day = 1; day <= boots; ++day) {
    fleet->kill(kiosk);
    if (day > 1) image = fleet->host(kiosk).image();
    boot_and_write(kiosk, "visit " + std::to_string(day));
    fleet->run_for(2s);
  }
  fleet->network().unblock(kiosk, office);
  if (boots > 4) fleet->rejoin(kiosk, office);
  wait_for_return();
  for (int day = 1; day <= boots; ++day) CHECK(has(office, "visit " + std::to_string(day)));
  CHECK_FALSE(has(office, "price"));
}

TEST_CASE_FIXTURE(Kiosk, "dead ids go after forget_after, although no boot lasts that long") {
  set_up(0, 10min);
  for (int day = 1; day <= 5; ++day) {
    if (day > 1) switch_off();
    work_a_day("visit " + std::to_string(day));
    fleet->run_for(3min);
  }
  CHECK_FALSE(roster().contains(image_id));
}

TEST_CASE_FIXTURE(Kiosk, "a kiosk that saves its RAM disk at shutdown survives a power cut") {
  set_up(serial);
  for (int day = 1; day <= 4; ++day) {
    work_a_day("visit " + std::to_string(day));
    wait_until([&] { return members() == 2; });
    switch_off();
    if (day != 2) image = fleet->host(kiosk).image();
  }
}

TEST_CASE_FIXTURE(Kiosk, "the disk of a host that was only moved stays out once it is forgotten") {
  set_up(0);
  kind = membership::Image::Kind::copied;
  work_a_day("visit");
  forget(image_id);
  boot_and_write(twin, "intruder");
  fleet->run_for(2min);
  CHECK_FALSE(has(office, "intruder"));
}

TEST_CASE_FIXTURE(Kiosk, "the office removes the old id of a kiosk behind another kiosk") {
  set_up(serial, {}, 2);
  fleet->invite(twin);
  fleet->start(kiosk);
  wait_until([&] { return members() == 3 && fleet->is_equal(); });
  fleet->run_for(2min);
  for (const auto host : {kiosk, twin}) {
    fleet->kill(host);
    fleet->network().block(host, office);
  }
  fleet->run_for(1min);
  for (const auto host : {kiosk, twin}) {
    fleet->host(host).fail_host_check(kind);
    fleet->start(host);
  }
  fleet->run_for(1min);
  set(kiosk, "visit");
  fleet->network().unblock(twin, office);
  wait_until([&] { return has(office, "visit"); });
  wait_until([&] { return members() == 3 && !roster().contains(image_id); });
}

TEST_CASE_FIXTURE(Kiosk, "a kiosk that joins with an empty disk at each boot stays one member") {
  set_up(serial);
  forget(image_id);
  for (int day = 1; day <= 5; ++day) {
    boot_empty(kiosk);
    CHECK(members() == (day == 2 ? 3 : 2));  // Once could be a repair.
    if (day < 5) switch_off();
  }
  CHECK(fleet->host(kiosk).status()->earlier_ids == 4);
  purge("price");
}

TEST_CASE_FIXTURE(Kiosk, "ids with other stores stay unless all points to one forgetful host") {
  set_up(serial);
  forget(image_id);
  bool is_token_shared = true;
  bool is_host_id_shared = true;
  std::size_t expected = 4;
  SUBCASE("each has joined in another way") { is_token_shared = false; }
  SUBCASE("each is on another machine") { is_host_id_shared = false; }
  SUBCASE("a running host has the same name and host_id") {
    fleet->host(twin).configure("kiosk", serial);
    boot_empty(twin);
    ++expected;
  }
  for (std::uint64_t day = 1; day <= 3; ++day) {
    if (day > 1) switch_off();
    fleet->host(kiosk).configure("kiosk", is_host_id_shared ? serial : day);
    boot_empty(kiosk, is_token_shared ? 5 : day);
  }
  CHECK(members() == expected);
}

TEST_CASE_FIXTURE(Kiosk, "two running clones of one image do not remove each other") {
  set_up(serial);
  work_a_day("first");
  const auto first = fleet->host(kiosk).id();
  SUBCASE("on another machine, while the first is cut off") {
    fleet->host(twin).configure("kiosk", serial + 1);
    fleet->network().block(kiosk, office);
  }
  SUBCASE("with the same host_id") { fleet->host(twin).configure("kiosk", serial); }
  boot_and_write(twin, "second");
  wait_until([&] { return has(office, "second"); });
  fleet->run_for(30s);

  fleet->network().block(kiosk, office);
  fleet->run_for(3min);
  CHECK(roster().contains(first));
  CHECK(roster().contains(fleet->host(twin).id()));
}

}
