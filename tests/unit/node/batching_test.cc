// Rumours and acknowledgements on metered links.

#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "fake_pair.h"
#include "fake_trio.h"
#include "gossip/limits.h"

namespace starling::node::batching_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;

constexpr LinkPath long_path{.least_round_trip = 60ms};
constexpr std::uint64_t ticket = 5000;

Counters counters(FakeHost& host) { return host.node.status(host.now).counters; }

// The shops `b` and `c` have metered links to the office `a`. A cut has begun 100 ms ago.
struct Star : testing::FakeTrio {
  Star() {
    start();
    pass(5s);
    part(b, c);
    for (auto* shop : {&b, &c}) shop->deliver(LinkMeasured{{1}, long_path});
    for (const core::NodeId shop : {core::NodeId{2}, {3}}) a.deliver(LinkMeasured{shop, long_path});
    pass(60s);
    run(100ms);
    carried.clear();
  }
  void run(core::Duration time) { pass(time, 10ms); }
  // Lets the write become durable, and returns its stamp.
  core::Hlc write(FakeHost& host, const std::string& key, const std::string& value = "v") {
    const auto stamp = std::get<Answer>(*host.set(key, value)).written;
    run(20ms);
    return stamp;
  }
  template <typename Body>
  auto count() const {
    return std::ranges::count_if(
        carried, [](const auto& sent) { return std::holds_alternative<Body>(sent.frame.body); });
  }
};

bool has(FakeHost& host, const std::string& key) { return answer(host.get(key)) == "v"; }

TEST_CASE("batching: a write after a pause leaves immediately, and later ones after their cut") {
  Star star;
  star.write(star.b, "first");
  CHECK(has(star.c, "first"));
  star.write(star.b, "second");
  star.run(850ms);
  CHECK_FALSE(has(star.a, "second"));
  star.run(60ms);
  CHECK(has(star.a, "second"));
  CHECK_FALSE(has(star.c, "second"));
  star.run(70ms);
  CHECK(has(star.c, "second"));
}

TEST_CASE("batching: waiting writes leave early") {
  Star star;
  star.write(star.b, "first");
  const auto stamp = star.write(star.b, "second");
  REQUIRE_FALSE(has(star.a, "second"));
  SUBCASE("for WAIT") { star.b.deliver(LocalWait{star.b.make_reply_to(ticket), stamp, 2}); }
  SUBCASE("for a write on two hosts") { star.b.set("third", "v", Ack::two_hosts); }
  SUBCASE("when the batch is full") {
    star.write(star.b, "large", std::string(gossip::limits::batch_bytes_max, 'v'));
  }
  SUBCASE("at a shutdown") {
    for (auto* host : {&star.b, &star.a}) {
      host->deliver(LocalAdmin{host->make_reply_to(ticket), LocalAdmin::Act::stop});
      star.carry();
    }
  }
  star.carry();
  CHECK(has(star.c, "second"));
}

TEST_CASE("batching: WAIT gets a delayed acknowledgement in one round trip") {
  Star star;
  const auto stamp = star.write(star.b, "k");
  star.run(3s);
  REQUIRE(star.count<gossip::RumourAck>() == 0);
  star.b.deliver(LocalWait{star.b.make_reply_to(ticket), stamp, 1});
  star.carry();
  CHECK(star.b.reply_to(ticket));
}

TEST_CASE("batching: a large batch gets one acknowledgement") {
  Star star;
  for (int i = 0; i < 40; ++i) star.a.set(std::to_string(i), std::string(2'000, 'v'));
  star.run(100ms);
  CHECK(star.count<gossip::RumourAck>() == 2);  // From each shop.
}

TEST_CASE("batching: a publication does not overtake a waiting write") {
  Star star;
  star.c.deliver(Listen{.to_publications = true});
  star.write(star.b, "first");
  star.write(star.b, "second");
  star.b.deliver(Publish{"news", "written"});
  for (int step = 0; step < 150 && star.c.published.empty(); ++step) star.run(10ms);
  CHECK(star.c.published.size() == 1);
  CHECK(has(star.c, "second"));
}

TEST_CASE("batching: steady writes need few acknowledgements and echoes, and raise no alarm") {
  Star star;
  for (int i = 0; i < 240; ++i) {
    star.b.set(std::to_string(i), std::string(100, 'v'));
    star.pass(250ms, 50ms);
  }
  // Each of two links has three heartbeats, and one echo with its answer.
  CHECK(star.count<gossip::RumourAck>() == 6);
  CHECK(star.count<gossip::RumourEcho>() == 4);
  CHECK(star.count<reconcile::Message>() == 0);
  star.pass(20s);
  const auto status = star.b.node.status(star.b.now);
  CHECK_FALSE(status.oldest_unacknowledged);
  CHECK(status.pairs.day.writes == 240);
  CHECK(status.pairs.day.late == 0);
  CHECK(star.b.dropped.empty());
}

TEST_CASE("batching: after an outage, only a metered link skips overwritten versions") {
  for (const bool is_metered : {true, false}) {
    testing::FakePair pair;
    pair.start();
    pair.pass(5s);
    pair.pause();
    for (int i = 0; i < 10; ++i) {
      pair.a.set("k", std::to_string(i));
      pair.pass(1s);
    }
    LinkUp up{{2}, "host-2:1", "n2"};
    up.continues = true;
    if (is_metered) up.path = long_path;
    pair.a.deliver(up);
    CHECK(counters(pair.a).rumours_sent == (is_metered ? 1 : 10));
    pair.resume();
    CHECK(answer(pair.b.get("k")) == "9");
  }
}

}
}
