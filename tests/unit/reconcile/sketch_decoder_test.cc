#include "reconcile/initiator/sketch_decoder.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "core/prng.h"

namespace starling::reconcile::sketch_decoder_test {
namespace {

using merkle::Mod61;
using merkle::Sketch;
using merkle::SketchCell;
using State = SketchDecoder::State;
using Difference = SketchDecoder::Difference;

std::vector<Difference> make_differences(std::size_t count, std::uint64_t seed) {
  core::Prng prng{seed};
  std::vector<Difference> differences;
  for (std::size_t i = 0; i < count; ++i) {
    const auto ahead = static_cast<std::int64_t>(1 + (prng.next() >> 5));
    differences.push_back({Mod61::of(prng.next()), prng.chance(1, 3) ? ahead : -ahead});
  }
  std::ranges::sort(differences);
  return differences;
}

std::vector<SketchCell> cells_of(const std::vector<Difference>& differences, std::size_t cells) {
  Sketch sketch{.cells = std::vector<SketchCell>(cells)};
  for (const auto& [key, ahead] : differences) {
    const core::Hlc distance{static_cast<std::uint64_t>(std::abs(ahead))};
    sketch.move(key.value, ahead < 0 ? distance : core::Hlc{}, ahead < 0 ? core::Hlc{} : distance);
  }
  return sketch.cells;
}

std::vector<Difference> sorted(std::vector<Difference> differences) {
  std::ranges::sort(differences);
  return differences;
}

}

TEST_CASE("peeling in steps finds a limited number of keys in each, and all in the end") {
  const auto differences = make_differences(100, 1);
  SketchDecoder decoder;
  decoder.add(cells_of(differences, 200), 30);
  for (const std::size_t keys : {30, 60, 90}) {
    CHECK(decoder.keys() == keys);
    CHECK(decoder.state() == State::peeling);
    decoder.peel(30);
  }
  CHECK(decoder.state() == State::decoded);
  CHECK(sorted(decoder.found()) == differences);
}

TEST_CASE("one cell is enough to decode equal sets, and without cells nothing is decoded") {
  SketchDecoder decoder;
  CHECK(decoder.state() == State::more_cells);
  decoder.add(std::vector<SketchCell>(1));
  CHECK(decoder.state() == State::decoded);
  CHECK(decoder.found().empty());
}

TEST_CASE("the decoder finds the keys that differ and the side that is ahead") {
  const auto differences = make_differences(100, 1);
  SketchDecoder decoder;
  decoder.add(cells_of(differences, 200));
  CHECK(decoder.state() == State::decoded);
  CHECK(sorted(decoder.found()) == differences);
}

TEST_CASE("with too few cells the decoder asks for more, and later cells complete the result") {
  const auto differences = make_differences(100, 2);
  const auto cells = cells_of(differences, 400);
  SketchDecoder decoder;
  std::size_t given = 0;
  while (decoder.state() == State::more_cells && given < cells.size()) {
    decoder.add(std::span{cells}.subspan(given, 7));
    given += 7;
    if (given < 100) CHECK(decoder.state() == State::more_cells);
  }
  CHECK(decoder.state() == State::decoded);
  CHECK(sorted(decoder.found()) == differences);
  CHECK(given < 200);
  CHECK(decoder.cells() == given);
}

TEST_CASE("two versions of a key are one difference, with the distance between them") {
  Sketch theirs{.cells = std::vector<SketchCell>(20)};
  auto ours = theirs;
  theirs.move(7, {}, {101});
  ours.move(7, {}, {105});
  theirs.move(8, {}, {~std::uint64_t{0} >> 4});
  SketchDecoder decoder;
  decoder.add(difference_of(theirs, ours).cells);
  CHECK(decoder.state() == State::decoded);
  const std::vector<Difference> expected{{{7}, -4}, {{8}, static_cast<std::int64_t>(~0ULL >> 4)}};
  CHECK(sorted(decoder.found()) == expected);
}

TEST_CASE("sums that fit no single key reveal no key") {
  for (auto sum : {&SketchCell::clocks, &SketchCell::by_key, &SketchCell::by_square}) {
    auto cells = cells_of(make_differences(1, 4), 1);
    cells[0].*sum = cells[0].*sum + Mod61{1};
    SketchDecoder decoder;
    decoder.add(cells);
    CHECK(decoder.state() == State::more_cells);
    CHECK(decoder.found().empty());
  }
  // The same for sums that would fit every key.
  SketchDecoder decoder;
  decoder.add(std::vector<SketchCell>{{{0}, {0}, {1}}});
  CHECK(decoder.state() == State::more_cells);
  CHECK(decoder.found().empty());
}

TEST_CASE("a key found in a cell that does not belong to it is rejected") {
  const auto difference = make_differences(1, 5);
  std::vector<SketchCell> cells(40);
  const auto own = cells_of(difference, 40);
  const auto stranger = std::ranges::find(own, SketchCell{}) - own.begin();
  cells[static_cast<std::size_t>(stranger)] = own[0];
  SketchDecoder decoder;
  decoder.add(cells);
  CHECK(decoder.state() == State::more_cells);
  CHECK(decoder.found().empty());
}

TEST_CASE("forged cells that would make decoding endless are detected") {
  // The key is in only one of its cells: removing it adds it to the others, and so on.
  const auto own = cells_of(make_differences(1, 6), 400);
  std::vector<SketchCell> cells(400);
  cells[0] = own[0];
  SketchDecoder decoder;
  decoder.add(cells);
  CHECK(decoder.state() == State::senseless);
  CHECK(decoder.found().size() == cells.size());
}

}
