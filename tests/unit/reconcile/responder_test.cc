#include "reconcile/responder/responder.h"

#include <doctest/doctest.h>

#include "config/limits.h"
#include "core/limits.h"
#include "reconcile/reconcile.h"
#include "unit/reconcile/fixture.h"

namespace starling::reconcile::responder_test {
namespace {

using namespace std::chrono_literals;
using testing::Filled;
using testing::noon;
using testing::numbered_key;
using testing::only;
using testing::sent;

constexpr core::NodeId peer{9};
constexpr SessionId session{77};

struct Host {
  Probe probe(SessionId id = session) const {
    return {.session = id,
            .basis = filled.basis(),
            .root = {3000, {1, 2}},
            .digest_version = merkle::digest_version};
  }
  ProbeReply ask(const Probe& probe, core::NodeId from = peer,
                 Responder::DeclineReason decline_reason = Responder::DeclineReason::none) {
    effects.clear();
    const auto verdict = responder.on_probe(from, probe, decline_reason, noon, effects);
    const auto reply = sent<ProbeReply>(effects).at(0);
    CHECK(reply.verdict == verdict);
    return reply;
  }
  core::Result<void> say(Message message, core::NodeId from = peer) {
    effects.clear();
    return responder.on_message(from, std::move(message), noon, effects);
  }

  Filled filled{testing::numbered_records(3000), config::limits::sketch_cells_least};
  LocalState local_state{.is_ready = true};
  BulkThrottle giving;
  Responder responder{filled.index(), local_state, giving};
  Effects effects;
};

TEST_CASE("a root is compared only under the same local state and at a kept cut") {
  Host host;
  auto probe = host.probe();
  SUBCASE("equal") {
    probe.root = host.filled.index().root(probe.basis.cut);
    CHECK(host.ask(probe).verdict == Verdict::equal);
  }
  SUBCASE("not yet") {
    probe.basis.cut.second += 1;
    const auto reply = host.ask(probe);
    CHECK(reply.verdict == Verdict::not_yet);
    CHECK(reply.newest_cut == host.filled.index().newest_cut());
  }
  SUBCASE("gone") {
    probe.basis.cut.second -= core::limits::cuts_kept;
    CHECK(host.ask(probe).verdict == Verdict::gone);
  }
  SUBCASE("starting") {
    host.local_state.is_ready = false;
    CHECK(host.ask(probe).verdict == Verdict::starting);
  }
  SUBCASE("another digest version") {
    probe.digest_version += 1;
    CHECK(host.ask(probe).verdict == Verdict::foreign);
  }
  SUBCASE("another horizon") {
    probe.horizon.value = 5;
    CHECK(host.ask(probe).verdict == Verdict::foreign);
  }
  SUBCASE("another roster") {
    probe.roster_hash = 5;
    CHECK(host.ask(probe).verdict == Verdict::foreign);
  }
  SUBCASE("frozen") {
    host.local_state.is_frozen = true;
    CHECK(host.ask(probe).verdict == Verdict::frozen);
  }
  SUBCASE("crossed") {
    CHECK(host.ask(probe, peer, Responder::DeclineReason::crossed).verdict == Verdict::crossed);
  }
  SUBCASE("busy") {
    CHECK(host.ask(probe, peer, Responder::DeclineReason::busy).verdict == Verdict::busy);
  }
  CHECK(host.responder.sessions() == 0);
}

TEST_CASE("a node that is busy with a bulk repair still gives to a peer that lacks many records") {
  Host host;
  auto probe = host.probe();
  probe.root.count = 3000 - bulk_records - 1;
  const auto reply = host.ask(probe, peer, Responder::DeclineReason::busy);
  CHECK(reply.verdict == Verdict::differ);
  CHECK(reply.gives_only);
  CHECK(host.ask(probe).gives_only);  // Also when the same session probes again.
  CHECK_FALSE(host.ask(host.probe({78}), {8}).gives_only);
  probe.session = {79};
  probe.horizon = host.local_state.horizon = {5};  // This node is behind: it may give little.
  CHECK(host.ask(probe, {7}, Responder::DeclineReason::busy).verdict == Verdict::busy);
}

TEST_CASE("in a large cluster a node pauses after it has given three copies, but only once") {
  Host host;
  auto probe = host.probe();
  probe.root.count = 0;
  const auto verdict_after = [&](core::Duration time) {
    const auto verdict = host.responder.on_probe(peer, probe, {}, noon + time, host.effects);
    ++probe.session.value;
    return verdict;
  };
  for (int copy = 0; copy < 5; ++copy) CHECK(verdict_after(0s) == Verdict::differ);
  host.local_state.is_large = true;
  for (int copy = 0; copy < 3; ++copy) CHECK(verdict_after(0s) == Verdict::differ);
  CHECK(verdict_after(14s) == Verdict::busy);
  probe.root.count = 3000 - bulk_records;
  CHECK(verdict_after(14s) == Verdict::differ);  // That peer lacks few records.
  probe.root.count = 0;
  for (int copy = 0; copy < 9; ++copy) CHECK(verdict_after(15s) == Verdict::differ);
  for (int copy = 0; copy < 3; ++copy) CHECK(verdict_after(1h) == Verdict::differ);
  CHECK(verdict_after(1h) == Verdict::busy);
}

TEST_CASE("a peer hears that its repair is left to others, since a busy link has no timeout") {
  Host host;
  Reconcile reconcile{{.self = {1}}, host.filled.index(), core::Prng{1}};
  reconcile.set_local_state(host.local_state, noon, host.effects);
  REQUIRE(reconcile.on_message(peer, host.probe(), noon, host.effects));
  reconcile.leave_to_others(peer, noon, host.effects);
  CHECK(sent<Abort>(host.effects) == std::vector{Abort{session}});
}

TEST_CASE("an estimate makes a repair count as bulk only until its records can tell") {
  Host host;
  host.local_state.is_current = true;
  auto probe = host.probe();
  probe.is_current = true;
  for (std::size_t at = 0; at < merkle::SketchTallies{}.size(); ++at) {
    probe.tallies.push_back(static_cast<std::uint8_t>(core::mix(at)));
  }
  REQUIRE(host.ask(probe).differences > 2 * bulk_records);
  CHECK(host.responder.bulks().size() == 1);
  host.responder.on_link_moved(peer, noon + estimate_counts_for);
  CHECK(host.responder.bulks().empty());
}

TEST_CASE("a probe with a different root is admitted and answered with the upper fingerprints") {
  Host host;
  const auto first = host.ask(host.probe());
  CHECK(first.verdict == Verdict::differ);
  CHECK(first.opening_division.size() == 1);
  CHECK(first.count == 3000);
  CHECK(host.responder.has_repair_from(peer));
  CHECK(host.ask(host.probe()).opening_division ==
        first.opening_division);  // The same as the first time.
  CHECK(host.responder.sessions() == 1);
  auto equal = host.probe();
  equal.root = host.filled.index().root(equal.basis.cut);
  CHECK(host.ask(equal).verdict == Verdict::equal);
  CHECK(host.responder.sessions() == 0);
}

TEST_CASE("three sessions are admitted, and a peer's new repair replaces its old one") {
  Host host;
  for (std::uint64_t i = 1; i <= 3; ++i) {
    CHECK(host.ask(host.probe({i}), {i}).verdict == Verdict::differ);
  }
  CHECK(host.ask(host.probe({4}), {4}).verdict == Verdict::busy);
  CHECK(host.ask(host.probe({5}), {1}).verdict == Verdict::differ);
  CHECK(host.responder.sessions() == 3);
}

TEST_CASE("questions of an unknown session are answered with an abort") {
  Host host;
  REQUIRE(host.say(Descend{.session = session}).has_value());
  CHECK(sent<Abort>(host.effects).at(0).session == session);
  REQUIRE(host.say(Abort{session}).has_value());
  CHECK(host.effects.empty());
  host.ask(host.probe());
  REQUIRE(host.say(Pull{.session = session}, {8}).has_value());
  CHECK(sent<Abort>(host.effects).size() == 1);
}

TEST_CASE("a question is answered once the store has been read") {
  Host host;
  host.ask(host.probe());
  const core::Range range{numbered_key(0), numbered_key(10)};
  REQUIRE(
      host
          .say(Descend{
              .session = session, .basis = host.filled.basis(), .request = 5, .to_list = {range}})
          .has_value());
  const auto list = only<List>(host.effects).at(0);
  auto listing = host.filled.side.list(list.range, list.options);
  host.effects.clear();
  list.done(noon, host.effects, listing);
  const auto reply = sent<DescendReply>(host.effects).at(0);
  CHECK(reply.request == 5);
  CHECK(reply.lists.at(0).items.size() == 10);
}

TEST_CASE("values are fetched once their keys have been listed") {
  Host host;
  host.ask(host.probe());
  const auto key = numbered_key(4);
  REQUIRE(host.say(Pull{.session = session,
                        .request = 6,
                        .wanted = {{{key, key + "x"}, {host.filled.hash(key)}}}})
              .has_value());
  const auto list = only<List>(host.effects).at(0);
  auto listing = host.filled.side.list(list.range, list.options);
  host.effects.clear();
  list.done(noon, host.effects, listing);
  const auto fetch = only<Fetch>(host.effects).at(0);
  auto records = host.filled.side.fetch(fetch.keys);
  host.effects.clear();
  fetch.done(noon, host.effects, records);
  CHECK(sent<PullReply>(host.effects).at(0).records.at(0).key == key);
}

TEST_CASE("a push is answered once its records are in the store") {
  Host host;
  host.ask(host.probe());
  REQUIRE(host.say(Push{.session = session,
                        .request = 7,
                        .records = {{numbered_key(1), testing::value_record(1, 1, "v")}}})
              .has_value());
  const auto merge = only<Merge>(host.effects).at(0);
  CHECK(merge.peer == peer);
  CHECK(merge.records.size() == 1);
  host.effects.clear();
  merge.done(noon, host.effects, 1);
  CHECK(sent<PushReply>(host.effects).at(0) ==
        PushReply{.session = session, .request = 7, .taken = 1});
}

TEST_CASE("an answer of the store for a session that has ended is ignored") {
  Host host;
  host.ask(host.probe());
  REQUIRE(host.say(
      Push{.session = session, .records = {{numbered_key(1), testing::value_record(1, 1, "v")}}}));
  const auto merge = only<Merge>(host.effects).at(0);
  REQUIRE(host.say(Abort{session}));
  merge.done(noon, host.effects, 1);
  CHECK(host.effects.empty());
}

TEST_CASE("when only one side is behind, that side has to open the session") {
  Host host;
  auto probe = host.probe();
  probe.is_current = true;
  const auto reply = host.ask(probe);
  CHECK(reply.verdict == Verdict::behind);
  CHECK_FALSE(reply.is_current);
  CHECK(host.responder.sessions() == 0);
  probe.root = host.filled.index().root(probe.basis.cut);
  CHECK(host.ask(probe).verdict == Verdict::equal);
  host.local_state.is_current = true;
  CHECK(host.ask(host.probe({78})).is_current);
  CHECK(host.responder.has_repair_from(peer));
}

TEST_CASE("every probe reply carries the local state, whatever the verdict") {
  Host host;
  host.local_state.horizon = {5};
  host.local_state.roster_hash = 6;
  const auto reply = host.ask(host.probe());
  CHECK(reply.verdict == Verdict::foreign);
  CHECK(reply.horizon == core::Hlc{5});
  CHECK(reply.roster_hash == 6);
}

// A peer pushes records stamped around the horizon, which is 1000.
std::vector<ports::KeyedRecord> merged(Host& host, bool is_peer_current) {
  host.local_state.horizon = {1000};
  host.local_state.is_current = true;
  auto probe = host.probe();
  probe.horizon = {1000};
  probe.is_current = is_peer_current;
  host.ask(probe);
  REQUIRE(host.say(Push{.session = session,
                        .records = {{numbered_key(1), testing::value_record(1000, 1, "v")},
                                    {numbered_key(2), testing::value_record(1001, 1, "v")}}}));
  const auto merge = only<Merge>(host.effects).at(0);
  CHECK(merge.terms == stability::RepairTerms{.horizon = {1000},
                                              .are_we_current = true,
                                              .is_peer_current = is_peer_current});
  return merge.records;
}

// It knows which versions are unreadable here: those may come from any member.
TEST_CASE("pushed records go to the replica with the terms of the session, and it decides") {
  for (const bool is_peer_current : {false, true}) {
    Host host;
    CHECK(merged(host, is_peer_current).size() == 2);
  }
}

TEST_CASE(
    "only a current node decides which records leave a peer, and only if that peer is behind") {
  Host host;
  const Offer offer{.session = session,
                    .request = 3,
                    .heads = {{numbered_key(5000), testing::tombstone(9, 1).head}}};
  const auto ask = [&](bool are_we_current, bool is_peer_current) {
    host.local_state = {.is_ready = true, .horizon = {1000}, .is_current = are_we_current};
    auto probe = host.probe(session);
    probe.horizon = {1000};
    probe.is_current = is_peer_current;
    host.ask(probe);
    return host.say(offer);
  };
  SUBCASE("both behind") { CHECK_FALSE(ask(false, false)); }
  SUBCASE("both current") { CHECK_FALSE(ask(true, true)); }
  SUBCASE("we are current, the peer is behind") {
    REQUIRE(ask(true, false));
    const auto list = only<List>(host.effects).at(0);
    auto listing = host.filled.side.list(list.range, list.options);
    host.effects.clear();
    list.done(noon, host.effects, listing);
    CHECK(sent<OfferReply>(host.effects).at(0) ==
          OfferReply{.session = session, .request = 3, .leave = {0}});
  }
}

TEST_CASE("a peer with many more records makes a session a bulk repair before any has moved") {
  Host host;
  auto probe = host.probe();
  probe.root.count = 0;  // This node gives in bulk: that keeps no other session out.
  host.ask(probe);
  CHECK(host.responder.bulks().empty());
  probe = host.probe({78});
  probe.root.count = 3000 + bulk_records;
  host.ask(probe);
  CHECK(host.responder.bulks().empty());
  probe = host.probe({79});
  probe.root.count = 3000 + bulk_records + 1;
  host.ask(probe);
  CHECK(host.responder.bulks().size() == 1);
}

TEST_CASE("a session that brings more than a thousand records is a bulk repair") {
  Host host;
  host.ask(host.probe());
  const ports::KeyedRecord record{numbered_key(1), testing::value_record(1, 1, "v")};
  const std::vector<ports::KeyedRecord> records(bulk_records, record);
  REQUIRE(host.say(Push{.session = session, .records = records}));
  CHECK(host.responder.bulks().empty());
  REQUIRE(host.say(Push{.session = session, .request = 1, .records = {record}}));
  CHECK(host.responder.bulks().size() == 1);
}

TEST_CASE("forbidden questions are refused, and the session stays open") {
  Host host;
  const ports::KeyedRecord good{numbered_key(1), testing::value_record(1, 1, "v")};
  host.ask(host.probe());
  SUBCASE("a record with a malformed key") {
    CHECK_FALSE(host.say(Push{.session = session, .records = {good, {"u", good.record}}}));
  }
  SUBCASE("a record of the system's key space") {
    CHECK_FALSE(host.say(Push{.session = session, .records = {{"s" + good.key, good.record}}}));
  }
  SUBCASE("an answer") { CHECK_FALSE(host.say(PushReply{.session = session})); }
  SUBCASE("a range of the system's key space") {
    CHECK_FALSE(host.say(
        Descend{.session = session, .basis = host.filled.basis(), .to_list = {{"s", "t"}}}));
  }
  SUBCASE("more open questions than the credit allows") {
    for (int i = 0; i < 16; ++i) REQUIRE(host.say(Push{.session = session, .records = {good}}));
    CHECK_FALSE(host.say(Push{.session = session, .records = {good}}));
  }
  CHECK(only<Merge>(host.effects).empty());
  CHECK(host.responder.sessions() == 1);
}

TEST_CASE("a question about a dropped cut is answered at the newest cut") {
  Host host;
  host.ask(host.probe());
  const auto basis = host.filled.basis();
  host.filled.age();
  const core::Range range{numbered_key(0), numbered_key(10)};
  REQUIRE(host.say(Descend{.session = session, .basis = basis, .to_list = {range}}).has_value());
  const auto list = only<List>(host.effects).at(0);
  auto listing = host.filled.side.list(list.range, list.options);
  host.effects.clear();
  list.done(noon, host.effects, listing);
  CHECK(sent<DescendReply>(host.effects).at(0).lists.at(0).items.size() == 10);
}

TEST_CASE("a question about a cut that is not applied yet is refused") {
  Host host;
  host.ask(host.probe());
  auto basis = host.filled.basis();
  basis.cut.second += 1;
  REQUIRE(host.say(Descend{.session = session, .basis = basis, .request = 1}).has_value());
  CHECK(sent<DescendReply>(host.effects).at(0).gone);
}

TEST_CASE(
    "silence, a lost link and a changed local state end a session, a question keeps it open") {
  Host host;
  host.ask(host.probe());
  CHECK(host.responder.next_deadline() == noon + 20s);
  SUBCASE("silence") {
    host.responder.on_time(noon + 20s - 1ns);
    CHECK(host.responder.sessions() == 1);
    host.responder.on_time(noon + 20s);
  }
  SUBCASE("a question") {
    host.effects.clear();
    REQUIRE(host.responder.on_message(peer, Pull{.session = session}, noon + 19s, host.effects));
    host.responder.on_time(noon + 20s);
    CHECK(host.responder.sessions() == 1);
    host.responder.on_time(noon + 39s);
  }
  SUBCASE("a lost link") {
    host.responder.on_link_down({8});
    CHECK(host.responder.sessions() == 1);
    host.responder.on_link_down(peer);
  }
  SUBCASE("a changed local state") {
    host.effects.clear();
    host.responder.close_repairs(host.effects);
    CHECK(sent<Abort>(host.effects).size() == 1);
  }
  SUBCASE("an abort") { REQUIRE(host.say(Abort{session})); }
  CHECK(host.responder.sessions() == 0);
  CHECK_FALSE(host.responder.next_deadline().has_value());
}

TEST_CASE("other traffic on the link does not keep an abandoned session open") {
  Host host;
  REQUIRE(host.ask(host.probe()).verdict == Verdict::differ);
  auto deadline = noon + 5min;
  SUBCASE("without further questions") {}
  SUBCASE("a question restarts the timeout") {
    REQUIRE(host.responder.on_message(peer, Push{.session = session}, noon + 10s, host.effects));
    deadline += 10s;
  }
  SUBCASE("so does a part of a large message") {
    host.responder.on_part_moved(peer, noon + 10s);
    deadline += 10s;
  }
  SUBCASE("an outage suspends the timeout") {
    host.responder.on_link_moved(peer, noon + 1min);
    host.responder.on_link_paused(peer);
    host.responder.on_link_up(peer, noon + 1min + 5min);
    deadline += 5min;
  }
  host.responder.on_link_moved(peer, deadline - 1s);
  CHECK(host.responder.next_deadline() == deadline);
  host.responder.on_time(deadline - 1ns);
  CHECK(host.responder.has_repair_from(peer));
  host.responder.on_time(deadline);
  CHECK_FALSE(host.responder.has_repair_from(peer));
}

}
}
