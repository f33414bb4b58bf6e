#pragma once
// Decides which cells of a sketch contain a key: cell 0 always, then cells at growing distances, so
// that about 2 / n of all keys are in cell n, however long the sketch is (rateless: Yang, Gilad,
// Alizadeh, "Practical Rateless Set Reconciliation", SIGCOMM 2024).
//
//   next  =  cell + 1 + (cell + 1) u reach      u the next draw of the key, from 0 to 1
//
// A quarter of the keys use a reach of 1/2, the others 3. Keys that are in many cells are decoded
// first and then removed from the cells of the others. This needs 1.25 cells for each difference,
// instead of 1.35 with one reach for all keys (irregular codes: Luby, Mitzenmacher, Shokrollahi,
// Spielman, "Efficient Erasure Correcting Codes", 2001).

#include <cstdint>

#include "core/limits.h"
#include "merkle/mod61.h"

namespace starling::merkle {

// The cells of one key, ascending. Inline, because every change runs this loop.
class SketchMapping {
 public:
  explicit SketchMapping(Mod61 key)
      : state_{2 * key.value + 1}, halves_of_reach_{key.value % 4 == 0 ? 1U : 6U} {}

  // Starts at 0.
  std::uint32_t cell() const { return cell_; }
  // Requires a cell below core::limits::sketch_cells_max.
  void advance() {
    state_ *= multiplier;
    const auto draw = (state_ >> 32) * halves_of_reach_;
    cell_ += 1 + static_cast<std::uint32_t>((cell_ + std::uint64_t{1}) * draw >> 33);
  }

 private:
  // Multiplier of a generator modulo 2^64 of which only the high bits are used; from Steele and
  // Vigna, "Computationally easy, spectrally good multipliers" (2021).
  static constexpr std::uint64_t multiplier = 0xD134'2543'DE82'EF95;
  // The product has 32 bits of a draw, 3 bits of a reach and the bits of a cell.
  static_assert(core::limits::sketch_cells_max < std::uint64_t{1} << 29);

  std::uint64_t state_;
  std::uint32_t halves_of_reach_;
  std::uint32_t cell_ = 0;
};

}
