#include "node/replication/sessions.h"

#include <doctest/doctest.h>

#include "fake_pair.h"
#include "reconcile/common/size.h"

namespace starling::node::sessions_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakePair;

// Both nodes write while the network between them is cut.
void drift_apart(FakePair& pair) {
  for (int i = 0; i < 300; ++i) pair.a.set("both" + std::to_string(i), "same");
  pair.carry();
  pair.pass(3s);
  pair.partition();
  pair.a.set("only-a", "a");
  pair.b.set("only-b", "b");
  pair.a.set("both1", "from a");
  pair.b.pass(10ms);
  pair.b.set("both1", "from b");
  pair.b.del("both2");
  pair.pass(3s);
}

TEST_CASE("differences after a partition are found and repaired in both directions") {
  FakePair pair;
  pair.start();
  drift_apart(pair);
  CHECK(answer(pair.a.get("only-b")) == "(none)");
  // Otherwise rumours alone would repair the difference.
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(900), LocalAdmin::Act::freeze});
  pair.link();
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(901), LocalAdmin::Act::thaw});
  pair.pass(20s);
  CHECK(pair.a.store.records == pair.b.store.records);
  CHECK(answer(pair.a.get("only-b")) == "b");
  CHECK(answer(pair.b.get("only-a")) == "a");
  CHECK(answer(pair.a.get("both1")) == "from b");
  CHECK(answer(pair.a.get("both2")) == "(none)");
  const auto a = pair.a.node.status(pair.a.now);
  const auto b = pair.b.node.status(pair.b.now);
  CHECK(a.root == b.root);
  CHECK(a.counters.sessions_repaired + b.counters.sessions_repaired >= 1);
  CHECK(a.members.at(1).equal_at.has_value());
  CHECK_FALSE(a.members.at(1).differs);
}

TEST_CASE("a repair waits for a link that is away for a minute, and goes on where it was") {
  FakePair pair;
  pair.start();
  drift_apart(pair);
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(900), LocalAdmin::Act::freeze});
  pair.link();
  pair.a.deliver(LocalAdmin{pair.a.make_reply_to(901), LocalAdmin::Act::thaw});
  pair.carry();
  pair.pass(2s);
  pair.hold();
  pair.a.deliver(RepairNow{{2}});
  CHECK(pair.a.node.status(pair.a.now).sessions_open == 1);
  pair.pause();
  pair.pass(60s);
  CHECK(pair.a.node.status(pair.a.now).sessions_open == 1);
  pair.resume();
  pair.pass(5s);
  CHECK(pair.a.node.status(pair.a.now).counters.sessions_failed == 0);
  CHECK(pair.a.store.records == pair.b.store.records);
}

TEST_CASE("a repair whose probe was lost does not keep the next one from beginning") {
  FakePair pair;
  pair.start();
  pair.pass(5s);
  pair.a.deliver(RepairNow{{2}});
  pair.a.frames.clear();
  CHECK(pair.a.node.status(pair.a.now).sessions_open == 1);
  SUBCASE("before a new link") { pair.link(); }
  SUBCASE("in a full queue") { pair.a.deliver(LinkDrained{{2}}); }
  CHECK(pair.a.node.status(pair.a.now).sessions_open == 0);
}

TEST_CASE("a comparison names exactly the differing keys and changes nothing, frozen or not") {
  FakePair pair;
  pair.start();
  for (auto* host : {&pair.a, &pair.b})
    host->deliver(LocalAdmin{host->make_reply_to(900), LocalAdmin::Act::freeze});
  pair.carry();
  drift_apart(pair);
  pair.link();
  const auto before = pair.a.store.records;
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(901), "n2"});
  pair.pass(5s);
  const auto page = std::get<diff::Page>(*pair.a.reply_to(901));
  CHECK(page.summary->failure.empty());
  CHECK(page.entries.size() == 302);  // Frozen from the start, so b has no record of a.
  CHECK(pair.a.store.records == before);
}

TEST_CASE("only members repair each other") {
  testing::FakeHost host{1};
  host.start();
  const auto status = host.node.status(host.now);
  reconcile::Probe probe;
  probe.session = {1};
  probe.basis.cut = status.cut;
  probe.roster_hash = status.roster_hash;
  probe.horizon = status.horizon;
  probe.digest_version = merkle::digest_version;
  host.frames.clear();
  host.deliver(FrameReceived{{5}, {{}, reconcile::Message{probe}}});
  REQUIRE(host.frames.size() == 1);
  const auto& message = std::get<reconcile::Message>(host.frames[0].frame.body);
  CHECK(std::get<reconcile::ProbeReply>(message).verdict == reconcile::Verdict::foreign);
}

TEST_CASE("a repair brings a nearly full disk no more than it has room for") {
  FakePair pair;
  pair.start();
  pair.partition();
  for (int i = 0; i < 20; ++i) pair.a.set("large" + std::to_string(i), std::string(30'000, 'v'));
  const auto stored = [&] { return pair.b.node.status(pair.b.now).live_records[0]; };
  for (int second = 0; second < 30; ++second) {
    pair.b.deliver(DiskMeasured{.free_bytes = 195'000 - stored() * 30'100,
                                .total_bytes = 100'000'000,
                                .needed_bytes = 100'000});
    if (second == 0) pair.link();
    pair.pass(1s);
  }
  CHECK(stored() == 2);  // A third value would take the margin, which ends at 125,000.
  pair.b.deliver(DiskMeasured{.free_bytes = 50'000'000, .total_bytes = 100'000'000});
  pair.pass(30s);
  CHECK(pair.b.node.status(pair.b.now).live_records[0] == 20);
}

// Passes the time, and returns the most large values that `a` has had in flight.
std::ptrdiff_t most_large_in_flight(FakePair& pair, core::Duration time) {
  std::ptrdiff_t most = 0;
  for (; time > 0s; time -= 100ms) {
    pair.hold();
    pair.pass(100ms, 100ms);
    most = std::max(most, std::ranges::count_if(pair.a.frames, [](const SendFrame& one) {
                      const auto* const message = std::get_if<reconcile::Message>(&one.frame.body);
                      return message != nullptr &&
                             reconcile::size_of(*message) > core::limits::large_message_bytes;
                    }));
    for (auto& one : std::exchange(pair.a.frames, {}))
      pair.b.deliver(FrameReceived{{1}, std::move(one.frame)});
    for (auto& one : std::exchange(pair.b.frames, {}))
      pair.a.deliver(FrameReceived{{2}, std::move(one.frame)});
  }
  return most;
}

TEST_CASE("a repair has one large value in flight") {
  FakePair pair;
  pair.start();
  bool is_pushed = false;
  int shared = 0;
  int missed = 2000;
  SUBCASE("streamed") {}
  SUBCASE("listed") { shared = 500; }
  SUBCASE("sought") { std::tie(shared, missed) = std::pair{3000, 60}; }
  SUBCASE("pushed") { is_pushed = true; }
  for (int i = 0; i < shared; ++i) pair.a.set(std::to_string(i * 4) + " shared", "v");
  pair.pass(3s);
  pair.b.deliver(LocalAdmin{pair.b.make_reply_to(900), LocalAdmin::Act::freeze});
  for (int i = 0; i < missed; ++i)
    pair.a.set(std::to_string(i), std::string(i % (missed / 10) == 0 ? 1'400'000 : 1, 'v'));
  pair.pass(5s);
  pair.b.deliver(LocalAdmin{pair.b.make_reply_to(901), LocalAdmin::Act::thaw});
  (is_pushed ? pair.a : pair.b).deliver(RepairNow{{is_pushed ? 2U : 1U}});
  CHECK(most_large_in_flight(pair, 15s) == 1);
  CHECK(pair.a.store.records.size() == pair.b.store.records.size());
}

TEST_CASE("a full disk takes the backlog that keeps it from purging expired values") {
  FakePair pair;
  pair.start();
  const auto key = core::encode_key("cached");
  pair.a.call({key}, true, [&](RecordAccess& records) {
    records.put(key, core::Bytes(200'000, 'v'), records.now_ms() + 5'000);
    return core::Bytes{};
  });
  pair.pass(3s);
  pair.b.deliver(LocalAdmin{pair.b.make_reply_to(900), LocalAdmin::Act::freeze});
  for (int i = 0; i < 600; ++i) pair.a.set(std::to_string(i), "v");
  pair.b.deliver(DiskMeasured{
      .free_bytes = 9'000'000, .total_bytes = 1'000'000'000, .needed_bytes = 10'000'000});
  pair.pass(10s);
  pair.b.deliver(LocalAdmin{pair.b.make_reply_to(901), LocalAdmin::Act::thaw});
  pair.pass(60s);
  CHECK(pair.b.node.status(pair.b.now).live_records[0] == 600);
  CHECK_FALSE(pair.b.store.records.contains(key));
}

TEST_CASE("after a long backoff, a repair starts as soon as the refused records fit") {
  FakePair pair;
  pair.start();
  const auto measure = [&](std::uint64_t free_bytes) {
    pair.b.deliver(DiskMeasured{
        .free_bytes = free_bytes, .total_bytes = 1'000'000'000, .needed_bytes = 10'000'000});
  };
  measure(4'000'000);
  for (int i = 0; i < 100; ++i) pair.a.set(std::to_string(i), std::string(4'000, 'v'));
  pair.pass(5min);
  REQUIRE(pair.b.node.status(pair.b.now).live_records[0] == 0);
  measure(15'000'000);  // Still low on space.
  pair.pass(30s);
  CHECK(pair.b.node.status(pair.b.now).live_records[0] == 100);
}

TEST_CASE("a node catches up within seconds when its disk has room again") {
  std::size_t value_bytes = 4'000;
  SUBCASE("repairs have paused, because they wasted much") {}
  SUBCASE("repairs have failed again and again") { value_bytes = 1; }
  for (const auto full_for : {15s, 20s, 25s, 30s, 60s}) {
    FakePair pair;
    pair.start();
    const auto measure = [&](std::uint64_t free_bytes) {
      pair.b.deliver(DiskMeasured{
          .free_bytes = free_bytes, .total_bytes = 1'000'000'000, .needed_bytes = 10'000'000});
    };
    measure(4'000'000);
    for (int i = 0; i < 100; ++i) pair.a.set(std::to_string(i), std::string(value_bytes, 'v'));
    const auto write_for = [&](core::Duration time) {
      for (; time > 0s; time -= 1s) {
        pair.a.set("hot", "v");
        pair.pass(1s);
      }
    };
    write_for(full_for);
    measure(900'000'000);
    write_for(4s);
    CHECK(pair.b.node.status(pair.b.now).live_records[0] == 101);
  }
}

TEST_CASE("a missed write ends a long backoff, unless writes are missed again and again") {
  RepairBackoff backoff;
  core::Instant now{};
  core::Cut cut{1};
  const auto repair_in_vain = [&](core::Duration after, core::Hlc missed) {
    now += after;
    ++cut.second;
    backoff.on_begun({.newest_missed = missed}, cut, now);
    backoff.on_problem(SyncProblem::no_space, now);
    backoff.on_spent(1'000'000, now);
  };
  const auto fresh = [&] { return core::end_of(core::Cut{cut.second + 1}); };
  repair_in_vain(0s, {});
  repair_in_vain(2h, {});
  CHECK(backoff.wait_for({}, now) > 1h);
  CHECK(backoff.wait_for({.newest_missed = fresh()}, now) == 0s);
  for (int i = 0; i < 6; ++i) repair_in_vain(10min, fresh());
  CHECK(backoff.wait_for({.newest_missed = fresh()}, now) == 10min);
}

TEST_CASE("the turns to repeat an unfinished repair become rarer, down to one a day") {
  RepairBackoff backoff;
  core::Instant now{};
  backoff.on_problem(SyncProblem::no_space, now);
  const auto turns_within = [&](core::Duration period) {
    int turns = 0;
    for (const auto end = now + period; now < end; now += 5s) {
      if (backoff.must_open(now)) ++turns;
      backoff.postpone_turn(now);  // Repairs with other causes change nothing.
    }
    return turns;
  };
  CHECK(turns_within(1min) == 3);
  CHECK(turns_within(24h) == 10);
  CHECK(turns_within(72h) == 3);
  backoff.set_opened(false);  // Space has been freed.
  CHECK(backoff.must_open(now));
}

TEST_CASE("a repair pushes a backlog to a tight disk only if it can fit") {
  for (const auto free_bytes : {15'000'000U, 10'010'000U}) {
    constexpr auto missed = 300U;
    FakePair pair;
    pair.start();
    pair.b.deliver(LocalAdmin{pair.b.make_reply_to(900), LocalAdmin::Act::freeze});
    for (auto i = 0U; i < missed; ++i) pair.a.set(std::to_string(i), "v");
    pair.b.deliver(DiskMeasured{
        .free_bytes = free_bytes, .total_bytes = 1'000'000'000, .needed_bytes = 10'000'000});
    pair.pass(5s);
    pair.b.deliver(LocalAdmin{pair.b.make_reply_to(901), LocalAdmin::Act::thaw});
    pair.a.deliver(RepairNow{{2}});
    pair.pass(100ms, 20ms);
    CHECK(pair.b.node.status(pair.b.now).live_records[0] ==
          (free_bytes == 15'000'000 ? missed : 0));
  }
}

}
}
