// The rules are tested in tests/unit/stability/clock_rules_test.cc. These tests show that a node
// gathers their facts, acts on the result, and resumes at the right time.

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

Persisted with_lease(core::Hlc lease = {}) {
  Persisted persisted;
  persisted.roster =
      testing::make_roster({{{1}, "n1", "host-1:1"}, {{2}, "n2", "host-2:1"}}).encode();
  persisted.clock_lease = lease;
  return persisted;
}

stability::SavedClock saved_by(const FakeHost& host) {
  return stability::SavedClock::decode(host.store.meta.at(ports::Meta::clock), {});
}

// A receiver limits these times to the date of the message.
constexpr std::uint64_t just_now = ~std::uint64_t{0};
constexpr ClockState with_source{.vouched_ms = just_now,
                                 .epoch_ms = 1,
                                 .has_date = true,
                                 .has_source = true,
                                 .is_confirmed = true};
constexpr ClockState without_source{.epoch_ms = just_now, .has_date = true};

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

  void hear(core::Duration offset, ClockState state = without_source) {
    deliver(FrameReceived{
        {2}, {noon_plus(now.instant - testing::noon.instant + offset), Interest{}, state}});
  }
  void keep_hearing(core::Duration offset, ClockState state = without_source) {
    for (int second = 0; second < 7; ++second) {
      hear(offset, state);
      pass(1s);
    }
  }
  void step_wall(core::Duration by) {
    now.wall.ms += by / 1ms;
    pass(0s);
  }
  core::Duration lead() { return 1ms * node.status(now).clock_lead_ms; }
  bool has_alarm() const { return has_noticed("the wrong date is corrected"); }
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

TEST_CASE("until it rests, a node renews its lease once for each heartbeat, which waits for that") {
  FakePair pair;
  pair.start();
  pair.pass(15s);
  std::set<core::Hlc> leases;
  for (int second = 0; second < 40; ++second) {
    pair.pass(1s);
    leases.insert(stored(pair.a, ports::Meta::clock_lease));
  }
  CHECK(leases.size() <= 6);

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

TEST_CASE("a node that is ahead promises nothing, and restarts at the date of a source") {
  Listener host;
  host.step_wall(1h);
  host.keep_hearing(0s, with_source);
  REQUIRE(host.starts_anew.size() == 1);
  CHECK(host.starts_anew[0].reason.contains("60 min ahead"));
  CHECK_FALSE(host.has_alarm());
  CHECK(stored(host, ports::Meta::rewind_to) < noon_plus(10s));
  CHECK(saved_by(host).floor < noon_plus(10s));
  CHECK(saved_by(host).date_ms < testing::noon.wall.ms + 10'000);
  CHECK(saved_by(host).fast_by_ms == hour_ms);
}

TEST_CASE("a node warns if it subtracts an earlier error from a clock that it cannot check") {
  const stability::SavedClock saved{.date_ms = testing::noon.wall.ms - 10 * hour_ms,
                                    .fast_by_ms = hour_ms};
  auto persisted = with_lease();
  persisted.clock = saved.encode();
  for (const bool has_ntp : {false, true}) {
    Listener host{persisted};
    host.deliver(WallClockChecked{has_ntp});
    for (int second = 0; second < 5; ++second) host.pass(1s);
    CHECK(host.has_noticed("assumes that the clock on this host is still 60 min") != has_ntp);
  }
}

TEST_CASE("a write raises the floor in its own batch, even if the lease already covers it") {
  Listener host;
  host.step_wall(1h);
  host.deliver(LocalAdmin{host.make_reply_to(++host.tickets), LocalAdmin::Act::thaw});
  REQUIRE(stored(host, ports::Meta::clock_lease) > noon_plus(1h));
  REQUIRE(saved_by(host).floor < noon_plus(1h));
  host.set("k", "v");
  CHECK(saved_by(host).floor.ms() > stamp_of(host, "k"));
}

TEST_CASE("a node that has written while ahead serves clients, and says when it will be in sync") {
  Listener host;
  host.step_wall(1h);
  host.set("k", "v");
  host.keep_hearing(0s, with_source);
  host.keep_hearing(0s, with_source);
  CHECK(host.starts_anew.empty());
  CHECK(answer(host.set("k", "w")) == "OK");
  CHECK(host.node.status(host.now).readiness == Readiness::clock_off);
  CHECK(host.has_noticed("still 60 min ahead of n2; it will be in sync again in 80 min"));
  host.deliver(LocalAwait{host.make_reply_to(++host.tickets), core::all_keys()});
  CHECK(std::get<Awaited>(*host.reply_to(host.tickets)).outcome == Awaited::Outcome::stale);
  // Release 0.4 would follow a time that claims either of these.
  const auto told = frame_to_n2(host).clock;
  CHECK_FALSE((told.is_confirmed || told.is_synchronised));
}

TEST_CASE("a node that has been apart is not in sync during the last minute of its lead") {
  Listener host;
  host.step_wall(2min);
  host.set("k", "v");
  for (int round = 0; round < 14; ++round) host.keep_hearing(0s, with_source);
  const auto status = host.node.status(host.now);
  REQUIRE(status.date_lead_ms > 30'000);
  REQUIRE(status.date_lead_ms < 58'000);
  CHECK(status.readiness == Readiness::clock_off);
  CHECK_FALSE(host.has_noticed("clock no longer disagrees"));

  for (int round = 0; round < 12; ++round) host.keep_hearing(0s, with_source);
  CHECK(host.node.status(host.now).readiness != Readiness::clock_off);
  CHECK(host.has_noticed("clock no longer disagrees"));
}

TEST_CASE("a lead of under a minute also keeps a node from being in sync") {
  Listener host;
  host.step_wall(40s);
  host.pass(1min);
  REQUIRE(host.node.status(host.now).is_ready());
  host.set("k", "v");
  host.keep_hearing(0s, with_source);
  const auto status = host.node.status(host.now);
  REQUIRE(status.date_lead_ms > 30'000);
  CHECK(status.readiness == Readiness::clock_off);
  CHECK(status.why_not_ready().contains("ahead, because a clock was"));
  CHECK(answer(host.set("k", "w")) == "OK");

  for (int round = 0; round < 8; ++round) host.keep_hearing(0s, with_source);
  CHECK(host.node.status(host.now).is_ready());
}

TEST_CASE("the warning about a member with a lead outlasts a break in its timestamps") {
  Listener host;
  host.deliver(WallClockChecked{true});
  auto leading = with_source;
  leading.lead_ms = hour_ms;
  for (int round = 0; round < 2; ++round) host.keep_hearing(1h, leading);
  REQUIRE(host.has_noticed("the clock on n2 was ahead"));

  host.pass(20s);  // It restarts.
  host.keep_hearing(1h, leading);
  CHECK_FALSE(host.has_noticed("clock no longer disagrees"));
  host.keep_hearing(0s, with_source);
  CHECK(host.has_noticed("clock no longer disagrees"));
}

TEST_CASE(
    "the first message of a member with a source ends the readiness of a node that is ahead") {
  for (const bool has_source : {true, false}) {
    Listener host;
    host.step_wall(1h);
    host.pass(1min);
    REQUIRE(host.node.status(host.now).is_ready());
    host.hear(0s, has_source ? with_source : without_source);
    CHECK(host.node.status(host.now).is_ready() != has_source);
    if (!has_source) continue;
    host.deliver(LocalAwait{host.make_reply_to(++host.tickets), core::all_keys()});
    CHECK(std::get<Awaited>(*host.reply_to(host.tickets)).outcome == Awaited::Outcome::stale);
  }
}

TEST_CASE("a node that has booted ahead keeps catching up until it knows whether it can go back") {
  Listener host;
  host.step_wall(1h);
  host.hear(0s, with_source);
  CHECK(host.node.status(host.now).is_catching_up());
}

TEST_CASE("a host that is two days ahead takes a new id once its date is corrected") {
  FakePair pair;
  pair.start();
  pair.a.deliver(WallClockChecked{true});
  step({&pair.b}, 48 * hour_ms);
  CHECK(answer(pair.b.set("wild", "v")) == "OK");
  CHECK_FALSE(pair.b.node.is_clock_trusted());
  pair.pass(20s);
  CHECK(pair.a.node.is_clock_trusted());
  CHECK(answer(pair.a.get("wild")) == "(none)");
  CHECK(pair.a.node.status(pair.a.now).counters.protocol_errors == 0);
  CHECK(pair.a.starts_anew.empty());
  REQUIRE(pair.b.starts_anew.size() == 1);
  CHECK(pair.b.starts_anew[0].reason.contains("new id"));
  CHECK(stored(pair.b, ports::Meta::stamped_up_to) < noon_plus(1min));
}

TEST_CASE("a joiner follows the lead of its inviter, but not that of another member") {
  const auto persisted = FakeHost::entered(1, {2, 3});
  auto leading = with_source;
  leading.lead_ms = 2 * hour_ms;
  for (const bool is_inviter : {false, true}) {
    auto options = FakeHost::options_of(1);
    options.inviter = {is_inviter ? 2U : 3U};
    Listener host{persisted, options};
    host.hear(2h, leading);
    CHECK(host.lead() == (is_inviter ? 2h : 0h));
  }
}

TEST_CASE("the evidence for a date is sent when it changes and every five minutes") {
  FakePair pair;
  pair.start();
  pair.pass(10s);
  const auto tells_evidence = [&] {
    pair.a.set("k", "v");
    pair.a.pass(100ms);
    const auto has_evidence = [](const auto& one) { return one.frame.clock.has_evidence(); };
    const bool has_told = std::ranges::any_of(pair.a.frames, has_evidence);
    pair.pass(1s);
    return has_told;
  };
  CHECK_FALSE(tells_evidence());
  pair.a.deliver(WallClockChecked{true});
  CHECK(tells_evidence());
  CHECK_FALSE(tells_evidence());
  for (int minute = 0; minute < 70; ++minute) pair.pass(1min, 1s);
  CHECK(pair.b.node.status(pair.b.now).has_time_source);
}

TEST_CASE(
    "remembered evidence does not vouch for a date from before a correction, or after a jump") {
  Listener host;
  host.deliver(WallClockChecked{true});
  host.hear(0s, with_source);
  host.hear(5min, {.has_date = true});
  host.hear(1h, {.has_date = true, .has_source = true});
  CHECK(host.lead() == 0s);
}

TEST_CASE("a member on release 0.4 that is five minutes fast is followed") {
  Listener host;
  host.deliver(WallClockChecked{true});
  host.hear(5min, {});
  host.keep_hearing(5min, {});
  CHECK(host.lead() == 5min);
  CHECK(host.has_noticed("although NTP disagrees"));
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
  host.keep_hearing(-9h);
  CHECK(host.has_alarm());
  host.pass(91s);
  CHECK(host.has_noticed("clock no longer disagrees with any member that it hears from"));
}

TEST_CASE("after a suspend, a node reports NTP only when that has updated the clock again") {
  Listener host;
  host.deliver(WallClockChecked{true, 20ms});
  host.pass(9h);
  for (const auto bound : {10ms, 10ms, 11ms, 5ms, 6ms}) {
    host.deliver(WallClockChecked{true, bound});
    CHECK(frame_to_n2(host).clock.has_source == (bound < 10ms));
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
  host.set("k", "v");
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
    const auto timestamp =
        core::Hlc::from_ms(static_cast<std::uint64_t>(trio.a.now.wall.ms + ahead_ms));
    trio.a.deliver(DatagramReceived{"host-3:1", Datagram{{3}, 1, timestamp, {}, {}}});
    trio.a.deliver(FrameReceived{{3}, {timestamp, gossip::RumourAck{}}});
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
