// The walk and the exchange of a session (reconcile/initiator/session_walk.cc).

#include <doctest/doctest.h>

#include "core/generation.h"
#include "core/key.h"
#include "core/limits.h"
#include "reconcile/common/division.h"
#include "unit/reconcile/played.h"

namespace starling::reconcile::session_walk_test {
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

TEST_CASE("a repair fetches newer records, pushes newer records, and compares the roots again") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  auto newer = one.ours.item(numbered_key(1));
  newer.hlc.value += 1;
  one.answer_list({one.ours.item(numbered_key(0)), newer});

  const auto pull = sent<Pull>(one.effects).at(0);
  CHECK(pull.wanted.at(0).keys == std::vector{newer.key});
  const auto fetch = only<Fetch>(one.effects).at(0);
  CHECK(fetch.keys == std::vector{numbered_key(2)});

  auto records = one.ours.side.fetch(fetch.keys);
  one.effects.clear();
  fetch.done(noon, one.effects, records);
  const auto push = sent<Push>(one.effects).at(0);
  CHECK(push.records.at(0).key == numbered_key(2));
  REQUIRE(one.hear(PushReply{.request = push.request, .taken = 1}));

  auto record = testing::value_record(newer.hlc.value, 1, "newer");
  REQUIRE(one.hear(PullReply{.request = pull.request, .records = {{numbered_key(1), record}}}));
  const auto merge = only<Merge>(one.effects).at(0);
  CHECK(sent<Probe>(one.effects).empty());  // The record is not in the store yet.
  one.effects.clear();
  merge.done(noon, one.effects, 0);
  CHECK(sent<Probe>(one.effects).size() == 1);
  CHECK(one.session.state() == Session::State::verifying);
  one.answer_probe(Verdict::equal);
  const auto ended = one.ended();
  CHECK(ended.outcome == Outcome::repaired);
  CHECK(ended.stats.records_sent == 1);
  CHECK(ended.stats.records_received == 1);
  CHECK(ended.stats.keys_differ == 2);
  CHECK(ended.stats.leaves_differ == 1);
  CHECK(ended.stats.round_trips == 4);
}

TEST_CASE("a node that is behind pushes records above the horizon and offers those below") {
  Played one;
  one.local_state = {.is_ready = true, .horizon = horizon};
  one.start();
  REQUIRE(one.hear(differ(true)));
  auto older = one.ours.item(numbered_key(0));
  older.hlc.value -= 1;
  one.answer_list({older, one.ours.item(numbered_key(1))});
  CHECK(only<Fetch>(one.effects).at(0).keys == std::vector{numbered_key(2)});
  const auto offer = sent<Offer>(one.effects).at(0);
  const merkle::KeyHead head{numbered_key(0), one.ours.side.store.at(numbered_key(0)).head};
  CHECK(offer.heads == std::vector{head});
  auto records = one.ours.side.fetch({numbered_key(2)});
  const auto fetch = only<Fetch>(one.effects).at(0);
  fetch.done(noon, one.effects, records);
  REQUIRE(one.hear(PushReply{.request = sent<Push>(one.effects).at(0).request, .taken = 1}));

  REQUIRE(one.hear(OfferReply{.request = offer.request, .leave = {0}}));
  const auto leave = only<SetAside>(one.effects).at(0);
  CHECK(leave.heads == std::vector{head});
  CHECK(leave.terms == stability::RepairTerms{.horizon = horizon, .is_peer_current = true});
  CHECK(sent<Pull>(one.effects).empty());  // The peer's older record would lose the merge now.
  one.effects.clear();
  leave.done(noon, one.effects);
  const auto pull = sent<Pull>(one.effects).at(0);
  CHECK(pull.wanted.at(0).keys == std::vector{one.ours.hash(numbered_key(0))});
  REQUIRE(one.hear(PullReply{.request = pull.request,
                             .records = {{numbered_key(0), testing::value_record(1, 1, "old")}}}));
  const auto merge = only<Merge>(one.effects).at(0);
  CHECK(merge.terms.is_peer_current);
  one.effects.clear();
  merge.done(noon, one.effects, 0);
  CHECK(one.session.state() == Session::State::verifying);
  one.answer_probe(Verdict::equal);
  CHECK(one.ended().outcome == Outcome::repaired);
  CHECK(one.ended().stats.records_left == 1);
}

TEST_CASE("a node that is behind pushes an old record only if the peer cannot read its copy") {
  Played one;
  one.local_state = {.is_ready = true, .horizon = horizon};
  one.start();
  REQUIRE(one.hear(differ(true)));
  one.answer_list({one.ours.item(numbered_key(1)), one.ours.item(numbered_key(2))});
  const auto offer = sent<Offer>(one.effects).at(0);
  CHECK_FALSE(one.hear(OfferReply{.request = offer.request, .requested = {1}}));
  one.effects.clear();
  REQUIRE(one.hear(OfferReply{.request = offer.request, .requested = {0}}));
  const auto fetch = only<Fetch>(one.effects).at(0);
  CHECK(fetch.keys == std::vector{numbered_key(0)});
  auto records = one.ours.side.fetch(fetch.keys);
  fetch.done(noon, one.effects, records);
  CHECK(sent<Push>(one.effects).at(0).records.at(0).key == numbered_key(0));
}

TEST_CASE("an old reset of a counter is pushed unasked only if its host was removed as absent") {
  using enum stability::RemovalReason;
  for (const auto reason : {absent, forgotten}) {
    const core::NodeId former{7};
    stability::MembershipHistory history;
    history.add({.id = former, .until = {1}, .reason = reason, .newest = {1}});
    auto reset = testing::value_record(1, 1, "share");
    reset.head.amended = {{2}, former};
    reset.head.expiry_ms = 1;

    Played one;
    REQUIRE(one.ours.side.index.prepare_passing(horizon));
    one.ours.side.index.pass(core::PurgePoint::end_of(horizon), {});
    one.local_state = {.is_ready = true, .horizon = horizon, .history = &history};
    one.start();
    REQUIRE(one.hear(differ(true)));
    const auto key = numbered_key(3);
    one.answer_list({one.ours.item(numbered_key(0)),
                     one.ours.item(numbered_key(1)),
                     one.ours.item(numbered_key(2)),
                     {one.ours.hash(key), {1}, 0}});
    const auto pull = sent<Pull>(one.effects).at(0);
    const auto theirs = testing::value_record(1, 1, "share");
    REQUIRE(one.hear(PullReply{.request = pull.request, .records = {{key, theirs}}}));
    one.session.push_passed_winners({key});
    const auto merge = only<Merge>(one.effects).at(0);
    merge.done(noon, one.effects, 0);
    const auto fetch = only<Fetch>(one.effects).at(0);
    Fetch::Records records{reset};
    fetch.done(noon, one.effects, records);
    CHECK(sent<Push>(one.effects).size() == (reason == absent ? 1U : 0U));
  }
}

TEST_CASE("a returning host ends its repair although the peer does not take an offline delete") {
  const auto key = numbered_key(0);
  Played one{{{key, {{.stamp = {core::Hlc::from_ms(1), {1}}, .tombstone = true}}}}, horizon};
  stability::MembershipHistory history;
  history.add({.id = {1}, .until = {1}, .newest = {1}});
  one.local_state = {.is_ready = true, .horizon = horizon, .history = &history};
  one.start();
  REQUIRE(one.hear(differ(true)));
  one.answer_list({{one.ours.hash(key), {1}, 0}});

  REQUIRE(
      one.hear(OfferReply{.request = sent<Offer>(one.effects).at(0).request, .requested = {0}}));

  for (int pushes = 1;; ++pushes) {
    REQUIRE(pushes < 10);
    const auto fetch = only<Fetch>(one.effects).at(0);
    auto records = one.ours.side.fetch(fetch.keys);
    fetch.done(noon, one.effects, records);
    REQUIRE(one.hear(PushReply{.request = sent<Push>(one.effects).at(0).request, .taken = 0}));
    if (one.session.state() == Session::State::verifying) break;

    // The peer's value loses to the tombstone, so the node has that pushed again.
    REQUIRE(one.hear(PullReply{.request = sent<Pull>(one.effects).at(0).request,
                               .records = {{key, testing::value_record(1, 1, "deleted")}}}));
    const auto merge = only<Merge>(one.effects).at(0);
    one.session.push_passed_winners({key});
    merge.done(noon, one.effects, 0);
  }
}

TEST_CASE("two nodes that are behind neither offer nor take records below the horizon") {
  Played one;
  one.local_state = {.is_ready = true, .horizon = horizon};
  one.start();
  REQUIRE(one.hear(differ(false)));
  const Item unknown{12345, {1}, 0};
  const Item wanted{54321, {horizon.value + 1}, 0};
  one.answer_list(
      {unknown, wanted, one.ours.item(numbered_key(1)), one.ours.item(numbered_key(2))});
  CHECK(sent<Offer>(one.effects).empty());
  CHECK(only<Fetch>(one.effects).empty());
  const auto pull = sent<Pull>(one.effects).at(0);
  CHECK(pull.wanted.at(0).keys == std::vector{wanted.key});
  REQUIRE(one.hear(PullReply{.request = pull.request}));
  CHECK(one.session.state() == Session::State::verifying);
  REQUIRE(one.hear(differ(false)));
  CHECK(one.ended().outcome == Outcome::refused);
  CHECK(one.ended().failure.empty());
  CHECK(one.session.is_for_others());
}

TEST_CASE("records below the horizon from a peer that is behind are ignored") {
  Played one;
  one.local_state = {.is_ready = true, .horizon = horizon};
  one.start();
  REQUIRE(one.hear(differ(false)));
  auto newer = one.ours.item(numbered_key(1));
  newer.hlc.value += 1;
  one.answer_list({one.ours.item(numbered_key(0)), newer, one.ours.item(numbered_key(2))});
  const auto pull = sent<Pull>(one.effects).at(0);
  REQUIRE(one.hear(
      PullReply{.request = pull.request,
                .records = {{numbered_key(1), testing::value_record(horizon.value, 1, "v")}}}));
  CHECK(only<Merge>(one.effects).empty());
}

TEST_CASE("a node that is behind asks for the TTL record if the peer refuses a recent element") {
  const auto base = numbered_key(0);
  const core::Stamp generation{core::Hlc::from_ms(1), {}};
  const auto key = core::encode_element(base, core::Kind::field, "recent");
  core::Record field{{.stamp = {core::Hlc::from_ms(2), {1}}}};
  core::append_generation(field.value, {generation});
  Played one{{{key, field}}};
  one.local_state = {.is_ready = true, .horizon = horizon};
  one.start();
  REQUIRE(one.hear(differ(true)));
  one.answer_list({});
  auto records = one.ours.side.fetch({key});
  const auto fetch = only<Fetch>(one.effects).at(0);
  fetch.done(noon, one.effects, records);

  // The horizon has passed the TTL record that ends the field, so it is not in the peer's tree.
  REQUIRE(one.hear(PushReply{.request = sent<Push>(one.effects).at(0).request, .taken = 0}));
  const auto pull = sent<Pull>(one.effects).at(0);
  CHECK(pull.wanted.back().keys ==
        std::vector{one.ours.hash(core::encode_key_ttl(base, generation))});
}

TEST_CASE(
    "a repair whose roots still differ at the end is incomplete, and the peer gets an abort") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  one.answer_list({one.ours.item(numbered_key(0)), one.ours.item(numbered_key(1)),
                   one.ours.item(numbered_key(2))});
  CHECK(one.session.state() == Session::State::verifying);
  one.answer_probe(Verdict::differ);
  CHECK(one.ended().outcome == Outcome::incomplete);
  CHECK(sent<Abort>(one.effects).size() == 1);
}

TEST_CASE("of the records that an empty peer lacks, only some wait to be sent at a time") {
  testing::Records stored;
  SUBCASE("many keys") { stored = testing::numbered_records(100'000); }
  SUBCASE("long keys") {
    for (const auto& [key, record] : testing::numbered_records(1'500))
      stored[core::encode_key(key + std::string(4000, '\0'))] = record;
  }
  const auto records = stored.size();
  Played one{stored};
  one.start();
  one.answer_probe(Verdict::differ);
  one.answer_list({});
  std::size_t listed = 0;
  for (auto lists = only<List>(one.effects); !lists.empty(); lists = only<List>(one.effects)) {
    one.effects.clear();
    for (const auto& list : lists) {
      auto listing = one.ours.side.list(list.range, list.options);
      listed += listing.records.size();
      list.done(noon, one.effects, listing);
    }
  }
  CHECK(listed > records / 10);
  CHECK(listed < records / 2);
}

TEST_CASE("a node that is low on space asks for deletes only if the heads cannot fit") {
  constexpr std::size_t records = 600;
  Played one{1};
  one.local_state.has_free_space = false;
  one.local_state.space_for_backlog = 10'000;
  one.start();
  one.answer_probe(Verdict::differ);
  std::vector<Item> missing{one.ours.item(numbered_key(0))};
  for (std::uint32_t i = 0; i < records; ++i) missing.push_back({i, {i + 10}, 0});
  one.answer_list(missing);
  const auto pull = sent<Pull>(one.effects).at(0);
  CHECK(pull.deletes_only);

  Played few{1};
  few.local_state.has_free_space = false;
  few.local_state.space_for_backlog = 10'000;
  few.start();
  few.answer_probe(Verdict::differ);
  missing.resize(10);
  few.answer_list(missing);
  CHECK_FALSE(sent<Pull>(few.effects).at(0).deletes_only);
}

TEST_CASE("a peer without room is given deletes first") {
  Played one;
  const auto deleted = numbered_key(1);
  one.ours.side.store.at(deleted).head.tombstone = true;
  one.start();
  REQUIRE(one.hear(ProbeReply{.session = {5},
                              .verdict = Verdict::differ,
                              .newest_cut = one.ours.index().newest_cut(),
                              .takes_deletes_only = true}));
  one.answer_list({});
  CHECK(only<Fetch>(one.effects).at(0).keys == std::vector{deleted});
  CHECK(one.session.is_for_others());
}

TEST_CASE("after its cut is dropped, a session probes again and continues at a newer cut") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  const auto question = sent<Descend>(one.effects).at(0);
  one.ours.age();
  REQUIRE(one.hear(DescendReply{.request = question.request, .gone = true}));
  const auto probe = sent<Probe>(one.effects).at(0);
  CHECK(probe.basis.cut > question.basis.cut);
  one.answer_probe(Verdict::differ);
  const auto again = sent<Descend>(one.effects).at(0);
  CHECK(again.basis.cut == probe.basis.cut);
  CHECK(again.to_list == question.to_list);
}

TEST_CASE("a walk goes on if its probe has waited in a queue until the cut was dropped") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  const auto question = sent<Descend>(one.effects).at(0);
  REQUIRE(one.hear(DescendReply{.request = question.request, .gone = true}));
  one.ours.age();
  const auto newest = one.ours.index().newest_cut();
  REQUIRE(one.hear(ProbeReply{.verdict = Verdict::gone, .newest_cut = newest}, noon + 15s));
  CHECK(only<Ended>(one.effects).empty());
  CHECK(sent<Probe>(one.effects).at(0).basis.cut == newest);
}

TEST_CASE("a walk goes on if the answer to its probe arrives after the cut was dropped") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  const auto question = sent<Descend>(one.effects).at(0);
  REQUIRE(one.hear(DescendReply{.request = question.request, .gone = true}));
  one.ours.age();
  one.answer_probe(Verdict::differ);
  CHECK(sent<Probe>(one.effects).empty());
  REQUIRE(sent<Descend>(one.effects).size() == 1);
  CHECK(one.ours.index().is_kept(sent<Descend>(one.effects).at(0).basis.cut));
}

TEST_CASE("a walk that makes progress may outlast hundreds of cuts") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  for (std::uint64_t turn = 1; turn <= 200; ++turn) {
    const auto question = sent<Descend>(one.effects).at(0);
    one.ours.side.index.advance(core::Hlc::from_ms(testing::loaded_until_ms + turn * 10'000));
    DescendReply reply{.request = question.request};
    reply.lists.push_back({.range = {question.to_list.at(0).begin, numbered_key(turn)}});
    REQUIRE(one.hear(reply));
    if (!sent<Probe>(one.effects).empty()) one.answer_probe(Verdict::differ);
    REQUIRE(one.session.state() == Session::State::walking);
  }
}

TEST_CASE("a walk ends if the peer never has the cut of a question") {
  Played one;
  one.start();
  for (int probes = 1; one.session.state() != Session::State::finished; ++probes) {
    REQUIRE(probes < 200);
    one.answer_probe(Verdict::differ);
    const auto question = sent<Descend>(one.effects).at(0);
    REQUIRE(one.hear(DescendReply{.request = question.request, .gone = true}));
  }
  CHECK(one.ended().outcome == Outcome::failed);
}

TEST_CASE("a walk whose listing has paused continues at a newer cut without a probe") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  // So many leaves pause the listing of the remaining keys.
  DescendReply reply{.request = sent<Descend>(one.effects).at(0).request};
  auto begin = core::all_keys().begin;
  for (std::uint64_t leaf = 0; leaf < 256; ++leaf) {
    const auto end = numbered_key(leaf);
    reply.lists.push_back({.range = {begin, end}});
    begin = end;
  }
  one.ours.age();
  REQUIRE(one.hear(reply));
  CHECK(sent<Probe>(one.effects).empty());
  CHECK(sent<Descend>(one.effects).empty());
  one.serve();
  CHECK(sent<Probe>(one.effects).empty());
  CHECK(one.ours.index().is_kept(sent<Descend>(one.effects).at(0).basis.cut));
}

TEST_CASE("parts of a message postpone the deadline while a list is awaited, but not afterwards") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  const auto question = sent<Descend>(one.effects).at(0);
  core::Instant now = noon;
  const auto survives_parts = [&](core::Duration time) {
    for (const auto end = now + time; now < end;) {
      one.session.on_link_moved(now += 1s);
      one.session.on_part_moved(now);
      one.session.on_time(now, one.effects);
    }
    return one.session.state() != Session::State::finished;
  };
  REQUIRE(survives_parts(20min));
  REQUIRE(
      one.hear(DescendReply{.request = question.request, .lists = {{core::all_keys(), {}}}}, now));
  CHECK(survives_parts(10min - 1s));
  CHECK_FALSE(survives_parts(1s));
}

TEST_CASE("a repair on a busy link waits for the largest value, but not forever") {
  Played one;
  one.start();
  one.answer_probe(Verdict::differ);
  auto newer = one.ours.item(numbered_key(1));
  newer.hlc.value += 1;
  one.answer_list({one.ours.item(numbered_key(0)), newer, one.ours.item(numbered_key(2))});
  const auto pull = sent<Pull>(one.effects).at(0);
  core::Instant now = noon;
  const auto survives_traffic = [&](core::Duration time) {
    for (const auto end = now + time; now < end;) {
      one.session.on_link_moved(now += 1s);
      one.session.on_time(now, one.effects);
    }
    return one.session.state() != Session::State::finished;
  };

  SUBCASE("the answer is lost") {
    CHECK(survives_traffic(5min - 1s));
    CHECK(one.session.next_deadline() == noon + 5min);
    REQUIRE_FALSE(survives_traffic(1s));
    CHECK(one.ended().outcome == Outcome::failed);
    CHECK(sent<Abort>(one.effects).size() == 1);
  }
  SUBCASE("an outage suspends the timeout without restarting it") {
    CHECK(survives_traffic(5min - 1min));
    one.session.pause();
    one.session.on_time(now += 5min, one.effects);
    one.session.go_on(now);
    CHECK(survives_traffic(59s));
    CHECK_FALSE(survives_traffic(1s));
  }
  SUBCASE("an outage of ten minutes ends the session") {
    one.session.pause();
    CHECK(one.session.next_deadline() == noon + 10min);
    one.session.on_time(noon + 10min, one.effects);
    CHECK(one.session.state() == Session::State::finished);
  }
  SUBCASE("the answer arrives in parts, for three hours") {
    while (now < noon + 3h) {
      REQUIRE(survives_traffic(1min));
      one.session.on_part_moved(now);
    }
    const auto record = testing::value_record(newer.hlc.value, 1, "newer");
    REQUIRE(
        one.hear(PullReply{.request = pull.request, .records = {{numbered_key(1), record}}}, now));
    const auto merge = only<Merge>(one.effects).at(0);
    merge.done(now, one.effects, 1);
    REQUIRE(survives_traffic(4min));
    REQUIRE(one.hear(ProbeReply{.session = {5}, .verdict = Verdict::equal}, now));
    CHECK(one.ended().outcome == Outcome::repaired);
  }
}

}
}
