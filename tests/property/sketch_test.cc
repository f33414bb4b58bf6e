// Sketches and their decoder with planted differences: the decoder finds exactly these, and when
// there are too many it never reports wrong ones.

#include "merkle/sketch.h"

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <algorithm>
#include <vector>

#include "config/limits.h"
#include "core/limits.h"
#include "core/prng.h"
#include "merkle/limits.h"
#include "reconcile/common/estimate.h"
#include "reconcile/initiator/sketch_decoder.h"

namespace starling::reconcile::sketch_test {
namespace {

using merkle::Mod61;
using merkle::Sketch;
using merkle::SketchCell;
using State = SketchDecoder::State;
using Difference = SketchDecoder::Difference;

constexpr std::size_t in_common = 200'000;

// Two sets that have most records in common.
struct Planted {
  Planted(std::size_t differing, std::size_t cells, std::uint64_t seed);

  Sketch ours;
  Sketch theirs;
  std::vector<Difference> differences;  // Sorted.
};

Planted::Planted(std::size_t differing, std::size_t cells, std::uint64_t seed) {
  core::Prng prng{seed};
  const auto side = prng.below(101);  // Percentage of keys of which theirs is newer.
  const auto clock = [&] { return core::Hlc{1 + (prng.next() >> 8)}; };
  ours.cells.resize(cells);
  for (std::size_t i = 0; i < in_common; ++i) ours.move(prng.next(), {}, clock());
  theirs = ours;
  for (std::size_t i = 0; i < differing; ++i) {
    const auto key = prng.next();
    const core::Hlc newer{clock().value + 2};
    // The other side lacks the key, or has a version that is much older or one tick older.
    const core::Hlc olders[] = {{}, {newer.value / 2}, {newer.value - 1}};
    const auto older = olders[prng.below(3)];
    const bool is_theirs = prng.below(100) < side;
    (is_theirs ? theirs : ours).move(key, {}, newer);
    (is_theirs ? ours : theirs).move(key, {}, older);
    const auto ahead = static_cast<std::int64_t>(newer.value - older.value);
    differences.push_back({Mod61::of(key), is_theirs ? ahead : -ahead});
  }
  std::ranges::sort(differences);
}

// Adds the cells in portions; the last one may be shorter.
void feed(SketchDecoder& decoder, const Planted& planted, std::size_t portion) {
  const auto difference = difference_of(planted.theirs, planted.ours).cells;
  while (decoder.cells() < difference.size() && decoder.state() == State::more_cells) {
    const auto left = difference.size() - decoder.cells();
    decoder.add(std::span{difference}.subspan(decoder.cells(), std::min(portion, left)));
  }
}

std::vector<Difference> sorted(std::vector<Difference> differences) {
  std::ranges::sort(differences);
  return differences;
}

}

TEST_CASE("planted differences are decoded exactly with 1.3 cells each plus a constant") {
  for (const std::size_t count : {0, 1, 2, 10, 100, 1'000, 10'000, 50'000}) {
    CAPTURE(count);
    const Planted planted{count, count * 13 / 10 + 100, count + 1};
    SketchDecoder decoder;
    feed(decoder, planted, 1 + count / 3);
    CHECK(decoder.state() == State::decoded);
    CHECK(sorted(decoder.found()) == planted.differences);
  }
  const auto law = [](std::uint64_t seed) {
    const auto count = *rc::gen::inRange<std::size_t>(0, 2'000);
    const Planted planted{count, count * 2 + 200, seed};
    SketchDecoder decoder;
    feed(decoder, planted, 1 + seed % 500);
    RC_ASSERT(decoder.state() == State::decoded);
    RC_ASSERT(sorted(decoder.found()) == planted.differences);
  };
  CHECK(rc::check("decoded equals planted", law));
}

TEST_CASE("with too few cells decoding stays incomplete, and every key found is correct") {
  for (const std::size_t count : {100, 1'000, 10'000, 60'000}) {
    CAPTURE(count);
    const Planted planted{count, count * 11 / 10, count};  // It takes 1.23 or more.
    SketchDecoder decoder;
    feed(decoder, planted, count);
    CHECK(decoder.state() == State::more_cells);
    CHECK(std::ranges::includes(planted.differences, sorted(decoder.found())));
    CHECK(decoder.found().size() < count);
  }
}

TEST_CASE("the default sketch decodes 50,000 differences, and more of them can be estimated") {
  const Planted planted{50'000, 65'536, 7};
  SketchDecoder decoder;
  feed(decoder, planted, 20'000);
  CHECK(decoder.state() == State::decoded);
  CHECK(sorted(decoder.found()) == planted.differences);

  const Planted many{100'000, config::limits::sketch_cells_least, 8};
  const auto estimate = estimate_differences(difference_of(many.theirs, many.ours).tallies);
  CHECK(estimate > 50'000);  // The standard deviation is an eighth; the bounds are four of them.
  CHECK(estimate < 150'000);
}

}
