#pragma once
// Chooses how a repair finds the differences, based on their estimated number:
//
//   up to 48,000, and up to 5 % of the records    decode sketches: about 40 bytes for each
//   else                                          walk the tree: up to 16 bytes for each record
//
// A sketch yields hashes, and there is no index from hashes to keys, so each side has to scan its
// store. If that would read too many records per difference, the scan is limited to the pieces of
// the tree that differ (pieces.h).

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "merkle/index.h"
#include "reconcile/common/local_state.h"
#include "reconcile/common/messages.h"

namespace starling::reconcile {

// Whether this node may use its sketch at that cut. A sketch does not tell how old a record is, nor
// whether it is a delete. So a node that may not give or take every record walks the tree.
bool may_use_sketch(const merkle::Index& index, const LocalState& local_state, core::Cut cut);

struct RepairSize {
  std::uint64_t differences = 0;  // Estimated.
  std::uint64_t records = 0;      // The larger record count of the two sides.
  std::uint64_t leaves = 0;
  std::size_t sketch_cells = 0;  // The smaller sketch size of the two sides.
};

// Estimates how many keys differ from the peer's. Returns none if there are no tallies to compare.
std::optional<std::uint64_t> differences_from(const merkle::Index& index,
                                              const LocalState& local_state, const Probe& probe);

// How many records a side with `own` records will get from one with `others`: half of the
// differences, shifted towards the side that has fewer.
constexpr std::uint64_t records_to_get(std::uint64_t own, std::uint64_t others,
                                       std::uint64_t differences) {
  const auto fewest = own > others ? own - others : others - own;
  return (std::max(differences, fewest) + others - own) / 2;
}

// An opening without cells. None: walk the tree.
std::optional<SketchOpening> plan_for(const RepairSize& size);

// The answer to a probe that differs, with its first cells. None: walk the tree.
// `differences`: from differences_from().
std::optional<SketchOpening> sketch_opening(const merkle::Index& index, const Probe& probe,
                                            std::uint64_t differences);

// The number of cells that usually suffices to decode this many differences.
std::size_t cells_for(std::uint64_t differences);
// The number of cells that suffices to decode the sketch of pieces if the differences are dense.
std::size_t cells_to_tell_dense(const SketchOpening& plan);
// Whether the differences lie so close together that walking these pieces costs less than cells.
bool is_dense(const SketchOpening& plan, std::size_t pieces_that_differ);

}
