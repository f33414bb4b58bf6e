#pragma once
// The key space, divided at all our boundaries of one level or above, and a sketch of these pieces.
// Its members are the pieces: k is the boundary at which a piece begins, x its fingerprint. So the
// difference of two such sketches names the pieces that differ, in one step and for 24 bytes a
// cell, where a walk would send all their neighbours, too. It is made from the tree when needed.
//
// The fingerprint covers the boundary at which the piece ends. So a piece is equal only if the peer
// has the same range with the same records, and the other pieces of either side cover every key
// that differs.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "core/range.h"
#include "merkle/index.h"
#include "reconcile/common/messages.h"

namespace starling::reconcile {

class Pieces {
 public:
  // The index must keep the cut. None: there are too many pieces, or there is no such level.
  static std::optional<Pieces> of(const merkle::Index& index, int level, core::Cut cut);

  std::vector<merkle::SketchCell> cells(CellSpan span) const;
  // The pieces that begin at these boundaries, in key order. Adjacent pieces become one range.
  // Unknown boundaries are ignored.
  std::vector<core::Range> ranges_at(std::vector<std::uint32_t> boundaries) const;

 private:
  explicit Pieces(std::vector<merkle::Segment> segments) : segments_{std::move(segments)} {}

  std::vector<merkle::Segment> segments_;
};

}
