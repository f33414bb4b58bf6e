// Both halves of a session with sketches, each against a peer that the test plays.

#include <doctest/doctest.h>

#include "core/limits.h"
#include "reconcile/common/planner.h"
#include "reconcile/limits.h"
#include "unit/reconcile/fixture.h"

namespace starling::reconcile::session_sketch_test {
namespace {

using namespace std::chrono_literals;
using core::Errc;
using testing::noon;
using testing::numbered_key;
using testing::only;
using testing::sent;

// Side `a` lacks every `step`th of 40,000 records. Nothing is delivered unless the test does it.
struct Two {
  static testing::Records without_every(std::uint64_t step) {
    auto records = testing::numbered_records(40'000);
    for (std::uint64_t i = 0; i < 40'000; i += step) records.erase(numbered_key(i));
    return records;
  }
  explicit Two(std::uint64_t step)
      : pair{without_every(step), testing::numbered_records(40'000), {.sketch_cells = 4096}} {
    pair.a.reconcile.repair_now(pair.b.id, noon, effects);
    probe = sent<Probe>(effects).at(0);
    REQUIRE(to(pair.b, probe));
    opening = sent<ProbeReply>(effects).at(0);
  }

  core::Result<void> to(testing::Side& side, Message message) {
    effects.clear();
    return side.reconcile.on_message(pair.peer_of(side).id, std::move(message), noon, effects);
  }
  Errc refusal(testing::Side& side, Message message) {
    const auto good = to(side, std::move(message));
    REQUIRE_FALSE(good);
    CHECK(effects.empty());
    return good.error().code;
  }
  Seek seek_of(std::uint64_t number) const {
    return {probe.session, 1, {sought_hash(testing::pair_key(), numbered_key(number))}};
  }

  testing::Pair pair;
  Effects effects;
  Probe probe;
  ProbeReply opening;
};

TEST_CASE("an opening beyond the limits, or against the responder's own flags, is refused") {
  Two two{10'000};
  auto wrong = two.opening;
  SUBCASE("level") { wrong.sketch->level = core::limits::tree_levels; }
  SUBCASE("differences") { wrong.sketch->expected = reconcile::limits::sketch_differences_max + 1; }
  SUBCASE("gives only") { wrong.gives_only = true; }
  SUBCASE("deletes only") { wrong.takes_deletes_only = true; }
  two.refusal(two.pair.a, wrong);
  CHECK(two.to(two.pair.a, two.opening));
}

TEST_CASE("cells that were not requested are refused and change nothing") {
  Two two{200};
  REQUIRE(two.to(two.pair.a, two.opening));
  REQUIRE(two.to(two.pair.b, sent<MoreCells>(two.effects).at(0)));
  const auto reply = sent<CellsReply>(two.effects).at(0);
  auto wrong = reply;
  SUBCASE("another request") { ++wrong.request; }
  SUBCASE("one too many") { wrong.cells.of_keys.emplace_back(); }
  SUBCASE("none") { wrong.cells = {}; }
  SUBCASE("gone, and yet there") { wrong.gone = true; }
  two.refusal(two.pair.a, wrong);
  CHECK(two.to(two.pair.a, reply));
}

TEST_CASE("records that were not sought are refused") {
  Two two{40'000};
  REQUIRE(two.to(two.pair.a, two.opening));
  const auto seek = sent<Seek>(two.effects).at(0);
  const ports::KeyedRecord sought{numbered_key(0), two.pair.b.store.at(numbered_key(0))};
  const SeekReply reply{seek.session, seek.request, true, {sought}};
  auto wrong = reply;
  SUBCASE("another key") { wrong.records[0].key = numbered_key(1); }
  SUBCASE("the same again and again") { wrong.records.resize(100, sought); }
  SUBCASE("another request") { ++wrong.request; }
  two.refusal(two.pair.a, wrong);
  REQUIRE(two.to(two.pair.a, reply));
  CHECK(only<Merge>(two.effects).size() == 1);
}

TEST_CASE("a repair that will bring many records asks for no cells before it may go on") {
  Two two{30};
  REQUIRE(two.to(two.pair.a, two.opening));
  CHECK(two.effects.empty());
  two.pair.a.reconcile.on_time(noon + 1ms, two.effects);
  CHECK(sent<MoreCells>(two.effects).size() == 1);
}

TEST_CASE("the responder gives no more cells than it has, and none outside a session with cells") {
  Two two{200};
  MoreCells more{two.probe.session, two.probe.basis.cut, 1, 0, {0, 4097}, {}};
  REQUIRE(two.to(two.pair.b, more));
  CHECK(sent<CellsReply>(two.effects).at(0).gone);
  more.of_pieces.to = core::limits::piece_cells_max + 1;
  CHECK(two.refusal(two.pair.b, more) == Errc::over_limit);

  two.probe.session = more.session = {1};
  two.probe.tallies.clear();
  REQUIRE(two.to(two.pair.b, two.probe));
  CHECK(two.refusal(two.pair.b, more) == Errc::unexpected);
  CHECK(two.refusal(two.pair.b, two.seek_of(0)) == Errc::unexpected);
}

TEST_CASE("a session has one search, with a limited number of open questions") {
  Two two{200};
  REQUIRE(two.to(two.pair.b, two.seek_of(0)));
  CHECK(two.refusal(two.pair.b, two.seek_of(1)) == Errc::unexpected);
  const Seek next{two.probe.session, 2};
  for (std::size_t i = 1; i < reconcile::limits::session_credit; ++i)
    REQUIRE(two.to(two.pair.b, next));
  CHECK(two.refusal(two.pair.b, next) == Errc::over_limit);
}

TEST_CASE("a search that finds nothing for a second says that it goes on") {
  Two two{200};
  auto& b = two.pair.b;
  REQUIRE(two.to(b, two.seek_of(39'999)));
  for (const auto now : {noon + 999ms, noon + 1000ms}) {
    CHECK(sent<SeekReply>(two.effects).empty());
    const auto list = only<List>(two.effects).at(0);
    two.effects.clear();
    b.reconcile.on_done(list.done, now, two.effects, b.list(list.range, list.options));
  }
  CHECK(sent<SeekReply>(two.effects).at(0) == SeekReply{two.probe.session, 1, false});
}

}
}
