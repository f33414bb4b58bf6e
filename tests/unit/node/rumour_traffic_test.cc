#include "node/replication/rumour_traffic.h"

#include <doctest/doctest.h>

#include "fake_pair.h"
#include "gossip/limits.h"
#include "node/limits.h"

namespace starling::node::rumour_traffic_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;

ports::KeyedRecord from(std::uint64_t origin, std::int64_t ms, const std::string& name = "k") {
  core::Record record{{}, "value"};
  record.head.stamp = {core::Hlc::from_ms(static_cast<std::uint64_t>(ms)), {origin}};
  record.head.value_hash = merkle::value_hash(record.value);
  return {core::encode_key(name), std::move(record)};
}

std::vector<gossip::RumourAck> acks(const FakeHost& host) {
  std::vector<gossip::RumourAck> found;
  for (const auto& frame : host.frames) {
    const auto* ack = std::get_if<gossip::RumourAck>(&frame.frame.body);
    if (ack != nullptr) found.push_back(*ack);
  }
  return found;
}

// Only the frames that peer 2 sends to `a` of a linked pair.
void hear(FakePair& pair, std::uint64_t first, ports::KeyedRecord record) {
  pair.a.deliver(FrameReceived{{2}, {{}, gossip::Rumours{first, {std::move(record)}}}});
}

Counters counters(FakeHost& host) { return host.node.status(host.now).counters; }

std::uint64_t sessions(FakeHost& host) {
  const auto counted = counters(host);
  return counted.sessions_equal + counted.sessions_repaired + counted.sessions_failed;
}

TEST_CASE("a rumour is acknowledged only when it survives power loss") {
  FakePair pair;
  pair.start();
  pair.a.answers_syncs = false;
  hear(pair, 1, from(2, pair.a.now.wall.ms));
  pair.a.pass(20ms);  // Until the sync is due.
  CHECK(answer(pair.a.get("k")) == "value");
  CHECK(acks(pair.a).empty());
  REQUIRE(pair.a.unsynced.size() == 1);
  pair.a.deliver(Synced{pair.a.unsynced[0].sync});
  CHECK(acks(pair.a) == std::vector{gossip::RumourAck{1, 0}});
}

TEST_CASE("a key that is written all the time is sent once for each sync") {
  FakePair pair;
  pair.start();
  pair.a.answers_syncs = false;
  const auto sent = [&] {
    std::vector<core::Bytes> values;
    for (const auto& frame : pair.a.frames) {
      const auto* rumours = std::get_if<gossip::Rumours>(&frame.frame.body);
      if (rumours == nullptr) continue;
      for (const auto& [key, record] : *rumours->records) values.push_back(record.value);
    }
    return values;
  };
  pair.a.set("hot", "1");
  pair.a.pass(20ms);  // The sync that is due for its age.
  pair.a.set("hot", "2");
  pair.a.set("hot", "3");
  REQUIRE(pair.a.unsynced.size() == 1);
  pair.a.deliver(Synced{pair.a.unsynced[0].sync});
  CHECK(sent() == std::vector<core::Bytes>{"1"});
  pair.a.pass(20ms);
  REQUIRE(pair.a.unsynced.size() == 2);
  pair.a.deliver(Synced{pair.a.unsynced[1].sync});
  CHECK(sent() == std::vector<core::Bytes>{"1", "3"});
}

TEST_CASE("a rumour is not refused while the store is busy, but waits") {
  FakePair pair;
  pair.start();
  pair.a.accepts_batches = false;
  pair.a.set("mine", "v");
  hear(pair, 1, from(2, pair.a.now.wall.ms));
  CHECK(acks(pair.a).empty());
  pair.a.accepts_batches = true;
  while (!pair.a.stalled.empty()) {
    pair.a.write_now(pair.a.stalled.front());
    pair.a.stalled.pop_front();
  }
  pair.a.settle();
  pair.a.pass(20ms);
  CHECK(answer(pair.a.get("k")) == "value");
  CHECK(acks(pair.a) == std::vector{gossip::RumourAck{1, 0}});
  CHECK(counters(pair.a).rumours_refused == 0);
}

TEST_CASE("a known or older rumour is acknowledged when the stored version is durable") {
  FakePair pair;
  pair.start();
  pair.a.answers_syncs = false;
  pair.a.set("k", "newer");
  hear(pair, 1, from(2, pair.a.now.wall.ms - 1000));
  CHECK(counters(pair.a).rumours_known == 1);
  CHECK(acks(pair.a).empty());
  pair.a.answers_syncs = true;
  for (const auto& sync : std::exchange(pair.a.unsynced, {})) pair.a.deliver(Synced{sync.sync});
  pair.a.pass(20ms);
  CHECK(acks(pair.a) == std::vector{gossip::RumourAck{1, 0}});
}

TEST_CASE("rumours are acknowledged in order, although one waits for the disk") {
  FakePair pair;
  pair.start();
  pair.a.set("cold", "v");
  pair.carry();
  pair.a.answers_fetches = false;
  pair.a.store.evicted.insert(core::encode_key("cold"));
  hear(pair, 1, from(2, pair.a.now.wall.ms, "cold"));
  hear(pair, 2, from(2, pair.a.now.wall.ms, "warm"));
  pair.a.pass(20ms);
  CHECK(answer(pair.a.get("warm")) == "value");
  CHECK(acks(pair.a).empty());
  REQUIRE(pair.a.unfetched.size() == 1);
  pair.a.fetch_now(pair.a.unfetched[0]);
  pair.a.settle();
  pair.a.pass(20ms);
  CHECK(acks(pair.a) == std::vector{gossip::RumourAck{2, 0}});
}

TEST_CASE("a rumour of a non-member or from below the horizon is refused when it is merged") {
  FakePair pair;
  pair.start();
  hear(pair, 1, from(77, pair.a.now.wall.ms));
  CHECK(answer(pair.a.get("k")) == "(none)");
  CHECK(counters(pair.a).rumours_refused == 1);
  CHECK(acks(pair.a) == std::vector{gossip::RumourAck{1, 1}});
}

TEST_CASE("a frozen node refuses rumours and keeps its own until it thaws") {
  FakePair pair;
  pair.start();
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(900), LocalAdmin::Act::freeze});
  pair.a.set("mine", "v");
  hear(pair, 1, from(2, pair.a.now.wall.ms));
  CHECK(acks(pair.a) == std::vector{gossip::RumourAck{1, 1}});
  pair.carry();
  CHECK(answer(pair.b.get("mine")) == "(none)");
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(901), LocalAdmin::Act::thaw});
  pair.carry();
  CHECK(answer(pair.b.get("mine")) == "v");
}

TEST_CASE("after a partition of fifteen seconds rumours alone bring both nodes together") {
  FakePair pair;
  pair.start();
  pair.pass(5s);
  pair.partition();
  const auto write = [&](int i) {
    pair.a.set("a" + std::to_string(i), std::string(100, 'v'));
    pair.b.set("b" + std::to_string(i), std::string(100, 'v'));
  };
  for (int i = 0; i < 600; ++i) {
    write(i);
    pair.pass(25ms, 25ms);
  }
  pair.link();
  for (int i = 600; i < 1000; ++i) {  // Both nodes continue to write.
    write(i);
    pair.pass(25ms, 25ms);
  }
  pair.pass(5s);
  const auto a = pair.a.node.status(pair.a.now);
  const auto b = pair.b.node.status(pair.b.now);
  CHECK(a.root.has_value());
  CHECK(a.root == b.root);
  CHECK(sessions(pair.a) + sessions(pair.b) == 0);
  CHECK(a.counters.exchanged_in + b.counters.exchanged_in == 0);
  CHECK(a.counters.rumours_applied == 1000);
  CHECK_FALSE(a.oldest_unacknowledged);
}

TEST_CASE("records that the log has dropped are repaired after the rumours, and those move once") {
  FakePair pair;
  pair.start();
  pair.partition();
  for (int i = 0; i < 100; ++i) pair.a.set("k" + std::to_string(i), std::string(60'000, 'v'));
  CHECK(counters(pair.a).rumours_dropped > 0);
  pair.link();
  pair.pass(gossip::limits::catch_up_quiet + 4s);  // The cut settles, and a session opens.
  CHECK(answer(pair.b.get("k0")) != "(none)");
  CHECK(counters(pair.a).sessions_repaired + counters(pair.b).sessions_repaired > 0);
  CHECK(counters(pair.b).exchanged_in == counters(pair.a).rumours_dropped);
}

TEST_CASE("two nodes that were never equal repair without waiting for rumours") {
  FakePair pair;
  // Written by an earlier process, whose log of rumours is gone.
  auto [key, record] = from(9, pair.a.now.wall.ms - 60'000, "old");
  pair.a.store.records.emplace(std::move(key), std::move(record));
  pair.start();
  pair.pass(2s);  // Meanwhile the new link would be a sign that rumours are catching up.
  CHECK(answer(pair.b.get("old")) == "value");
}

TEST_CASE("heartbeats say while a node is catching up with rumours") {
  FakePair pair;
  pair.start();
  const auto says = [&] {
    pair.a.datagrams.clear();
    while (true) {
      pair.a.pass(250ms);
      for (const auto& sent : pair.a.datagrams) {
        if (sent.datagram.heartbeat) return sent.datagram.heartbeat->catching_up;
      }
      pair.carry();
    }
  };
  pair.a.set("k", "v");
  CHECK(says());  // The link is new.
  pair.pass(3s);
  pair.a.set("k", "w");
  CHECK_FALSE(says());
}

TEST_CASE("the link to a peer that acknowledges nothing for long is dropped") {
  FakePair pair;
  pair.start();
  pair.a.set("k", "v");
  pair.a.pass(20ms);  // The write becomes durable and is sent.
  pair.a.frames.clear();
  pair.a.pass(node::limits::rumour_answer_timeout - 1s);
  CHECK(pair.a.dropped.empty());
  pair.a.pass(2s);
  REQUIRE(pair.a.dropped.size() == 1);
  CHECK(pair.a.dropped[0].peer == core::NodeId{2});
}

TEST_CASE("an acknowledgement of rumours that were never sent drops the link") {
  FakePair pair;
  pair.start();
  pair.a.deliver(FrameReceived{{2}, {{}, gossip::RumourAck{1000, 0}}});
  CHECK(pair.a.dropped.size() == 1);
}

TEST_CASE("a rumour that a full queue has dropped is repaired within seconds") {
  FakePair pair;
  pair.start();
  pair.pass(5s);
  pair.a.set("dropped", "v");
  pair.a.pass(20ms);
  pair.a.frames.clear();
  pair.a.deliver(LinkDrained{{2}});
  pair.pass(6s);
  CHECK(answer(pair.b.get("dropped")) == "v");
}

TEST_CASE("the first rumour of a link does not count as acknowledged if it was dropped") {
  FakePair pair;
  pair.start();
  pair.a.set("dropped", "v");
  pair.a.pass(20ms);
  pair.a.frames.clear();
  pair.a.set("sent", "v");
  pair.pass(750ms);
  CHECK(counters(pair.a).rumours_declined == 1);
}

}
}
