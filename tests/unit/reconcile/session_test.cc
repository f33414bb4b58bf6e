#include "reconcile/initiator/session.h"

#include <doctest/doctest.h>

#include "reconcile/common/division.h"
#include "unit/reconcile/played.h"

namespace starling::reconcile::session_test {
namespace {

using namespace std::chrono_literals;
using testing::differ;
using testing::horizon;
using testing::noon;
using testing::numbered_key;
using testing::only;
using testing::peer;
using testing::Played;
using testing::sent;

TEST_CASE("an equal root ends the session after one round trip") {
  Played one;
  one.start();
  const auto probe = sent<Probe>(one.effects).at(0);
  CHECK(probe.root == one.ours.index().root(probe.basis.cut));
  one.answer_probe(Verdict::equal);
  CHECK(one.session.state() == Session::State::finished);
  CHECK(one.ended().outcome == Outcome::equal);
  CHECK(one.ended().stats.round_trips == 1);
  CHECK(sent<Abort>(one.effects).empty());
}

TEST_CASE("a current node leaves the repair to a peer that is behind") {
  Played one;
  one.local_state = {.is_ready = true, .horizon = horizon, .is_current = true};
  one.start();
  CHECK(sent<Probe>(one.effects).at(0).is_current);
  SUBCASE("the verdict says so") { one.answer_probe(Verdict::behind); }
  SUBCASE("its local state says so") { REQUIRE(one.hear(differ(false))); }
  CHECK(one.ended().outcome == Outcome::refused);
  CHECK(one.ended().failure.empty());
}

TEST_CASE("a session ends when the horizon, the roster or the state of the peer changes") {
  Played one;
  one.local_state = {.is_ready = true, .horizon = horizon};
  one.start();
  auto reply = differ(true);
  SUBCASE("another horizon") {
    reply.horizon = {1};
    REQUIRE(one.hear(reply));
    CHECK(one.ended().outcome == Outcome::refused);
  }
  SUBCASE("another roster") {
    reply.roster_hash = 1;
    REQUIRE(one.hear(reply));
    CHECK(one.ended().outcome == Outcome::refused);
  }
  SUBCASE("the peer is no longer current") {
    REQUIRE(one.hear(reply));
    one.answer_list({one.ours.item(numbered_key(0)), one.ours.item(numbered_key(1)),
                     one.ours.item(numbered_key(2))});
    REQUIRE(one.hear(differ(false)));
    CHECK(one.ended().outcome == Outcome::refused);
  }
}

TEST_CASE("very different record counts make a session a bulk repair before any record has moved") {
  Played one;
  one.start();
  auto reply = ProbeReply{.session = {5}, .verdict = Verdict::differ, .count = 4 + bulk_records};
  REQUIRE(one.hear(reply));
  CHECK(one.session.is_bulk());
}

TEST_CASE("a refusal ends the session with its reason, unless repairs only take turns") {
  const auto failure_of = [](Verdict verdict) {
    Played one;
    one.start();
    one.answer_probe(verdict);
    CHECK(one.ended().outcome == Outcome::refused);
    return one.ended().failure;
  };
  for (const auto verdict : {Verdict::frozen, Verdict::starting, Verdict::foreign}) {
    CHECK_FALSE(failure_of(verdict).empty());
  }
  for (const auto verdict : {Verdict::busy, Verdict::crossed}) {
    CHECK(failure_of(verdict).empty());
  }
}

TEST_CASE("a cut that the peer has not reached is asked for again, for up to four seconds") {
  Played one;
  one.start();
  auto now = noon;
  std::size_t probes = 1;
  while (one.session.state() != Session::State::finished) {
    REQUIRE(one.hear(ProbeReply{.session = {5},
                                .verdict = Verdict::not_yet,
                                .newest_cut = {one.ours.index().newest_cut().second - 1}},
                     now));
    if (one.session.state() == Session::State::finished) break;
    REQUIRE(one.session.next_deadline() == now + 300ms);
    now += 300ms;
    one.effects.clear();
    one.session.on_time(now, one.effects);
    probes += sent<Probe>(one.effects).size();
  }
  CHECK(probes == 15);
  CHECK(one.ended().outcome == Outcome::refused);
}

TEST_CASE("a silent peer is abandoned at its deadline and not a tick before") {
  Played one;
  one.start();
  one.effects.clear();
  one.session.on_time(noon + 20s - 1ns, one.effects);
  CHECK(one.effects.empty());
  one.session.on_time(noon + 20s, one.effects);
  CHECK(one.ended().outcome == Outcome::failed);
  CHECK(one.session.was_unreachable());
  CHECK(sent<Abort>(one.effects).size() == 1);
}

TEST_CASE(
    "a slow store of our own does not count as a silent peer, but the session has a deadline") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  const auto question = sent<Descend>(one.effects).at(0);
  REQUIRE(one.hear(DescendReply{.request = question.request, .lists = {{core::all_keys(), {}}}}));
  one.effects.clear();
  one.session.on_time(noon + 4min, one.effects);
  CHECK(one.effects.empty());
  CHECK(one.session.next_deadline() == noon + 5min);
  one.session.on_time(noon + 5min, one.effects);
  CHECK(one.ended().outcome == Outcome::failed);
}

TEST_CASE("if our cut was dropped before the opening division arrived, the session probes again") {
  Played one{3000};
  one.start();
  const auto opening = *opening_division(one.ours.index(), one.ours.basis());
  one.ours.age();
  REQUIRE(one.hear(ProbeReply{.verdict = Verdict::differ, .opening_division = {opening}}));
  CHECK(sent<Descend>(one.effects).empty());
  CHECK(sent<Probe>(one.effects).at(0).basis.cut == one.ours.index().newest_cut());
}

TEST_CASE("a session that ends for lack of a cut tells the peer that has admitted it") {
  Played one;
  one.start();
  one.ours.age();
  one.local_state.is_ready = false;
  REQUIRE(one.hear(ProbeReply{.verdict = Verdict::differ}));
  one.session.on_time(noon + 8s, one.effects);
  CHECK(one.ended().outcome == Outcome::refused);
  CHECK(sent<Abort>(one.effects).size() == 1);
}

TEST_CASE("malformed and unrequested messages are refused and change nothing") {
  Played one;
  one.start();
  CHECK_FALSE(one.hear(DescendReply{.request = 1}));
  CHECK_FALSE(one.hear(PullReply{.request = 1}));
  CHECK_FALSE(one.hear(PushReply{.request = 1}));
  CHECK_FALSE(one.hear(Probe{}));
  CHECK_FALSE(
      one.hear(ProbeReply{.verdict = Verdict::differ,
                          .opening_division = {{.range = {"ua", "ub"}, .fingerprints = {1}}}}));
  CHECK(one.effects.empty());
  CHECK(one.session.state() == Session::State::probing);
  one.answer_probe(Verdict::differ);
  const auto asked = one.effects;
  CHECK_FALSE(one.hear(ProbeReply{.verdict = Verdict::equal}));
  one.effects = asked;
  one.answer_list({{.key = 1, .hlc = {9}}});
  const auto pull = sent<Pull>(one.effects).at(0);
  CHECK_FALSE(one.hear(PullReply{.request = pull.request,
                                 .records = {{numbered_key(0), testing::value_record(1, 1, "")}}}));
  CHECK(one.effects.empty());
}

TEST_CASE("a lost link, an abort and our own decision end a session") {
  Played one;
  one.start();
  one.effects.clear();
  SUBCASE("a lost link") {
    one.session.on_link_down(noon, one.effects);
    CHECK(one.session.was_unreachable());
    CHECK(sent<Abort>(one.effects).empty());
  }
  SUBCASE("an abort that has crossed our probe, which would stay open on the peer") {
    REQUIRE(one.hear(Abort{{5}}));
    CHECK(sent<Abort>(one.effects).size() == 1);
  }
  SUBCASE("our own decision") {
    one.session.give_up("frozen", noon, one.effects);
    CHECK(sent<Abort>(one.effects).size() == 1);
    CHECK(one.ended().failure == "frozen");
  }
  CHECK(one.ended().outcome == Outcome::failed);
  CHECK_FALSE(one.session.next_deadline().has_value());
}

}
}
