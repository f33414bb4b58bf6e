#include "crdt/tally.h"

#include <algorithm>
#include <iterator>
#include <span>

namespace starling::crdt {
namespace {

std::span<const Run> runs_above(const Tally& tally, const RunId& id) {
  return {std::ranges::upper_bound(tally.runs, id, {}, &Run::id), tally.runs.end()};
}

// Zero if the tally has no entry for this run.
Total total_of_run(const Tally& tally, const RunId& id) {
  const auto found = std::ranges::lower_bound(tally.runs, id, {}, &Run::id);
  return found != tally.runs.end() && found->id == id ? found->total : Total{};
}

// Always adds in the order of the runs, so that every node rounds a score alike.
Total total_up_to(const Tally& tally, const RunId& id) {
  auto total = tally.base.total;
  for (const auto& run : tally.runs) {
    if (run.id <= id) total += run.total;
  }
  return total;
}

// Whether `a` can be `b` or an earlier version of it: an increment raises both count and reading.
bool precedes(const Total& a, const Total& b) {
  return a == b || (a.count < b.count && a.last < b.last);
}

}

Total& Total::operator+=(const Total& other) {
  // A forged count must not wrap around to zero, which means "no increments".
  return *this = {count + std::min(other.count, UINT64_MAX - count), std::max(last, other.last),
                  sum + other.sum};
}

Total Tally::total() const {
  return runs.empty() ? base.total : total_up_to(*this, runs.back().id);
}

bool Tally::includes(const Tally& other) const {
  const auto is_included = [this](const Run& run) {
    const bool is_dropped = runs.size() == runs_max && run.id < runs.front().id;
    return is_dropped || run.total <= total_of_run(*this, run.id);
  };
  return other.base <= base && std::ranges::all_of(runs_above(other, base.id), is_included);
}

void Tally::fold(std::size_t kept) {
  if (runs.size() <= kept) return;
  const auto end = runs.end() - static_cast<std::ptrdiff_t>(kept);
  base = {end[-1].id, total_up_to(*this, end[-1].id)};
  runs.erase(runs.begin(), end);
}

Tally join(const Tally& a, const Tally& b) {
  Tally joined{std::max(a.base, b.base)};
  auto& runs = joined.runs;
  runs.reserve(std::max(a.runs.size(), b.runs.size()));
  std::ranges::set_union(runs_above(a, joined.base.id), runs_above(b, joined.base.id),
                         std::back_inserter(runs), {}, &Run::id, &Run::id);
  for (auto& run : runs) run.total = std::max(run.total, total_of_run(b, run.id));
  if (runs.size() > Tally::runs_max) runs.erase(runs.begin(), runs.end() - Tally::runs_max);
  return joined;
}

Tally meet(const Tally& a, const Tally& b) {
  if (b.base < a.base) return meet(b, a);
  Tally common{a.base};
  for (auto run : a.runs) {
    if (run.id > b.base.id) run.total = std::min(run.total, total_of_run(b, run.id));
    if (run.total.count > 0) common.runs.push_back(run);
  }
  return common;
}

Amount difference(const Tally& whole, const Tally& part) {
  Amount sum;
  const auto add = [&](const Total& all, const Total& some) {
    if (all != some) sum = sum + (all.sum - some.sum);
  };
  add(whole.base.total, total_up_to(part, whole.base.id));
  for (const auto& run : whole.runs) add(run.total, total_of_run(part, run.id));
  return sum;
}

bool have_diverged(const Tally& a, const Tally& b) {
  if (a.base < b.base) return have_diverged(b, a);
  // A base is final, so no other version can have more increments up to there.
  if (!precedes(total_up_to(b, a.base.id), a.base.total)) return true;
  return std::ranges::any_of(a.runs, [&](const Run& run) {
    const auto other = total_of_run(b, run.id);
    return !precedes(run.total, other) && !precedes(other, run.total);
  });
}

}
