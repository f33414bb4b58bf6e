#include "reconcile/common/division.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"

namespace starling::reconcile {
namespace {

// Merged pieces stay few enough that their next cut fits into a message beside others.
constexpr std::size_t run_pieces_max = 16;

Division division_of(const core::Range& range, int level, std::span<const merkle::Segment> pieces,
                     std::uint64_t salt) {
  Division division{.range = range, .level = static_cast<std::uint8_t>(level)};
  division.boundaries.reserve(pieces.size() - 1);
  division.fingerprints.reserve(pieces.size());
  for (const auto& piece : pieces) {
    if (&piece != pieces.data()) division.boundaries.push_back(piece.boundary);
    division.fingerprints.push_back(merkle::fingerprint(piece.summary, salt));
  }
  return division;
}

bool is_equal(merkle::Fingerprint a, merkle::Fingerprint b, Width width) {
  return width == Width::whole ? a == b
                               : static_cast<std::uint32_t>(a) == static_cast<std::uint32_t>(b);
}

}

core::Result<void> check(const Division& division) {
  if (division.range.is_empty())
    return core::fail(core::Errc::malformed, "a division of an empty range");
  if (division.fingerprints.size() != division.boundaries.size() + 1) {
    return core::fail(core::Errc::malformed,
                      "a division needs one more fingerprint than boundaries");
  }
  if (division.level >= core::limits::tree_levels) {
    return core::fail(core::Errc::malformed, "a division at a level above the root");
  }
  return {};
}

std::optional<Division> divide(const merkle::Index& index, const Piece& piece, const Basis& basis) {
  if (piece.level == list_level) return std::nullopt;
  const auto pieces =
      index.cut_range(piece.range, piece.level, basis.cut, core::limits::ranges_per_message_max);
  if (!pieces || pieces->size() < 2) return std::nullopt;
  return division_of(piece.range, piece.level, *pieces, basis.salt);
}

std::optional<Division> opening_division(const merkle::Index& index, const Basis& basis) {
  const auto whole = core::all_keys();
  const auto top = index.top_level(whole);
  if (!top) return std::nullopt;
  for (int level = 0; level <= *top; ++level) {
    const auto pieces = index.cut_range(whole, level, basis.cut, core::limits::opening_entries_max);
    if (!pieces) continue;
    auto division = division_of(whole, level, *pieces, basis.salt);
    for (auto& fingerprint : division.fingerprints) {
      fingerprint = static_cast<std::uint32_t>(fingerprint);
    }
    return division;
  }
  return std::nullopt;
}

Piece piece_below(const merkle::Index& index, core::Range range, int level_end) {
  const auto top = index.top_level(range);
  const auto level = top ? std::min(*top, level_end - 1) : list_level;
  return {std::move(range), std::max(level, list_level)};
}

std::vector<Piece> differing(const merkle::Index& index, const Division& theirs, int level_end,
                             const Basis& basis, Width width) {
  const auto ours = index.cut_range_at(theirs.range, theirs.boundaries, basis.cut);
  if (!ours) return {{theirs.range, list_level}};
  std::size_t added = 0;  // How many of the peer's fingerprints have been used.
  std::vector<Piece> found;
  std::size_t run = 0;  // Pieces in the last of `found`.
  for (std::size_t i = 0; i < ours->size(); ++i) {
    const auto& piece = (*ours)[i];
    const bool is_last = i + 1 == ours->size();
    // Add up the peer's fingerprints as far as the next common boundary.
    merkle::Fingerprint sum = 0;
    while (added < theirs.fingerprints.size()) {
      sum += theirs.fingerprints[added++];
      if (is_last || added > theirs.boundaries.size()) continue;
      if (theirs.boundaries[added - 1] == (*ours)[i + 1].boundary) break;
    }
    if (is_equal(sum, merkle::fingerprint(piece.summary, basis.salt), width)) continue;
    auto next = piece.summary.count <= small_piece_records
                    ? Piece{piece.range, list_level}
                    : piece_below(index, piece.range, level_end);
    const bool continues = !found.empty() && next.level != list_level &&
                           found.back().level == next.level &&
                           found.back().range.end == next.range.begin && run < run_pieces_max;
    if (continues) {
      found.back().range.end = std::move(next.range.end);
      ++run;
    } else {
      found.push_back(std::move(next));
      run = 1;
    }
  }
  return found;
}

}
