// Node time in a cluster: whom a node follows, when it goes back, and what it resumes from.

#include <doctest/doctest.h>

#include "fake_pair.h"
#include "fake_trio.h"

namespace starling::node::clock_guard_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;
using testing::FakeTrio;

constexpr std::int64_t hour_ms = 3'600'000;

void step(std::initializer_list<FakeHost*> hosts, std::int64_t ms) {
  for (auto* host : hosts) host->now.wall.ms += ms;
}

std::uint64_t stamp_of(const FakeHost& host, const std::string& key) {
  return host.store.records.at(core::encode_key(key)).head.stamp.hlc.ms();
}

core::Hlc noon_plus(core::Duration offset) {
  return core::hlc_of({testing::noon.wall.ms + offset / 1ms});
}

core::Hlc stored(const FakeHost& host, ports::Meta name) {
  return {decode_meta_number(host.store.meta.at(name))};
}

Persisted with_lease(core::Hlc lease = {}, core::Hlc confirmed = {}) {
  Persisted persisted;
  persisted.roster =
      testing::make_roster({{{1}, "n1", "host-1:1"}, {{2}, "n2", "host-2:1"}}).encode();
  persisted.clock_lease = lease;
  persisted.clock_confirmed = confirmed;
  return persisted;
}

constexpr ClockState confirmed{.is_confirmed = true};

// What the host sends over a new link.
Frame frame_to_n2(FakeHost& host) {
  host.frames.clear();
  host.deliver(LinkDown{{2}, "cut"});
  host.deliver(LinkUp{{2}, "host-2:1", "n2"});
  host.pass(1s);
  REQUIRE_FALSE(host.frames.empty());
  return host.frames.back().frame;
}

// A host that hears n2. All offsets are from the true time.
struct Listener : FakeHost {
  explicit Listener(const Persisted& persisted = with_lease(),
                    const NodeOptions& options = options_of(1))
      : FakeHost{options, persisted} {
    start();
    deliver(LinkUp{{2}, "host-2:1", "n2"});
  }

  void hear(core::Duration offset, ClockState state = {}) {
    deliver(FrameReceived{
        {2}, {noon_plus(now.instant - testing::noon.instant + offset), Interest{}, state}});
  }
  void keep_hearing(core::Duration offset, ClockState state = {}) {
    for (int second = 0; second < 7; ++second) {
      hear(offset, state);
      pass(1s);
    }
  }
  void step_wall(core::Duration by) {
    now.wall.ms += by / 1ms;
    pass(0s);
  }
  core::Duration lead() { return 1ms * static_cast<std::int64_t>(node.status(now).clock_lead_ms); }
  bool has_alarm() const { return has_noticed("this node's time is"); }
  AdminResult follow(const std::string& member) {
    deliver(LocalFollowClock{make_reply_to(++tickets), member});
    return std::get<AdminResult>(*reply_to(tickets));
  }
};

}

TEST_CASE("members whose clocks were ahead together go on above their stamps, and stay equal") {
  FakeTrio trio;
  trio.start();
  trio.pass(12s);
  const auto all = {&trio.a, &trio.b, &trio.c};
  step(all, hour_ms);
  trio.pass(5s);
  for (auto* host : all) CHECK(answer(host->set("early", "v")) == "OK");
  trio.pass(5s);
  const auto early = stamp_of(trio.a, "early");
  // One after the other, as NTP sets them right.
  for (auto* host : all) {
    step({host}, -hour_ms);
    trio.pass(3s);
    CHECK(answer(host->set("late", "v")) == "OK");
    trio.pass(20s);
    for (auto* each : all) CHECK(answer(each->set("meanwhile", "v")) == "OK");
  }
  trio.pass(20s);
  for (auto* host : all) {
    CHECK(host->starts_anew.empty());
    CHECK(stamp_of(*host, "late") > early);
    const auto status = host->node.status(host->now);
    CHECK(status.clock_lead_ms > hour_ms - 10'000);
    CHECK(status.clock_lead_ms <= hour_ms + 500);
    CHECK(status.root == trio.a.node.status(trio.a.now).root);
    CHECK(status.cut.second * 1'000 + 3'000 > status.hlc.ms());
    for (const auto& member : status.members) CHECK((member.is_self || member.is_equal()));
  }
}

TEST_CASE(
    "a node that boots in 1970 writes immediately, above all that it has stored or promised") {
  for (const auto bound : {&Persisted::clock_lease, &Persisted::horizon, &Persisted::completeness,
                           &Persisted::acknowledged}) {
    auto persisted = with_lease();
    persisted.*bound = noon_plus(0s);
    FakeHost host{1, {}, persisted};
    host.now.wall = {};
    host.start();
    REQUIRE(answer(host.set("k", "v")) == "OK");
    CHECK(stamp_of(host, "k") == noon_plus(0s).ms());
  }
}

TEST_CASE("an idle node renews its lease once for each heartbeat, which waits for that sync") {
  FakePair pair;
  pair.start();
  pair.pass(30s);
  std::set<core::Hlc> leases;
  for (int second = 0; second < 80; ++second) {
    pair.pass(1s);
    leases.insert(stored(pair.a, ports::Meta::clock_lease));
  }
  CHECK(leases.size() <= 11);

  const auto has_heartbeat = [&] {
    return std::ranges::any_of(pair.a.datagrams,
                               [](const auto& one) { return one.datagram.heartbeat.has_value(); });
  };
  pair.a.answers_syncs = false;
  pair.pass(20s);
  CHECK(core::end_of(*pair.b.node.status(pair.b.now).members[1].equal_at) <= *leases.rbegin());
  REQUIRE(pair.a.unsynced.size() == 1);
  pair.a.deliver(Synced{pair.a.unsynced[0].sync});
  CHECK(has_heartbeat());
}

TEST_CASE("a lone node renews its lease only while a key has a TTL, which runs on node time") {
  FakeHost host{1};
  host.start();
  step({&host}, -2 * hour_ms);
  for (int second = 0; second < 90; ++second) host.pass(1s);  // Its first roll call commits.
  const auto lease = stored(host, ports::Meta::clock_lease);
  host.pass(5min);
  CHECK(stored(host, ports::Meta::clock_lease) == lease);

  const auto key = core::encode_key("k");
  host.call({key}, true, [&](RecordAccess& records) {
    records.put(key, "v", records.now_ms() + 100'000);
    return core::Bytes{};
  });
  host.pass(99s);
  CHECK(answer(host.get("k")) == "v");
  CHECK(stored(host, ports::Meta::clock_lease) > noon_plus(6min));
  host.pass(2s);
  CHECK(answer(host.get("k")) == "(none)");
}

TEST_CASE(
    "a node follows any member for ten minutes, and after a start a confirmed one for a week") {
  Listener host;
  host.hear(10min + 1ms);
  host.hear(7 * 24h + 1ms, confirmed);
  CHECK(host.lead() == 0s);
  host.hear(7 * 24h, confirmed);
  CHECK(host.lead() == 7 * 24h);
  host.hear(7 * 24h + 10min + 1ms, confirmed);
  CHECK(host.lead() == 7 * 24h);
  host.hear(7 * 24h + 10min);
  CHECK(host.lead() == 7 * 24h + 10min);
  host.set("k", "v");
  CHECK(stored(host, ports::Meta::clock_confirmed) == noon_plus(7 * 24h + 10min));
}

TEST_CASE("a joiner follows its inviter or a confirmed member any distance") {
  const auto persisted = FakeHost::entered(1, {2, 3});
  for (const bool is_inviter : {false, true}) {
    auto options = FakeHost::options_of(1);
    options.inviter = {is_inviter ? 2U : 3U};
    Listener host{persisted, options};
    host.hear(9'000h);
    CHECK(host.lead() == (is_inviter ? 9'000h : 0h));
    host.hear(9'000h, confirmed);
    CHECK(host.lead() == 9'000h);
  }
}

TEST_CASE(
    "one of two hosts jumps a day ahead: both warn and write, and it goes back once corrected") {
  FakePair pair;
  pair.start();
  step({&pair.b}, 24 * hour_ms);
  CHECK(answer(pair.b.set("wild", "v")) == "OK");
  CHECK_FALSE(pair.b.node.is_clock_trusted());
  pair.pass(20s);
  CHECK_FALSE(pair.b.node.is_clock_trusted());
  CHECK(pair.a.node.is_clock_trusted());
  CHECK(answer(pair.a.set("k", "v")) == "OK");
  CHECK(answer(pair.a.get("wild")) == "(none)");
  CHECK(pair.a.has_noticed("86400 s behind that of n2"));
  CHECK(pair.b.has_noticed("86400 s ahead of that of n1"));
  const auto status = pair.a.node.status(pair.a.now);
  CHECK(status.members[1].apart_ms == 24 * hour_ms);
  CHECK(status.counters.protocol_errors == 0);
  CHECK(pair.b.starts_anew.empty());

  step({&pair.b}, -24 * hour_ms);
  pair.pass(10s);
  CHECK(pair.a.starts_anew.empty());
  REQUIRE(pair.b.starts_anew.size() == 1);
  CHECK(stored(pair.b, ports::Meta::stamped_up_to) < noon_plus(1min));
}

TEST_CASE("a clock that was 20 s ahead is named while it is wrong, and costs no id") {
  FakePair pair;
  pair.start();
  step({&pair.b}, 20'000);
  pair.b.set("k", "v");
  pair.pass(10s);
  CHECK(answer(pair.a.get("k")) == "v");
  CHECK(pair.a.node.status(pair.a.now).members[1].offset_ms > 19'900);
  CHECK(pair.b.node.status(pair.b.now).members[1].offset_ms < -19'900);
  step({&pair.b}, -20'000);
  pair.pass(20s);
  CHECK(pair.b.starts_anew.empty());
  CHECK(pair.a.node.status(pair.a.now).members[1].offset_ms == 0);
}

TEST_CASE("a suspend of over ten minutes ends a confirmation") {
  Listener host;
  host.hear(0s);
  host.pass(10min);
  CHECK(host.node.status(host.now).is_clock_confirmed);
  host.pass(10min + 1ms);
  CHECK_FALSE(host.node.status(host.now).is_clock_confirmed);
}

TEST_CASE("frames that have waited through a suspend raise no alarm, and silence ends one") {
  Listener host;
  host.hear(0s);
  host.pass(9h);
  host.hear(-9h);
  host.pass(30s);
  host.hear(-9h - 29s);
  host.pass(30s);
  CHECK_FALSE(host.has_alarm());
  host.keep_hearing(-9h);
  CHECK(host.has_alarm());
  host.pass(1min);
  CHECK(host.has_noticed("clock no longer disagrees"));
}

TEST_CASE("a node that starts with a lead goes back only when its wall clock is synchronised") {
  Listener host{with_lease(noon_plus(9h))};
  host.step_wall(-20s);
  host.keep_hearing(0s, confirmed);
  CHECK(host.starts_anew.empty());
  host.deliver(WallClockChecked{true});
  host.keep_hearing(-1h, confirmed);
  CHECK(host.starts_anew.empty());
  host.keep_hearing(0s);
  CHECK(host.starts_anew.size() == 1);
}

TEST_CASE("a node never goes back by itself below a time that was confirmed before its restart") {
  Listener host{with_lease(noon_plus(2h), noon_plus(1h))};
  host.deliver(WallClockChecked{true});
  host.keep_hearing(0s, confirmed);
  CHECK(host.starts_anew.empty());
  CHECK(host.has_alarm());
}

TEST_CASE("a starting node without NTP follows an unconfirmed member that has it, up to 7 days") {
  Listener host;
  core::Duration offset = 14h;
  bool follows = false;
  SUBCASE("after a night") { follows = true; }
  SUBCASE("after eight days") { offset = 8 * 24h; }
  SUBCASE("it has NTP itself") { host.deliver(WallClockChecked{true}); }
  SUBCASE("a member without NTP has confirmed it") {
    host.hear(0s);
    follows = true;
  }
  SUBCASE("a member with NTP has confirmed it") { host.hear(0s, {.is_synchronised = true}); }
  host.keep_hearing(offset, {.is_synchronised = true});
  CHECK((host.lead() > 13h) == follows);
  CHECK(host.has_alarm() != follows);
}

TEST_CASE("a node reports its time as synchronised only while it is that of the checked clock") {
  Listener host;
  const auto reports_synchronised = [&] { return frame_to_n2(host).clock.is_synchronised; };
  CHECK_FALSE(reports_synchronised());
  host.deliver(WallClockChecked{true});
  CHECK(reports_synchronised());
  host.step_wall(24h);
  CHECK_FALSE(reports_synchronised());
  host.step_wall(-24h);
  host.deliver(WallClockChecked{true});
  CHECK_FALSE(reports_synchronised());
}

TEST_CASE("a node that has just gone back does not follow a member that is still ahead") {
  auto persisted = with_lease(noon_plus(-1s));
  persisted.was_clock_set_back = true;
  Listener host{persisted};
  host.keep_hearing(24h, confirmed);
  CHECK(host.lead() == 0s);
}

TEST_CASE("a starting node with NTP follows a confirmed lead, but no date that NTP contradicts") {
  Listener host;
  host.deliver(WallClockChecked{true});
  host.hear(2h, confirmed);
  CHECK(host.lead() == 0h);
  host.hear(2h, {.lead_ms = 2 * hour_ms, .is_confirmed = true});
  CHECK(host.lead() == 2h);
  CHECK(host.has_noticed("although NTP disagrees"));
}

TEST_CASE("a paused VM follows a member that has kept running, although its kernel reports NTP") {
  FakePair pair;
  pair.start();
  pair.b.deliver(WallClockChecked{true});
  pair.pass(10s);
  for (int minute = 0; minute < 20; ++minute) pair.a.pass(1min);
  pair.b.deliver(FrameReceived{{1}, frame_to_n2(pair.a)});
  CHECK(pair.b.node.status(pair.b.now).clock_lead_ms > 19 * 60'000);
}

TEST_CASE("a node has kept the time of a member only until its next jump") {
  Listener host;
  CHECK_FALSE(frame_to_n2(host).clock.has_kept_time);
  host.hear(0s);
  CHECK(frame_to_n2(host).clock.has_kept_time);
  SUBCASE("a step") { host.step_wall(1h); }
  SUBCASE("a suspend") { host.pass(1h); }
  CHECK_FALSE(frame_to_n2(host).clock.has_kept_time);
}

TEST_CASE("after a suspend, a node reports NTP only when that has updated the clock again") {
  Listener host;
  host.deliver(WallClockChecked{true, 20ms});
  host.pass(9h);
  for (const auto bound : {10ms, 10ms, 11ms, 5ms, 6ms}) {
    host.deliver(WallClockChecked{true, bound});
    CHECK(frame_to_n2(host).clock.is_synchronised == (bound < 10ms));
  }
}

TEST_CASE("a confirmed node without NTP follows a member that is both confirmed and synchronised") {
  for (const bool has_ntp : {false, true}) {
    Listener host;
    host.deliver(WallClockChecked{has_ntp});
    host.hear(0s, {.is_synchronised = true});
    host.hear(9h, {.is_confirmed = true, .is_synchronised = true});
    CHECK(host.lead() == (has_ntp ? 0h : 9h));
  }
}

TEST_CASE("an operator picks a side") {
  Listener host;
  CHECK(host.follow("n9").text == "no member is called n9");
  CHECK_FALSE(host.follow("n2").is_done);
  host.hear(9'000h);
  CHECK(host.follow("n2").is_done);
  CHECK(host.lead() == 9'000h);
  CHECK(host.follow("n2").text.contains("already"));
  host.hear(-1h);
  CHECK(host.follow("n2").text.ends_with("set this host's date first"));
  CHECK(host.starts_anew.empty());
  host.hear(0s);
  CHECK(host.follow("n2").is_done);
  CHECK(host.starts_anew.size() == 1);
  CHECK(stored(host, ports::Meta::stamped_up_to) < noon_plus(1s));
}

TEST_CASE("what a forgotten member sends moves no clock") {
  FakeTrio trio;
  trio.start();
  trio.pass(12s);
  trio.a.deliver(LocalForget{trio.a.make_reply_to(++trio.a.tickets), "n3", true});
  trio.a.pass(1s);
  const auto hear = [&](std::int64_t ahead_ms) {
    const auto reading =
        core::Hlc::from_ms(static_cast<std::uint64_t>(trio.a.now.wall.ms + ahead_ms));
    trio.a.deliver(DatagramReceived{"host-3:1", Datagram{{3}, 1, reading, {}, {}}});
    trio.a.deliver(FrameReceived{{3}, {reading, gossip::RumourAck{}}});
    return trio.a.node.status(trio.a.now).hlc;
  };
  const auto before = trio.a.node.status(trio.a.now).hlc;
  CHECK(hear(400) == before);
  for (int second = 0; second < 20; ++second) {
    hear(hour_ms);
    trio.a.pass(1s);
  }
  CHECK(answer(trio.a.set("k", "v")) == "OK");
}

TEST_CASE("the datagram channel of a forgotten member is closed, whether it has a link or not") {
  Persisted persisted;
  persisted.roster =
      testing::make_roster({{{1}, "n1", "host-1:1"}, {{2}, "n2", "host-2:1"}}).encode();
  FakeHost host{1, {}, persisted};
  host.start();
  host.pass(3s);
  host.deliver(LocalForget{host.make_reply_to(++host.tickets), "n2", true});
  REQUIRE(host.dropped.size() == 1);
  CHECK(host.dropped[0].peer == core::NodeId{2});
  CHECK(host.dropped[0].is_forgotten);
}

}
