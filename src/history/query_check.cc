#include "history/query_check.h"

#include <algorithm>
#include <utility>

namespace starling::history {
namespace {

// What a query needs of one cut.
struct Needs {
  bool all_rows = false;     // None was left out under load.
  bool all_seconds = false;  // The rows that tell later changes apart are still there.
  std::optional<std::vector<core::NodeId>> writers;  // These have no gap; empty: no member has.
};

std::optional<QueryError> check_cut(core::Cut cut, const Needs& needs, const Circumstances& node,
                                    const Reach& reach) {
  using enum QueryError::Kind;
  const auto& ledger = node.ledger;
  const auto family =
      needs.all_seconds ? ports::Family::seconds : ledger.family_of({cut, {cut.second + 1}});
  if (core::end_of(cut) > node.now) return QueryError{future, cut};
  if (cut < reach[std::to_underlying(family)]) return QueryError{beyond_reach, cut};
  if (needs.all_rows && !ledger.has_rows_of(cut, reach)) return QueryError{downsampled, cut};
  const auto* const found = needs.writers ? ledger.gap_at(cut, *needs.writers) : nullptr;
  return found ? std::optional{QueryError{gap, cut, found->writer}} : std::nullopt;
}

// The nearest good cuts lie next to the cut itself, or to a bound in the ledger, at some step.
std::optional<QueryError> judge(core::Cut cut, const Needs& needs, const Circumstances& node,
                                const Reach& reach) {
  auto error = check_cut(cut, needs, node, reach);
  if (!error) return std::nullopt;
  auto bounds = node.ledger.points;
  bounds.insert(bounds.end(), {cut, core::cut_of(node.now), reach[0], reach[1], reach[2]});
  for (const auto& one : node.ledger.periods)
    bounds.insert(bounds.end(), {one.cuts.first, one.cuts.end});
  for (const auto& one : node.ledger.gaps)
    bounds.insert(bounds.end(), {one.cuts.first, one.cuts.end});
  for (const auto bound : bounds) {
    for (const auto step : std::array<std::uint64_t, 5>{1, 10, 60, hour_seconds, day_seconds}) {
      if (bound == core::Cut{} || bound == Ledger::never) continue;
      const auto below = (bound.second - 1) / step * step;
      for (const auto other : {core::Cut{below}, core::Cut{below + step}}) {
        if (other > core::cut_of(node.now) || check_cut(other, needs, node, reach)) continue;
        if (other < cut) error->earlier = std::max(other, error->earlier.value_or(other));
        if (other > cut) error->later = std::min(other, error->later.value_or(other));
      }
    }
  }
  return error;
}

}

std::optional<QueryError> check_query(const Query& query, const Circumstances& node, Reach reach) {
  for (auto& first : reach)
    first = std::max(first, node.ledger.first_cut_of(core::space_of(query.range.begin)));
  if ((node.ledger.excluded >> core::space_of(query.range.begin) & 1) != 0)
    return QueryError{QueryError::Kind::excluded};
  const auto selection = query.widened();
  if (query.kind == Query::Kind::state) {
    return judge(selection.since, {.all_rows = true, .writers = std::vector<core::NodeId>{}}, node,
                 reach);
  }
  if (query.kind != Query::Kind::undo) return std::nullopt;

  Needs needs{.all_seconds = true, .writers = selection.by};
  if (selection.by == std::vector{node.self}) needs.writers.reset();
  const auto at_end = judge(selection.until, needs, node, reach);
  if (needs.writers) needs.writers->clear();  // Any member may have written the earlier values.
  needs.all_seconds = !query.selection.by.empty();
  auto at_begin = judge(selection.since, needs, node, reach);
  if (at_begin && at_begin->kind == QueryError::Kind::beyond_reach && needs.all_seconds) {
    // An hour or a restore point may still serve an undo of all members' changes.
    const auto of_all =
        judge(selection.since, {.writers = std::vector<core::NodeId>{}}, node, reach);
    at_begin->earlier = of_all ? of_all->earlier : selection.since;
  }
  return !at_begin || (at_end && at_end->kind == QueryError::Kind::future) ? at_end : at_begin;
}

}
