#include "reconcile/common/planner.h"

#include <algorithm>

#include "core/limits.h"
#include "reconcile/common/estimate.h"
#include "reconcile/common/pieces.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

// With fewer records for each difference, their list is not much longer than the cells, and it
// needs no search.
constexpr std::uint64_t records_per_difference_least = 20;
// Records that are read for one difference. The first number takes about as long as a slow link
// needs for the cells of a piece. Beyond the second, the walk is worth its bytes.
constexpr std::uint64_t searched_without_pieces_max = 256;
constexpr std::uint64_t searched_max = 8 * 1024;
// The first answer is at most as long as an opening division, so that it arrives while its cut is
// kept. More cells of keys would be wasted if the differences turn out to be dense.
constexpr std::size_t first_key_cells_max = 64;
constexpr std::size_t first_piece_cells_max = 256;

// A leaf is listed in about 800 bytes. A branch is divided first, and may hide many single leaves.
std::uint64_t differences_of_dense_piece(const SketchOpening& plan) {
  return plan.level == 0 ? 16 : 128;
}

}

bool may_use_sketch(const merkle::Index& index, const LocalState& local_state, core::Cut cut) {
  return index.has_sketch() && local_state.is_current && local_state.has_free_space &&
         index.changes_above(cut) <= limits::sketch_changes_max;
}

// Large sketches need 1.25 to 1.3 cells for each difference, small ones more.
std::size_t cells_for(std::uint64_t differences) {
  return differences * 13 / 10 + std::min<std::uint64_t>(differences / 2, 8) + 10;
}

std::size_t cells_to_tell_dense(const SketchOpening& plan) {
  return std::min(plan.expected / differences_of_dense_piece(plan) + 8,
                  core::limits::piece_cells_max);
}

bool is_dense(const SketchOpening& plan, std::size_t pieces_that_differ) {
  return plan.expected >= pieces_that_differ * differences_of_dense_piece(plan);
}

std::optional<SketchOpening> plan_for(const RepairSize& size) {
  const auto& [differences, records, leaves, sketch_cells] = size;
  if (differences > limits::sketch_differences_max || cells_for(differences) > sketch_cells ||
      differences * records_per_difference_least > records) {
    return std::nullopt;
  }
  SketchOpening plan{.expected = static_cast<std::uint32_t>(differences),
                     .sketch_cells = static_cast<std::uint32_t>(sketch_cells)};
  // Half of the limit, because the peer may have more leaves.
  auto pieces = std::max<std::uint64_t>(leaves, 1);
  for (; pieces > limits::sketched_pieces_max / 2; pieces /= core::limits::branch_fanout_mean) {
    ++plan.level;
  }
  // A key is more likely to lie in a long piece: its piece has twice the mean length.
  const auto in_pieces = records / pieces * 2 * differences;
  plan.needs_pieces =
      records > differences * searched_without_pieces_max && in_pieces <= records / 2;
  if ((plan.needs_pieces ? in_pieces : records) > differences * searched_max) return std::nullopt;
  return plan;
}

std::optional<std::uint64_t> differences_from(const merkle::Index& index,
                                              const LocalState& local_state, const Probe& probe) {
  const auto cut = probe.basis.cut;
  const bool is_offered =
      probe.is_current && probe.tallies.size() == merkle::SketchTallies{}.size();
  if (!is_offered || !may_use_sketch(index, local_state, cut)) return std::nullopt;
  auto ours = index.sketch_part(0, 0, cut);
  if (!ours) return std::nullopt;
  for (std::size_t i = 0; i < ours->tallies.size(); ++i) ours->tallies[i] -= probe.tallies[i];
  const auto records = index.root(cut).count;
  const auto [fewer, more] = std::minmax(records, probe.root.count);
  return std::max({estimate_differences(ours->tallies), more - fewer, std::uint64_t{1}});
}

std::optional<SketchOpening> sketch_opening(const merkle::Index& index, const Probe& probe,
                                            std::uint64_t differences) {
  const auto cut = probe.basis.cut;
  const auto records = index.root(cut).count;
  auto plan =
      plan_for({.differences = differences,
                .records = std::max(records, probe.root.count),
                .leaves = index.leaves(),
                .sketch_cells = std::min<std::size_t>(index.sketch_cells(), probe.sketch_cells)});
  if (!plan) return std::nullopt;
  auto piece_cells = std::min(cells_to_tell_dense(*plan), first_piece_cells_max);
  if (const auto cells = cells_for(plan->expected); cells <= first_key_cells_max) {
    plan->cells.of_keys = index.sketch_part(0, static_cast<std::uint32_t>(cells), cut)->cells;
    piece_cells = plan->needs_pieces ? cells : 0;
  }
  if (piece_cells > 0) {
    const auto pieces = Pieces::of(index, plan->level, cut);
    if (!pieces) return std::nullopt;
    plan->cells.of_pieces = pieces->cells({0, static_cast<std::uint32_t>(piece_cells)});
  }
  return plan;
}

}
