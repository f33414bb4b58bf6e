#pragma once
// Divides the key space at all our boundaries at or above a given level, and builds a sketch of the
// pieces on demand. For each piece, k is its starting boundary and x its fingerprint. Subtracting
// two such sketches identifies the differing pieces in one step, at 24 bytes per cell, whereas a
// walk would also send all their neighbours.
//
// The fingerprint includes the piece's end boundary. A piece therefore matches only if the peer has
// the same range with the same records, and the unmatched pieces of either side cover every
// differing key.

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
