#include <doctest/doctest.h>

#include "fake_pair.h"
#include "fake_trio.h"
#include "node/sync_replication/coherence.h"

namespace starling::node::sync_replication_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;

std::optional<LocalReply> last_reply(FakeHost& host) { return host.reply_to(host.tickets); }
PairStatus pairs_of(FakeHost& host) { return host.node.status(host.now).pairs; }
bool is_refused(const std::optional<LocalReply>& reply, Refusal why) {
  return reply && std::holds_alternative<Refused>(*reply) && std::get<Refused>(*reply).why == why;
}

TEST_CASE("a write that the second host does not sync stays, and later ones are refused") {
  testing::FakePair pair;
  pair.start();
  pair.pass(2s);
  pair.b.answers_syncs = false;
  CHECK_FALSE(pair.a.set("k", "v", Ack::two_hosts));
  pair.carry();
  pair.a.pass(999ms);
  CHECK_FALSE(last_reply(pair.a));
  pair.a.pass(1ms);
  CHECK(is_refused(last_reply(pair.a), Refusal::unconfirmed));
  CHECK(is_refused(pair.a.set("k", "w", Ack::two_hosts), Refusal::alone));
  CHECK(answer(pair.a.get("k")) == "v");

  pair.b.pass(1s);
  pair.b.answers_syncs = true;
  pair.b.deliver(Synced{pair.b.unsynced.front().sync});
  pair.pass(1s);
  pair.a.set("k", "x", Ack::two_hosts);
  pair.carry();
  CHECK(answer(last_reply(pair.a)) == "OK");
  CHECK(pairs_of(pair.a).day.per_million() == 500'000);
  CHECK(pairs_of(pair.a).day.times_alone == 1);
}

TEST_CASE("a write waits behind unconfirmed writes no longer than the timeout") {
  testing::FakePair pair;
  pair.start();
  pair.pass(2s);
  auto& host = pair.a;
  const std::string large(1100 * 1024, 'v');
  host.set("first", large, Ack::two_hosts);
  host.set("second", large, Ack::two_hosts);
  host.set("third", "v", Ack::two_hosts);
  const auto third = host.tickets;
  LocalCall script{{.is_write = true, .asks_first = true, .ack = Ack::two_hosts},
                   host.make_reply_to(++host.tickets)};
  script.body = [](RecordAccess& records) { return records.refusal(true) ? "reads" : "writes"; };
  host.deliver(std::move(script));

  // Each write is confirmed within its own timeout, so the node is never alone.
  pair.b.answers_syncs = false;
  pair.pass(600ms, 100ms);
  pair.b.deliver(Synced{pair.b.unsynced.at(0).sync});
  pair.pass(300ms, 100ms);
  CHECK(answer(host.reply_to(third - 2)) == "OK");
  CHECK_FALSE(host.reply_to(third));
  host.pass(100ms);
  CHECK(is_refused(host.reply_to(third), Refusal::alone));
  CHECK(answer(last_reply(host)) == "reads");
  CHECK_FALSE(host.reply_to(third - 1));
  CHECK(answer(host.get("third")) != "v");
}

TEST_CASE("a write that changes nothing waits for the writes before it") {
  testing::FakePair pair;
  pair.start();
  pair.pass(2s);
  pair.a.set("k", "v");
  CHECK_FALSE(pair.a.call({}, true, [](RecordAccess&) { return "0"; }, Ack::two_hosts));
  pair.carry();
  CHECK(answer(last_reply(pair.a)) == "0");
}

TEST_CASE("a member that has refused a write is asked for its root over the link") {
  testing::FakePair pair;
  pair.start();
  pair.pass(2s);
  pair.a.now.wall.ms += 3'600'000;  // The other host declines what is stamped so far ahead.
  pair.a.set("k", "v", Ack::two_hosts);
  pair.carry();
  pair.a.pass(1s);
  pair.a.pass(1s);
  CHECK(std::ranges::any_of(pair.a.frames, [](const auto& one) {
    return std::holds_alternative<gossip::HeartbeatRequest>(one.frame.body);
  }));
  CHECK(pairs_of(pair.a).pairing == Pairing::none);
}

TEST_CASE("a member without a site is no second site") {
  testing::FakePair pair;
  pair.start();
  CHECK(is_refused(pair.a.set("k", "v", Ack::two_sites), Refusal::alone));
}

TEST_CASE("only the partner is asked to sync at once, until it is late") {
  testing::FakeTrio trio;
  trio.start();
  trio.pass(5s);
  trio.deaf = {pairs_of(trio.a).partner == core::NodeId{2} ? &trio.b : &trio.c};
  trio.a.set("k", "v", Ack::two_hosts);
  trio.a.pass(49ms);  // The clocks of the others stand still, so they sync only on request.
  trio.carry();
  CHECK_FALSE(last_reply(trio.a));
  trio.a.pass(1ms);
  trio.carry();
  CHECK(answer(last_reply(trio.a)) == "OK");
}

TEST_CASE("coherence covers a day, also across a restart") {
  const auto at = [](core::Duration time) { return testing::after(testing::noon, time); };
  CoherenceMeter meter{CoherenceHours{}};
  CHECK_FALSE(meter.day(at(0s).wall).per_million());
  meter.on_written(3, {1}, at(1s).instant);
  meter.on_written(1, {2}, at(2s).instant);
  meter.review({1}, false, at(1s));
  meter.review({1}, false, at(3s));
  meter.review({2}, false, at(10s));
  meter.review({2}, false, at(20s));
  const CoherenceMeter restarted{meter.hours()};
  CHECK(restarted.day(at(24h).wall) == CoherenceTally{4, 1, 1, 7'000, 0});
  CHECK(restarted.day(at(26h).wall) == CoherenceTally{});
}

}
}
