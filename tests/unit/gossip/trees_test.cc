#include "gossip/trees.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "core/limits.h"
#include "core/prng.h"
#include "gossip/forward_log.h"
#include "gossip/limits.h"
#include "gossip/member_sets.h"

namespace starling::gossip::trees_test {
namespace {

using namespace std::chrono_literals;
using Ids = std::vector<core::NodeId>;
using Updates = std::map<core::NodeId, TreeUpdate>;

constexpr core::NodeId a{1}, b{2}, c{3}, origin{9};

struct Fixture {
  Fixture() {
    for (const auto peer : {a, b, c}) trees.on_link_up(peer);
  }
  Trees::Verdict hear(core::NodeId from, std::uint64_t mark, Route route = Route::tree) {
    return trees.on_message({.origin = origin, .from = from, .route = route, .mark = mark});
  }
  // a is the parent, and b was told to stop.
  void grow() {
    hear(a, 1);
    hear(b, 1);
    trees.take_updates();
  }
  Trees trees;
};

TEST_CASE_FIXTURE(Fixture, "a new message goes to all others, and a second copy is declined once") {
  CHECK(hear(a, 1).receivers == Ids{b, c});
  CHECK_FALSE(hear(b, 1).is_new);
  CHECK(trees.take_updates() == Updates{{b, {.prune = {origin}}}});
  hear(b, 1);
  hear(a, 1);
  CHECK(trees.take_updates().empty());
}

TEST_CASE_FIXTURE(Fixture, "a neighbour gets only what it wants, until its link is new") {
  trees.on_update(c, {.prune = {origin}});
  CHECK(hear(a, 1).receivers == Ids{b});
  trees.on_update(c, {.graft = {origin}});
  CHECK(hear(a, 2).receivers == Ids{b, c});
  trees.on_update(c, {.prune = {origin}});
  trees.on_link_up(c);
  CHECK(hear(a, 3).receivers == Ids{b, c});
}

TEST_CASE_FIXTURE(Fixture, "two messages that cross do not make a node decline both neighbours") {
  grow();
  const auto early = hear(b, 2);
  CHECK(early.is_new);
  CHECK(early.route == Route::detour);
  hear(a, 2);
  CHECK(trees.take_updates().empty());
}

TEST_CASE_FIXTURE(Fixture, "a detour makes no parent, so that parents form no cycle") {
  CHECK(hear(a, 1, Route::detour).route == Route::detour);
  hear(b, 1);
  CHECK(trees.take_updates().empty());
}

TEST_CASE_FIXTURE(Fixture, "a link that is about to be closed makes no parent") {
  const auto hear_twice = [&](std::uint64_t mark) {
    CHECK(hear(origin, mark, Route::own).is_new);
    hear(b, mark);
    return trees.take_updates()[b];
  };
  trees.on_link_up(origin);
  CHECK(hear_twice(1) == TreeUpdate{.prune = {origin}});
  trees.set_closing(origin, true);
  trees.on_direct(origin);
  CHECK(hear_twice(2) == TreeUpdate{.graft = {origin}});
  trees.set_closing(origin, false);
  CHECK(hear_twice(3) == TreeUpdate{.prune = {origin}});
}

TEST_CASE_FIXTURE(Fixture, "a node without a parent asks all neighbours, its children included") {
  grow();
  SUBCASE("the parent is silent") { trees.on_peer_silent(a); }
  SUBCASE("the parent has none") { trees.on_update(a, {.graft = {origin}}); }
  SUBCASE("a repair was needed") { trees.on_missed(origin); }
  const TreeUpdate wanted{.graft = {origin}};
  CHECK(trees.take_updates() == Updates{{a, wanted}, {b, wanted}, {c, wanted}});
  CHECK(hear(b, 2).route == Route::tree);
}

TEST_CASE_FIXTURE(Fixture, "the loss of another neighbour changes nothing") {
  grow();
  trees.on_link_ended(b);
  trees.on_update(c, {.graft = {origin}});
  CHECK(trees.take_updates().empty());
}

TEST_CASE_FIXTURE(Fixture, "publications have marks of their own") {
  hear(a, 100);
  CHECK(trees.on_message({origin, a, Route::tree, Trees::Series::publications, 5}).is_new);
}

// ---- the log of forwarded messages -------------------------------------------------------------

constexpr core::Instant noon{12h};

Rumours of_size(std::size_t bytes, std::uint64_t ms = 1) {
  core::Record record{.head = {.stamp = {core::Hlc::from_ms(ms), origin}},
                      .value = core::Bytes(bytes, 'v')};
  return {.records = {{"k", record}}, .route = Route::tree, .origin = origin};
}

TEST_CASE("a link whose window is full holds up no other, and goes on in order") {
  ForwardLog log;
  log.add(of_size(core::limits::rumour_window_bytes), {a});
  log.add(of_size(1), {a, b});
  log.add(of_size(1), {a, b});
  CHECK(log.take(a, noon)->first_sequence == 1);
  CHECK_FALSE(log.take(a, noon));
  CHECK(log.take(b, noon)->first_sequence == 2);
  CHECK(log.take(b, noon)->first_sequence == 3);
  log.on_ack(a, 1, noon);
  CHECK(log.take(a, noon)->first_sequence == 2);
  CHECK(log.take(a, noon)->first_sequence == 3);
  CHECK(log.bytes() == 0);
}

TEST_CASE("a neighbour that acknowledges nothing costs no more than the log holds") {
  ForwardLog log;
  std::size_t dropped = 0;
  for (int i = 0; i < 100; ++i) {
    dropped += log.add(of_size(100'000, 5), {a});
    log.take(a, noon);
    CHECK(log.bytes() <= gossip::limits::rumour_log_bytes_max);
  }
  CHECK(dropped > 0);
  CHECK(log.is_behind(a, core::Hlc::from_ms(5)));
  CHECK_FALSE(log.is_behind(a, core::Hlc::from_ms(4)));
  log.give_up_if_silent(a, noon + 1s);
  CHECK_FALSE(log.is_behind(a, core::Hlc::from_ms(5)));
  CHECK(log.bytes() == 0);
}

TEST_CASE("a write that a full log has removed counts as unsent until its successor is sent") {
  ForwardLog log;
  auto overwrite = [&, ms = std::uint64_t{1'000}]() mutable {
    for (int i = 0; i < 100; ++i) {
      auto message = of_size(100'000, ms + 10);
      message.follows = core::Hlc::from_ms(std::exchange(ms, ms + 10));
      CHECK(log.add(message, {a}) == 0);
    }
  };
  overwrite();
  CHECK(log.has_unsent(a, 1));
  overwrite();
  CHECK(log.has_unsent(a, 1));
  while (const auto sent = log.take(a, noon, core::end_of({3}))) {
    log.on_ack(a, sent->first_sequence, noon);
    overwrite();
  }
  CHECK_FALSE(log.has_unsent(a, 1));
}

// ---- sets of members ---------------------------------------------------------------------------

TEST_CASE("levels round down to steps, and keep the least cut") {
  const std::vector<core::Cut> cuts{{61}, {95}, {92}, {64}};
  CHECK(cuts_of(levels_of(cuts, 30), 4) == std::vector<core::Cut>{{61}, {90}, {90}, {61}});
}

TEST_CASE("levels never say more than the cuts, and lose nothing in a small cluster") {
  core::Prng prng{1};
  for (int round = 0; round < 300; ++round) {
    std::vector<core::Cut> cuts(1 + prng.below(round % 2 == 0 ? 9 : 300));
    for (auto& cut : cuts) cut = {prng.below(1'000)};
    const auto step = cuts.size() <= 9 ? 1 : 1 + prng.below(120);
    const auto levels = levels_of(cuts, step);
    const auto read = cuts_of(levels, cuts.size());
    CHECK(levels.size() <= levels_max);
    CHECK(std::ranges::equal(read, cuts, std::less_equal{}));
    CHECK(std::ranges::min(read) == std::ranges::min(cuts));
    if (cuts.size() <= 9) CHECK(read == cuts);
  }
}

}
}
