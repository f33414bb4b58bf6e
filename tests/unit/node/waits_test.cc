#include "node/replication/waits.h"

#include <doctest/doctest.h>

#include "fake_pair.h"

namespace starling::node::waits_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;
using testing::FakePair;

constexpr std::uint64_t ticket = 5000;

core::Hlc written(const std::optional<LocalReply>& reply) {
  return std::get<Answer>(*reply).written;
}

// The number in the answer, or -1 if there is no answer yet.
int holders(FakeHost& host, std::uint64_t asked = ticket) {
  const auto reply = host.reply_to(asked);
  return reply ? static_cast<int>(std::get<Holders>(*reply).peers) : -1;
}

TEST_CASE("the answer to a write has its stamp, the answer to a read has none") {
  FakeHost host{1};
  host.start();
  const auto first = written(host.set("k", "v"));
  CHECK(first > core::Hlc{});
  CHECK(written(host.set("k", "w")) > first);
  CHECK(written(host.get("k")) == core::Hlc{});
  CHECK(written(host.del("none")) == core::Hlc{});
}

TEST_CASE("a wait ends when the peer has acknowledged") {
  FakePair pair;
  pair.start();
  const auto stamp = written(pair.a.set("k", "v"));
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket), stamp, 1});
  CHECK(holders(pair.a) == -1);
  CHECK(pair.a.node.status(pair.a.now).waits == 1);
  pair.carry();
  CHECK(holders(pair.a) == 1);
  CHECK(pair.a.node.status(pair.a.now).waits == 0);
}

TEST_CASE("a peer syncs at once what a client waits for, whenever the wait begins") {
  FakePair pair;
  pair.start();
  const auto first = written(pair.a.set("k", "v"));
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket), first, 1});
  pair.carry();
  CHECK(holders(pair.a) == 1);

  const auto second = written(pair.a.set("k", "w"));
  pair.a.pass(10ms);  // Until its own sync.
  pair.carry();
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket + 1), second, 1});
  CHECK(holders(pair.a, ticket + 1) == -1);
  pair.carry();
  CHECK(holders(pair.a, ticket + 1) == 1);
}

TEST_CASE("a wait that is not fulfilled ends at its deadline with the present number of peers") {
  FakePair pair;
  pair.start();
  const auto stamp = written(pair.a.set("k", "v"));
  pair.pass(1s);
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket), stamp, 2, pair.a.now.instant + 100ms});
  CHECK(pair.a.node.next_deadline() <= pair.a.now.instant + 100ms);
  pair.a.pass(99ms);
  CHECK(holders(pair.a) == -1);
  pair.a.pass(1ms);
  CHECK(holders(pair.a) == 1);
}

TEST_CASE("a client that wrote nothing is answered at once with the number of peers") {
  FakePair pair;
  pair.start();
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket), {}, 7});
  CHECK(holders(pair.a) == 1);
}

TEST_CASE("an equal root shows that a peer holds a write, even without its acknowledgement") {
  FakePair pair;
  pair.start();
  pair.partition();
  const auto stamp = written(pair.a.set("first", "v"));
  for (int i = 0; i < 100; ++i) pair.a.set("k" + std::to_string(i), std::string(60'000, 'v'));
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket), stamp, 1});
  pair.link();  // The log has dropped the first write.
  pair.carry();
  CHECK(holders(pair.a) == -1);
  pair.pass(20s);
  CHECK(holders(pair.a) == 1);
}

TEST_CASE("the wait of a client that has gone is dropped") {
  FakePair pair;
  pair.start();
  const auto stamp = written(pair.a.set("k", "v"));
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket), stamp, 1});
  pair.a.deliver(LocalCancel{{1}});
  pair.pass(1s);
  CHECK(holders(pair.a) == -1);
}

}
}
