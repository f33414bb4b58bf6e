// Records of peers and own writes, as a whole node handles them.

#include <doctest/doctest.h>

#include <variant>

#include "fake_pair.h"
#include "node/limits.h"

namespace starling::node::merging_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;

ports::KeyedRecord from_peer(std::int64_t ms, core::Bytes value) {
  core::Record record{{}, std::move(value)};
  record.head.stamp = {core::Hlc::from_ms(static_cast<std::uint64_t>(ms)), {2}};
  record.head.value_hash = merkle::value_hash(record.value);
  return {core::encode_key("k"), std::move(record)};
}

// A host in one roster with node 2, and linked to it.
struct Member : FakeHost {
  Member() : FakeHost{1, {}, in_roster()} {
    start();
    deliver(LinkUp{{2}, "host-2:1", "n2"});
    pass(2s);
  }
  static Persisted in_roster() {
    Persisted persisted;
    persisted.roster =
        testing::make_roster({{{1}, "n1", "host-1:1"}, {{2}, "n2", "host-2:1"}}).encode();
    return persisted;
  }
};

void hear(FakeHost& host, ports::KeyedRecord record) {
  const auto timestamp = std::max(core::hlc_of(host.now.wall), record.record.head.made().hlc);
  host.deliver(FrameReceived{{2}, {timestamp, gossip::Rumours{1, {std::move(record)}}}});
}

TEST_CASE("a record from a peer is merged, and a local write is stamped above it") {
  Member host;
  hear(host, from_peer(host.now.wall.ms + 400, "theirs"));
  CHECK(answer(host.get("k")) == "theirs");
  CHECK(answer(host.set("k", "ours")) == "OK");
  CHECK(answer(host.get("k")) == "ours");
  CHECK(host.store.records.at(core::encode_key("k")).head.stamp.hlc.ms() >=
        static_cast<std::uint64_t>(host.now.wall.ms + 400));
}

TEST_CASE("a record that is ahead of its sender's reading is declined, and moves no clock") {
  Member host;
  const auto now = core::hlc_of(host.now.wall);
  host.deliver(
      FrameReceived{{2}, {now, gossip::Rumours{1, {from_peer(host.now.wall.ms + 1, "future")}}}});
  const auto status = host.node.status(host.now);
  CHECK(status.hlc == now);
  CHECK(status.counters.future_records == 1);
  host.pass(1s);
  CHECK(answer(host.get("k")) == "(none)");
}

TEST_CASE("a record whose value does not match its hash is dropped and counted") {
  Member host;
  auto bent = from_peer(host.now.wall.ms, "value");
  bent.record.value = "valve";
  hear(host, bent);
  CHECK(answer(host.get("k")) == "(none)");
  CHECK(host.node.status(host.now).counters.corrupt_received == 1);
}

TEST_CASE("two different records under one stamp raise an alarm, and the larger stays") {
  Member host;
  hear(host, from_peer(host.now.wall.ms, "x"));
  hear(host, from_peer(host.now.wall.ms, "y"));
  CHECK(host.node.status(host.now).counters.same_stamp_conflicts == 1);
  CHECK(std::ranges::any_of(host.notices, [](const core::Notice& notice) {
    return notice.severity == core::Severity::alarm && notice.topic == "conflict";
  }));
}

TEST_CASE("a write is sent to peers only when its writer cannot lose it any more") {
  FakePair pair;
  pair.start();
  pair.a.answers_syncs = false;
  pair.a.set("k", "v");
  pair.a.pass(20ms);
  CHECK(pair.a.frames.empty());
  REQUIRE(pair.a.unsynced.size() == 1);
  pair.a.deliver(Synced{pair.a.unsynced[0].sync});
  REQUIRE(pair.a.frames.size() == 1);
  CHECK(std::holds_alternative<gossip::Rumours>(pair.a.frames[0].frame.body));
}

TEST_CASE("the clock lease is renewed when it has run out, not with every write") {
  FakeHost host{1};
  host.start();
  host.set("k", "1");
  const auto lease = host.store.meta.at(ports::Meta::clock_lease);
  host.pass(20ms);
  host.set("k", "2");
  CHECK(host.store.meta.at(ports::Meta::clock_lease) == lease);
  host.pass(100ms);
  host.set("k", "3");
  CHECK(host.store.meta.at(ports::Meta::clock_lease) != lease);
}

// ---- which records the horizon allows -----------------------------------------------------------

}
}
