// The tombstone window of a whole node: stability/window.h, as HorizonTracker applies it.

#include <doctest/doctest.h>

#include "fake_host.h"
#include "replica/limits.h"

namespace starling::node::window_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;

constexpr std::uint64_t budget = 10'000;
constexpr auto purge_time = 150s;

struct Keeping {
  explicit Keeping(const Persisted& persisted = {}) : host{options(), persisted} { host.start(); }

  static NodeOptions options() {
    auto options = FakeHost::options_of(1);
    options.window = {.keep_ms = 1'200'000, .bytes_max = budget};
    return options;
  }
  void pass(core::Duration duration) {
    for (; duration > 0s; duration -= 1s) host.pass(1s);
  }
  void delete_keys(int count) {
    for (int i = 0; i < count; ++i) {
      const auto key = std::to_string(next_key++);
      host.set(key, "v");
      host.del(key);
    }
  }
  Status status() { return host.node.status(host.now); }

  FakeHost host;
  int next_key = 1000;
};

TEST_CASE_FIXTURE(Keeping,
                  "a delete is purged when it leaves the window, and costs no writes before") {
  delete_keys(1);
  pass(19min);
  CHECK_FALSE(host.store.meta.contains(ports::Meta::completeness));
  pass(1min);
  CHECK(status().tombstones == 1);
  pass(purge_time);
  CHECK(status().dead_bytes == 0);
  CHECK(status().tombstone_window == 20min);
}

TEST_CASE_FIXTURE(Keeping, "over budget, only the oldest deletes are purged") {
  for (; status().dead_bytes <= budget; pass(30s)) delete_keys(10);
  pass(purge_time);
  CHECK(status().dead_bytes <= budget * 3 / 4);
  CHECK(status().dead_bytes > budget * 2 / 3);
  CHECK(status().tombstone_window < 10min);
}

TEST_CASE_FIXTURE(Keeping, "an expired value counts against the budget until it is dropped") {
  const auto key = core::encode_key("session");
  const auto end_ms = status().hlc.ms() + 200'000;
  host.call({key}, true, [&](RecordAccess& records) {
    records.put(key, core::Bytes(budget, 'v'), end_ms);
    return core::Bytes{};
  });
  pass(199s);
  CHECK(status().keys[0] == 1);
  CHECK(status().dead_bytes == 0);
  pass(2s);
  CHECK(status().keys[0] == 0);
  CHECK(status().expired_bytes > budget);
  pass(std::chrono::milliseconds{replica::limits::stub_delay_ms} + purge_time);
  // Its head fits the budget, so it stays for the whole window.
  CHECK(host.store.records.size() == 1);
  CHECK(status().expired_bytes < 100);
}

TEST_CASE_FIXTURE(Keeping, "a tight disk has no window") {
  delete_keys(1);
  host.deliver(DiskMeasured{.free_bytes = 10 << 20, .total_bytes = 1000 << 20});
  REQUIRE(status().is_disk_low);
  pass(purge_time);
  CHECK(status().tombstones == 0);
}

TEST_CASE("a full disk gets its stubs in batches that fit, however long the keys are") {
  Persisted persisted;
  persisted.roster =
      testing::make_roster({{{1}, "n1", "host-1:1"}, {{2}, "n2", "host-2:1"}}).encode();
  Keeping node{persisted};
  auto& host = node.host;
  for (int i = 0; i < 200; ++i) {
    const auto key = core::encode_key(std::to_string(i) + std::string(4000, 'k'));
    host.call({key}, true, [&](RecordAccess& records) {
      records.put(key, core::Bytes(100, 'v'), records.now_ms() + 1000);
      return core::Bytes{};
    });
  }
  host.pass(25h);  // No member has confirmed its date, which may be a day ahead.
  node.pass(5s);
  const auto dead_bytes = node.status().dead_bytes;

  constexpr std::uint64_t free_bytes = 400'000;
  host.accepts_batches = false;
  host.deliver(DiskMeasured{.free_bytes = free_bytes, .total_bytes = 100'000'000});
  node.pass(1s);
  REQUIRE(node.status().dead_bytes < dead_bytes);
  REQUIRE(host.stalled.size() == 1);
  CHECK(host.stalled.front().changes.bytes < free_bytes / 4);
}

TEST_CASE("an absent member is blamed only for what the window does not explain") {
  Persisted persisted;
  persisted.roster =
      testing::make_roster({{{1}, "n1", "host-1:1"}, {{2}, "n2", "host-2:1"}}).encode();
  Keeping node{persisted};
  node.delete_keys(1);
  node.pass(25min);
  CHECK_FALSE(node.status().held_by);
  SUBCASE("by age") { node.pass(15min); }
  SUBCASE("by size") { node.delete_keys(200); }
  node.pass(purge_time);
  REQUIRE(node.status().held_by);
  CHECK(node.status().held_by->name == "n2");
  CHECK(node.status().horizon == core::Hlc{});
}

}
}
