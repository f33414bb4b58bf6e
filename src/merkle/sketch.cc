#include "merkle/sketch.h"

#include "core/assert.h"
#include "core/prng.h"
#include "merkle/sketch_mapping.h"

namespace starling::merkle {
namespace {

// A version counts 0 or 1, at random. So two versions of a key differ half of the time, like one
// version and none.
std::uint32_t tally_of(Mod61 key, core::Hlc hlc) {
  return hlc.value == 0 ? 0 : core::mix(key.value ^ hlc.value) & 1;
}

}

void Sketch::move(std::uint64_t key_hash, core::Hlc from, core::Hlc to) {
  const auto key = Mod61::of(key_hash);
  add(key, Mod61::of(to.value) - Mod61::of(from.value));
  const auto tally = tally_of(key, to) - tally_of(key, from);
  const auto spread = key.value / 4;  // The low bits already decide the cells.
  auto& sum = tallies[spread / 2 % tallies.size()];
  sum = static_cast<std::uint8_t>(spread % 2 == 0 ? sum + tally : sum - tally);
}

void Sketch::add(Mod61 key, Mod61 x) {
  const auto part = SketchCell::of(key, x);
  const auto end = first + static_cast<std::uint32_t>(cells.size());
  SketchMapping mapping{key};
  while (mapping.cell() < first) mapping.advance();
  // Every write runs this loop, so it does without the checks of the vector.
  for (auto* const cell = cells.data(); mapping.cell() < end; mapping.advance()) {
    cell[mapping.cell() - first] += part;
  }
}

Sketch difference_of(Sketch theirs, const Sketch& ours) {
  STARLING_ASSERT(theirs.first == ours.first && theirs.cells.size() == ours.cells.size());
  for (std::size_t i = 0; i < ours.cells.size(); ++i) theirs.cells[i] -= ours.cells[i];
  for (std::size_t i = 0; i < ours.tallies.size(); ++i) theirs.tallies[i] -= ours.tallies[i];
  return theirs;
}

}
