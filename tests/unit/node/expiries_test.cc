// The ends of keys, as applications hear of them.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

#include "core/key.h"
#include "replica/limits.h"
#include "unit/node/fake_pair.h"

namespace starling::node::expiries_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;
using testing::FakePair;
using How = KeysChanged::How;

struct Host : FakeHost {
  Host() : FakeHost{1} {
    start();
    pass(5s);
  }
};

void set_for(FakeHost& host, const std::string& name, std::uint64_t ms) {
  const auto key = core::encode_key(name);
  host.call({key}, true, [&](RecordAccess& records) {
    records.put(key, "value", records.now_ms() + ms);
    return core::Bytes{};
  });
}

void end_at(FakeHost& host, const std::string& name, std::uint64_t expiry_ms) {
  const auto key = core::encode_key(name);
  host.call({key}, true, [&](RecordAccess& records) {
    CHECK(records.amend(key, expiry_ms));
    return core::Bytes{};
  });
}

void listen(FakeHost& host, bool to_changes = true) {
  host.deliver(Listen{.to_changes = to_changes});
}

void write_stalled(FakeHost& host) {
  host.accepts_batches = true;
  while (!host.stalled.empty()) {
    const auto batch = std::move(host.stalled.front());
    host.stalled.pop_front();
    host.write_now(batch);
    host.settle();
  }
}

std::vector<How> events_of(const FakeHost& host, const std::string& name) {
  std::vector<How> events;
  for (const auto& changed : host.changed) {
    for (const auto& change : changed.changes) {
      if (change.key == core::encode_key(name)) events.push_back(change.how);
    }
  }
  return events;
}

std::size_t count_expired(const FakeHost& host) {
  std::size_t count = 0;
  for (const auto& changed : host.changed) {
    count += static_cast<std::size_t>(
        std::ranges::count(changed.changes, How::expired, &KeysChanged::Change::how));
  }
  return count;
}

const std::vector<How> only_expired{How::expired};

}

TEST_CASE("the end of a key is told once, also if it was written before somebody listened") {
  Host host;
  set_for(host, "old", 20'000);
  set_for(host, "over", 1'000);
  host.set("lasting", "value");
  host.pass(5s);
  listen(host);
  host.pass(14s);
  CHECK(host.changed.empty());
  host.pass(2s);
  CHECK(events_of(host, "old") == only_expired);
  host.pass(1min);
  CHECK(count_expired(host) == 1);

  // What ends while nobody listens is never told.
  set_for(host, "unheard", 5'000);
  listen(host, false);
  host.pass(10s);
  listen(host);
  host.pass(1min);
  CHECK(count_expired(host) == 1);
}

TEST_CASE("caches are dropped if expiries are reported more than a second late") {
  Host host;
  for (std::size_t i = 0; i <= 2 * replica::limits::horizon_part_entries; ++i)
    set_for(host, std::to_string(i), 5'000);
  host.deliver(Listen{.to_touched = true});
  host.pass(4s);
  CHECK(host.changed.empty());
  // A slow host: each turn has one listing.
  for (int turn = 0; turn < 4; ++turn) host.pass(2s);
  CHECK(std::ranges::any_of(host.changed, &KeysChanged::has_late_expiries));
  host.changed.clear();
  host.pass(10s);
  CHECK(host.changed.empty());
}

TEST_CASE("caches are dropped if a record becomes unreadable") {
  Host host;
  host.set("k", "v");
  host.deliver(Listen{.to_touched = true});
  host.store.corrupt.insert(core::encode_key("k"));
  host.get("k");
  CHECK(std::ranges::any_of(host.changed, &KeysChanged::has_more));
}

TEST_CASE("a key that is renewed in time does not end, and one written again ends first") {
  Host host;
  listen(host);
  set_for(host, "key", 1'000);
  host.pass(900ms);
  set_for(host, "key", 1'000);
  host.pass(900ms);
  CHECK(events_of(host, "key") == std::vector{How::created, How::written});
  // Written at the moment of its end, before a listing could tell.
  host.now = testing::after(host.now, 200ms);
  host.set("key", "new");
  host.pass(10s);
  CHECK(events_of(host, "key") ==
        std::vector{How::created, How::written, How::expired, How::created});
}

TEST_CASE("a key that is renewed in time does not end, even if the store takes that later") {
  Host host;
  listen(host);
  set_for(host, "key", 1'000);
  host.pass(995ms);
  host.accepts_batches = false;
  set_for(host, "other", 60'000);
  set_for(host, "key", 1'000);
  host.pass(10ms);
  write_stalled(host);
  host.pass(100ms);
  CHECK(events_of(host, "key") == std::vector{How::created, How::written});
}

TEST_CASE("a key that ends before the store has it is told of all the same") {
  Host host;
  listen(host);
  host.accepts_batches = false;
  set_for(host, "other", 60'000);
  set_for(host, "key", 5);
  host.pass(10ms);
  write_stalled(host);
  host.pass(100ms);
  CHECK(events_of(host, "key") == std::vector{How::created, How::expired});
}

TEST_CASE("a hash that expires while a peer's field is being stored is not reported as deleted") {
  FakePair pair;
  pair.start();
  pair.pass(5s);
  const auto write_field = [&](const std::string& name) {
    const auto key = core::encode_key("key");
    pair.a.call({key}, true, [&](RecordAccess& records) {
      records.collection(key).put(crdt::Type::hash, {name, "value"});
      return core::Bytes{};
    });
    pair.pass(100ms, 10ms);
  };
  write_field("first");
  end_at(pair.a, "key", static_cast<std::uint64_t>(pair.a.now.wall.ms) + 1'000);
  pair.pass(500ms);
  listen(pair.b);
  pair.b.accepts_batches = false;
  write_field("second");
  pair.b.now = testing::after(pair.b.now, 500ms);
  write_stalled(pair.b);
  pair.b.pass(1s);
  CHECK(events_of(pair.b, "key") == std::vector{How::element_written, How::expired});
}

TEST_CASE("an expiry is reported on time after the wall clock was set back") {
  Host host;
  listen(host);
  host.now.wall.ms += 100'000;
  host.set("ahead", "value");
  host.now.wall.ms -= 100'000;
  host.pass(1s);
  set_for(host, "key", 5'000);
  host.pass(4s);
  CHECK(events_of(host, "key") == std::vector{How::created});
  host.pass(2s);
  CHECK(events_of(host, "key") == std::vector{How::created, How::expired});
  host.pass(200s);
  CHECK(events_of(host, "key").size() == 2);
}

TEST_CASE("listeners hear of each of many keys that end before their stamps") {
  Host host;
  listen(host);
  std::vector<core::Bytes> keys;
  for (int i = 0; i < 5'000; ++i) keys.push_back(core::encode_key(std::to_string(i)));
  host.call(keys, true, [&](RecordAccess& records) {
    for (const auto& key : keys) records.put(key, "v", 0);
    return core::Bytes{};
  });
  for (int turn = 0; turn < 20; ++turn) host.pass(1ms);
  // The keys end after their batch was opened, but before they are written.
  host.accepts_batches = false;
  set_for(host, "in flight", 60'000);
  set_for(host, "opens the batch", 60'000);
  host.pass(10ms);
  host.call(keys, true, [&](RecordAccess& records) {
    for (const auto& key : keys) records.put(key, "v", records.now_ms() - 5);
    return core::Bytes{};
  });
  write_stalled(host);
  for (int turn = 0; turn < 20; ++turn) host.pass(1s);
  CHECK(count_expired(host) == 5'000);
  CHECK(std::ranges::none_of(host.changed, &KeysChanged::has_more));
}

TEST_CASE("a key that ends before its stamp, but after its batch began, is written and then ends") {
  Host host;
  listen(host);
  host.accepts_batches = false;
  set_for(host, "in flight", 60'000);
  set_for(host, "opens the batch", 60'000);
  host.pass(10ms);
  const auto key = core::encode_key("key");
  host.call({key}, true, [&](RecordAccess& records) {
    records.put(key, "v", records.now_ms() - 5);
    return core::Bytes{};
  });
  write_stalled(host);
  host.pass(5s);
  CHECK(events_of(host, "key") == std::vector{How::created, How::expired});
}

TEST_CASE("a key whose end is set in the past only ends") {
  Host host;
  host.set("key", "value");
  host.pass(1s);
  listen(host);
  host.pass(1s);
  end_at(host, "key", 1);
  host.pass(1s);
  CHECK(events_of(host, "key") == only_expired);
}

TEST_CASE("an end that a peer tells of too late is told when it comes") {
  FakePair pair;
  pair.start();
  pair.a.set("key", "value");
  pair.pass(5s);
  listen(pair.b);
  pair.partition();
  end_at(pair.a, "key", static_cast<std::uint64_t>(pair.a.now.wall.ms) + 1'000);
  pair.pass(30s);
  CHECK(pair.b.changed.empty());
  pair.link();
  pair.pass(30s);
  CHECK(events_of(pair.b, "key") == only_expired);
}

TEST_CASE("many keys that end together are all told, before they are purged" *
          doctest::test_suite("large")) {
  Host host;
  constexpr std::size_t keys = 20'000;
  for (std::size_t i = 0; i < keys; ++i) set_for(host, "key " + std::to_string(i), 60'000);
  host.pass(30s);
  listen(host);
  for (int i = 0; i < 60 * 50; ++i) host.pass(20ms);
  CHECK(count_expired(host) == keys);
}

}
