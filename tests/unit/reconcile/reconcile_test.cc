#include "reconcile/reconcile.h"

#include <doctest/doctest.h>

#include "unit/reconcile/fixture.h"

namespace starling::reconcile::reconcile_test {
namespace {

using namespace std::chrono_literals;
using testing::noon;
using testing::numbered_key;
using testing::numbered_records;
using testing::only;
using testing::Pair;
using testing::sent;

// b has one record more.
Pair unequal_pair(testing::PairOptions options = {}) {
  auto more = numbered_records(101);
  return Pair{numbered_records(100), more, options};
}

TEST_CASE("a different root opens one session, which repairs the difference") {
  auto pair = unequal_pair();
  pair.heartbeat(pair.a);
  pair.heartbeat(pair.a);
  REQUIRE(pair.run());
  CHECK(pair.a.ended.size() == 1);
  CHECK(pair.a.store == pair.b.store);
  CHECK(pair.a.ended.at(0).outcome == Outcome::repaired);
}

TEST_CASE("a late rumour makes the session unnecessary") {
  auto pair = unequal_pair();
  pair.heartbeat(pair.a);
  pair.a.put(numbered_key(100), pair.b.store.at(numbered_key(100)));
  REQUIRE(pair.run());
  CHECK(pair.a.ended.empty());
}

TEST_CASE("when two nodes probe each other at once, the session of the smaller id continues") {
  // The link is so slow that both probes are sent before either arrives.
  auto pair = unequal_pair({.one_way = 900ms});
  pair.heartbeat(pair.a);
  pair.heartbeat(pair.b);
  std::vector<core::NodeId> probed;
  pair.on_the_way = [&](testing::Side& from, Message& message) {
    if (std::holds_alternative<Probe>(message)) probed.push_back(from.id);
    return true;
  };
  REQUIRE(pair.run());
  REQUIRE(probed.size() >= 2);
  CHECK(probed[0] != probed[1]);
  CHECK(pair.a.ended.at(0).outcome == Outcome::repaired);
  CHECK(pair.b.ended.at(0).outcome != Outcome::repaired);
  CHECK(pair.a.store == pair.b.store);
}

TEST_CASE("a frozen node takes part in no repair") {
  auto pair = unequal_pair();
  Effects effects;
  pair.b.reconcile.set_local_state({.is_ready = true, .is_frozen = true}, pair.now(), effects);
  pair.heartbeat(pair.a);
  pair.heartbeat(pair.b);
  REQUIRE(pair.run());
  CHECK(pair.b.ended.empty());
  CHECK(pair.a.ended.at(0).outcome == Outcome::refused);
  CHECK(pair.a.store != pair.b.store);
}

TEST_CASE("freezing a node ends its open repairs on both sides") {
  auto pair = unequal_pair();
  pair.heartbeat(pair.a);
  pair.run_for(1s);
  REQUIRE(pair.a.reconcile.sessions_open() == 1);
  pair.heartbeat(pair.b);
  for (auto* side : {&pair.a, &pair.b}) {
    Effects effects;
    side->reconcile.set_local_state({.is_ready = true, .is_frozen = true}, pair.now(), effects);
    CHECK(side->reconcile.sessions_open() == 0);
  }
}

TEST_CASE("other terms end the open repairs, and a moment without roots does not") {
  const LocalState before{.is_ready = true, .is_current = true};
  auto after = before;
  SUBCASE("horizon") { after.horizon = {1}; }
  SUBCASE("roster") { after.roster_hash = 1; }
  SUBCASE("currency") { after.is_current = false; }
  auto pair = unequal_pair({.one_way = 5s});
  pair.set_local_state(pair.a, before);
  pair.heartbeat(pair.a);
  pair.run_for(1s);
  pair.set_local_state(pair.a, {.is_current = true});
  REQUIRE(pair.a.reconcile.sessions_open() == 1);
  pair.set_local_state(pair.a, after);
  CHECK(pair.a.reconcile.sessions_open() == 0);
}

TEST_CASE("a node that is behind opens a session itself when a current peer probes it") {
  Pair pair{numbered_records(3), numbered_records(4), {.horizon = {1}, .is_a_current = false}};
  pair.heartbeat(pair.b);
  REQUIRE(pair.run());
  REQUIRE(pair.b.ended.size() == 1);
  CHECK(pair.b.ended[0].outcome == Outcome::refused);
  CHECK(pair.b.ended[0].failure.empty());
  REQUIRE(pair.a.ended.size() == 1);
  CHECK(pair.a.ended[0].outcome == Outcome::repaired);
  CHECK(pair.a.store == pair.b.store);
}

TEST_CASE("when two bulk repairs were opened together, one of them ends") {
  testing::Filled ours{3};
  Reconcile reconcile{{{1}, 0}, ours.index(), core::Prng{1}};
  Effects effects;
  reconcile.set_local_state({.is_ready = true}, testing::noon, effects);
  const auto cut = ours.index().newest_cut();
  for (const std::uint64_t peer : {3, 4}) {
    reconcile.on_root_heard({peer}, cut, {9, {1, 1}}, testing::noon);
  }
  reconcile.on_time(testing::noon + 2s, effects);
  const auto probes = sent<Probe>(effects);
  REQUIRE(probes.size() == 2);
  const auto sends = only<Send>(effects);
  effects.clear();
  for (std::size_t i = 0; i < 2; ++i) {
    REQUIRE(reconcile.on_message(
        sends[i].peer,
        ProbeReply{.session = probes[i].session, .verdict = Verdict::differ, .count = 5000},
        testing::noon + 2s, effects));
  }
  const auto ended = only<Ended>(effects);
  REQUIRE(ended.size() == 1);
  CHECK(ended[0].peer == sends[1].peer);
  CHECK(ended[0].outcome == Outcome::refused);
  CHECK(reconcile.sessions_open() == 1);
}

TEST_CASE("a second bulk repair is admitted only beside a slow one, or from a remote spoke") {
  const auto second_verdict = [](std::size_t bytes_per_second, bool is_spoke) {
    testing::Filled ours{3};
    Reconcile reconcile{{.self = {1},
                         .is_costly = [=](core::NodeId) { return is_spoke; },
                         .are_alike = [](core::NodeId, core::NodeId) { return false; }},
                        ours.index(),
                        core::Prng{1}};
    Effects effects;
    reconcile.set_local_state({.is_ready = true}, noon, effects);
    const Probe probe{.session = {4},
                      .basis = {ours.index().newest_cut(), 1},
                      .root = {5000, {1, 1}},
                      .digest_version = merkle::digest_version};
    REQUIRE(reconcile.on_message({2}, probe, noon, effects));
    const auto record = testing::value_record(1, 1, core::Bytes(12 * bytes_per_second, 'v'));
    const Push push{.session = {4}, .request = 1, .records = {{numbered_key(9), record}}};
    REQUIRE(reconcile.on_message({2}, push, noon + 12s, effects));
    REQUIRE(reconcile.on_message({3}, probe, noon + 12s, effects));
    return sent<ProbeReply>(effects).at(1).verdict;
  };
  CHECK(second_verdict(limits::fast_bulk_bytes_per_second, false) == Verdict::busy);
  CHECK(second_verdict(limits::fast_bulk_bytes_per_second, true) == Verdict::differ);
  CHECK(second_verdict(limits::fast_bulk_bytes_per_second / 2, false) == Verdict::differ);
}

// A hub with 2,000 records, whose peers are remote spokes.
struct Hub {
  Hub() { reconcile.set_local_state({.is_ready = true}, noon, effects); }

  ProbeReply probe(core::NodeId spoke, std::uint64_t records, core::Instant now) {
    const Probe probe{.session = {spoke.value},
                      .basis = {ours.index().newest_cut(), 1},
                      .root = {records, {1, 1}},
                      .digest_version = merkle::digest_version};
    REQUIRE(reconcile.on_message(spoke, probe, now, effects));
    return sent<ProbeReply>(effects).back();
  }

  testing::Filled ours{2'000};
  std::optional<bool> are_alike = false;
  Reconcile reconcile{{.self = {1},
                       .is_costly = [](core::NodeId) { return true; },
                       .are_alike = [this](core::NodeId, core::NodeId) { return are_alike; }},
                      ours.index(),
                      core::Prng{1}};
  Effects effects;
};

TEST_CASE("more than four spokes may upload, unless they bring the same records") {
  for (const bool has_duplicates : {false, true}) {
    Hub hub;
    std::size_t admitted = 0;
    auto now = noon;
    for (std::uint64_t spoke = 2; spoke < 10; ++spoke, now += limits::session_slow_after) {
      if (hub.probe({spoke}, 5'000, now).verdict == Verdict::differ) ++admitted;
      if (has_duplicates) hub.reconcile.on_duplicates({2}, now);
    }
    CHECK(admitted == (has_duplicates ? limits::bulks_max : 8));
  }
}

TEST_CASE_FIXTURE(Hub, "a spoke that may only download is told as soon as it may upload") {
  are_alike.reset();
  probe({2}, 5'000, noon);
  REQUIRE(probe({3}, 10, noon).gives_only);
  reconcile.on_time(noon + 1s, effects);
  CHECK(sent<Abort>(effects).empty());

  are_alike = false;
  const auto later = noon + limits::session_slow_after;
  for (const core::NodeId spoke : {core::NodeId{2}, core::NodeId{3}})
    reconcile.on_link_moved(spoke, later);
  reconcile.on_time(later, effects);
  REQUIRE(sent<Abort>(effects).size() == 1);
  CHECK(sent<Abort>(effects).front().session.value == 3);
  CHECK_FALSE(probe({3}, 10, later).gives_only);
}

TEST_CASE_FIXTURE(Hub, "repairs that replace rumours have a limit of their own") {
  for (std::uint64_t spoke = 2; spoke < 20; ++spoke)
    reconcile.replace_rumours({spoke}, noon, effects);
  CHECK(reconcile.sessions_open() == limits::replacing_sessions_max);
  for (std::uint64_t spoke = 20; spoke < 30; ++spoke) reconcile.repair_now({spoke}, noon, effects);
  CHECK(reconcile.sessions_open() == limits::replacing_sessions_max + limits::sessions_out_max);
}

TEST_CASE(
    "a node that takes records in bulk takes part in no other repair, one that gives them does") {
  auto more = numbered_records(4000);
  for (auto& [key, record] : more) record = testing::value_record(1, 1, core::Bytes(1000, 'v'));
  Pair pair{{}, more, {.bytes_per_second = 10'000}};
  pair.heartbeat(pair.a);
  pair.run_for(5s);
  REQUIRE(pair.a.reconcile.sessions_open() == 1);
  const core::NodeId third{3};
  const auto answer_of = [&](testing::Side& side) {
    Effects effects;
    const auto cut = side.index.newest_cut();
    REQUIRE(side.reconcile.on_message(
        third, Probe{.session = {4}, .basis = {cut, 1}, .digest_version = merkle::digest_version},
        pair.now(), effects));
    return sent<ProbeReply>(effects).at(0).verdict;
  };
  CHECK(answer_of(pair.a) == Verdict::busy);
  CHECK(answer_of(pair.b) == Verdict::differ);
  pair.a.reconcile.on_root_heard(third, pair.a.index.newest_cut(), {}, pair.now());
  pair.run_for(2s);
  CHECK(pair.a.reconcile.sessions_open() == 1);
}

TEST_CASE(
    "a session fetches records and sends none if the peer only gives; a later one sends them") {
  auto ours = numbered_records(100);
  auto theirs = numbered_records(200);
  theirs.erase(theirs.begin(), theirs.find(numbered_key(50)));
  Pair pair{ours, theirs};
  const auto before = pair.b.store;
  pair.on_the_way = [&](testing::Side&, Message& message) {
    if (auto* reply = std::get_if<ProbeReply>(&message)) reply->gives_only = true;
    CHECK_FALSE(std::holds_alternative<Push>(message));
    return true;
  };
  pair.heartbeat(pair.a);
  REQUIRE(pair.run());
  CHECK(pair.a.store.size() == 200);
  CHECK(pair.b.store == before);
  CHECK(pair.a.ended.at(0).outcome == Outcome::refused);
  CHECK(pair.a.ended.at(0).failure.empty());
  pair.on_the_way = [](testing::Side&, Message&) { return true; };
  pair.run_for(3s);
  pair.heartbeat(pair.a);
  REQUIRE(pair.run());
  CHECK(pair.a.store == pair.b.store);
}

TEST_CASE("after a session, roots of its cut lead to no further session") {
  auto pair = unequal_pair();
  pair.heartbeat(pair.a);
  REQUIRE(pair.run());
  const auto cut = pair.a.ended.at(0).stats.cut;
  pair.a.reconcile.on_root_heard(pair.b.id, cut, {}, pair.now());
  CHECK_FALSE(pair.a.reconcile.next_deadline().has_value());
}

TEST_CASE("a malformed message is an error, but ends no session by itself") {
  auto pair = unequal_pair();
  pair.heartbeat(pair.a);
  SessionId id;
  pair.on_the_way = [&](testing::Side&, Message& message) {
    id = std::visit([](const auto& one) { return one.session; }, message);
    return true;
  };
  while (id == SessionId{}) pair.run_for(1ms);
  Effects effects;
  CHECK_FALSE(
      pair.a.reconcile.on_message(pair.b.id, PullReply{.session = id}, pair.now(), effects));
  CHECK(pair.a.reconcile.on_message({99}, PullReply{.session = id}, pair.now(), effects));
  REQUIRE(pair.run());
  CHECK(pair.a.ended.at(0).outcome == Outcome::repaired);
}

TEST_CASE("a repair on a shared link keeps more in flight the longer the round trip is") {
  testing::Records backlog;
  for (std::uint64_t i = 0; i < 4'000; ++i)
    backlog[testing::numbered_key(i)] = testing::value_record(1 + i, 1, core::Bytes(2'000, 'v'));
  struct Link {
    std::chrono::milliseconds round_trip;
    int pulls_in_flight;
    std::chrono::seconds done_within;
  };
  for (const auto& link :
       {Link{50ms, 1, 5s}, {600ms, 1, 35s}, {1'200ms, 2, 45s}, {2'500ms, 3, 75s}}) {
    CAPTURE(link.round_trip.count());
    testing::Pair pair{{}, backlog, {.one_way = link.round_trip / 2}};
    int in_flight = 0;
    int most = 0;
    pair.on_the_way = [&](testing::Side&, Message& message) {
      if (std::holds_alternative<Pull>(message)) most = std::max(most, ++in_flight);
      if (std::holds_alternative<PullReply>(message)) --in_flight;
      return true;
    };
    pair.a.reconcile.on_link_full(pair.b.id, link.round_trip);
    pair.heartbeat(pair.a);
    CHECK(pair.run(link.done_within));
    CHECK(pair.a.store.size() == backlog.size());
    CHECK(most == link.pulls_in_flight);
  }
}

}
}
