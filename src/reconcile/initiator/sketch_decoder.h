#pragma once
// The peeling decoder of the rateless IBLT: finds the keys in which two sets differ from the
// difference of their sketches. A cell that holds a single key reveals that key. The key is then
// removed from its other cells, some of which now hold a single key too. Cells may be added in any
// number of portions.
//
//   more_cells ──all cells so far are empty──▶ decoded
//     ▲   └──more keys than cells: not a valid sketch──▶ senseless
//     ▼
//   peeling: the caller has limited the work of one step
//
// In the state `decoded` the result is the whole difference, with two exceptions: a chance of about
// 2^-61 for each cell of three keys or more, and versions that a sketch cannot tell apart. Roots
// are compared after the exchange.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "merkle/sketch.h"
#include "merkle/sketch_mapping.h"

namespace starling::reconcile {

class SketchDecoder {
 public:
  enum class State { more_cells, peeling, decoded, senseless };

  struct Difference {
    merkle::Mod61 key;
    // Their timestamp minus ours, in units of core::Hlc; a record that one side lacks counts as
    // 0. Above 0: theirs is later, or the only one. Valid for timestamps below 2^60 (until 2527).
    std::int64_t ahead;

    friend auto operator<=>(const Difference&, const Difference&) = default;
  };

  // Adds the next cells of merkle::difference_of(theirs, ours), at most
  // core::limits::sketch_cells_max in all. Then peels.
  void add(std::span<const merkle::SketchCell> difference, std::size_t keys_max = SIZE_MAX);
  // Stops when it has found `keys_max` further keys.
  void peel(std::size_t keys_max);

  State state() const;
  std::size_t cells() const { return cells_.size(); }
  std::size_t keys() const { return found_.size(); }
  // In the order found. Complete only in the state `decoded`.
  std::vector<Difference> found() const;

 private:
  struct Single {
    merkle::Mod61 key;
    merkle::SketchCell part;        // The amount that the key adds to each of its cells.
    merkle::SketchMapping mapping;  // At the key's first cell that has not been added yet.
  };

  // The only key of a cell; none when the cell is empty or holds several.
  std::optional<Single> single_in(std::uint32_t index) const;
  // Removes the key from its cells, starting at the current position of its mapping.
  void subtract_key(Single& single);

  std::vector<merkle::SketchCell> cells_;
  std::size_t empty_cells_ = 0;
  std::vector<std::uint32_t> candidates_;  // Cells that may hold a single key.
  std::vector<Single> found_;
  bool is_senseless_ = false;
};

}
