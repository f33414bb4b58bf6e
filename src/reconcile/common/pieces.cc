#include "reconcile/common/pieces.h"

#include <algorithm>

#include "core/limits.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

std::optional<Pieces> Pieces::of(const merkle::Index& index, int level, core::Cut cut) {
  if (level >= core::limits::tree_levels) return std::nullopt;
  auto segments = index.cut_range(core::all_keys(), level, cut, limits::sketched_pieces_max);
  if (!segments) return std::nullopt;
  return Pieces{*std::move(segments)};
}

std::vector<merkle::SketchCell> Pieces::cells(CellSpan span) const {
  merkle::Sketch sketch{span.from, std::vector<merkle::SketchCell>(span.to - span.from)};
  for (std::size_t i = 0; i < segments_.size(); ++i) {
    const auto end = i + 1 < segments_.size() ? segments_[i + 1].boundary : 0;
    // One record more, so that an empty piece counts, too.
    const auto summary = segments_[i].summary + merkle::Summary{1, {}};
    sketch.add({segments_[i].boundary}, merkle::Mod61::of(merkle::fingerprint(summary, end)));
  }
  return std::move(sketch.cells);
}

std::vector<core::Range> Pieces::ranges_at(std::vector<std::uint32_t> boundaries) const {
  std::ranges::sort(boundaries);
  std::vector<core::Range> ranges;
  for (const auto& [range, boundary, summary] : segments_) {
    if (!std::ranges::binary_search(boundaries, boundary)) continue;
    if (!ranges.empty() && ranges.back().end == range.begin) {
      ranges.back().end = range.end;
    } else {
      ranges.push_back(range);
    }
  }
  return ranges;
}

}
