#include "node/node.h"

#include <doctest/doctest.h>

#include "fake_pair.h"

namespace starling::node::node_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;

std::uint64_t sessions(const FakeHost& host, Status status) {
  static_cast<void>(host);
  return status.counters.sessions_equal + status.counters.sessions_repaired +
         status.counters.sessions_failed;
}

TEST_CASE("a write reaches the peer as a rumour, and healthy nodes open no session") {
  FakePair pair;
  pair.start();
  for (int i = 0; i < 40; ++i) {
    pair.a.set("a" + std::to_string(i), "v");
    pair.b.set("b" + std::to_string(i), "v");
    pair.carry();
    pair.pass(250ms);
  }
  pair.pass(5s);
  CHECK(answer(pair.b.get("a39")) == "v");
  const auto a = pair.a.node.status(pair.a.now);
  const auto b = pair.b.node.status(pair.b.now);
  CHECK(a.root.has_value());
  CHECK(a.root == b.root);
  CHECK(sessions(pair.a, a) + sessions(pair.b, b) == 0);
  CHECK(a.counters.rumours_sent == 40);
  CHECK(b.counters.rumours_applied == 40);
}

TEST_CASE("an idle pair with equal data sends a heartbeat only at every eighth cut") {
  FakePair pair;
  pair.start();
  pair.a.set("k", "v");
  pair.pass(10s);
  const auto before = pair.a.node.status(pair.a.now).counters.heartbeats_sent;
  pair.pass(80s);
  const auto after = pair.a.node.status(pair.a.now).counters.heartbeats_sent;
  CHECK(after - before == 10);
}

TEST_CASE("a frozen node does not send its own writes until it thaws") {
  FakePair pair;
  pair.start();
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(900), LocalAdmin::Act::freeze});
  CHECK(pair.a.reply_to(900).has_value());
  CHECK(pair.a.store.meta.at(ports::Meta::frozen) == core::Bytes(1, '\1'));
  pair.a.set("mine", "v");
  pair.b.set("theirs", "v");
  pair.pass(10s);
  CHECK(answer(pair.a.get("mine")) == "v");
  CHECK(answer(pair.b.get("mine")) == "(none)");
  CHECK(answer(pair.a.get("theirs")) == "(none)");
  CHECK(pair.b.node.status(pair.b.now).members.at(1).is_frozen);
  CHECK(sessions(pair.a, pair.a.node.status(pair.a.now)) == 0);

  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(901), LocalAdmin::Act::thaw});
  pair.pass(15s);
  CHECK(answer(pair.b.get("mine")) == "v");
  CHECK(answer(pair.a.get("theirs")) == "v");
}

TEST_CASE(
    "a node with a full disk takes deletes from peers, and other records when there is space") {
  FakePair pair;
  pair.start();
  pair.b.set("old", "v");
  pair.pass(10s);
  REQUIRE(answer(pair.a.get("old")) == "v");
  pair.a.deliver(DiskMeasured{1'000'000, 100'000'000, false});
  pair.b.set("theirs", "v");
  pair.b.del("old");
  pair.pass(10s);
  CHECK(answer(pair.a.get("theirs")) == "(none)");
  CHECK(answer(pair.a.get("old")) == "(none)");
  CHECK(pair.a.node.status(pair.a.now).counters.rumours_refused > 0);

  pair.a.deliver(DiskMeasured{50'000'000, 100'000'000, false});
  pair.pass(30s);
  CHECK(answer(pair.a.get("theirs")) == "v");
}

TEST_CASE("a repair brings a node without space only the deletes of its keys") {
  FakePair pair;
  pair.start();
  constexpr int many = 400;
  for (int i = 0; i < many; ++i) pair.b.set("old" + std::to_string(i), "v");
  pair.pass(10s);
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(900), LocalAdmin::Act::freeze});
  for (int i = 0; i < many; ++i) pair.b.set("new" + std::to_string(i), "v");
  for (int i = 0; i < many; ++i) pair.b.del("old" + std::to_string(i));
  pair.pass(10s);
  REQUIRE(answer(pair.a.get("old7")) == "v");

  pair.a.deliver(DiskMeasured{3'000'000, 100'000'000, false});
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(901), LocalAdmin::Act::thaw});
  pair.pass(30s);
  CHECK(answer(pair.a.get("old7")) == "(none)");
  CHECK(answer(pair.a.get("new7")) == "(none)");

  pair.a.deliver(DiskMeasured{50'000'000, 100'000'000, false});
  pair.pass(30s);
  CHECK(answer(pair.a.get("new7")) == "v");
}

TEST_CASE("the next deadline is never further than the next cut") {
  FakeHost host{1};
  host.start();
  const auto deadline = host.node.next_deadline();
  REQUIRE(deadline);
  CHECK(*deadline <= host.now.instant + 1s);
}

}
}
