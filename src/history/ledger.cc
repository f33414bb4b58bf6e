#include "history/ledger.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/little_endian.h"
#include "history/limits.h"

namespace starling::history {
namespace {

// Returns whether `cuts` has grown.
bool widen(Cuts& cuts, const Cuts& other) {
  const Cuts both{std::min(cuts.first, other.first), std::max(cuts.end, other.end)};
  return std::exchange(cuts, both) != both;
}

}

bool Ledger::add(const Period& period) {
  STARLING_ASSERT(period.step_seconds > 1);
  if (!periods.empty() && periods.back().step_seconds == period.step_seconds &&
      periods.back().cuts.touches(period.cuts)) {
    return widen(periods.back().cuts, period.cuts);
  }
  periods.push_back(period);
  if (periods.size() > limits::periods_max) {
    widen(periods[1].cuts, periods[0].cuts);
    periods[1].step_seconds = std::max(periods[1].step_seconds, periods[0].step_seconds);
    periods.erase(periods.begin());
  }
  return true;
}

bool Ledger::add(const Gap& gap) {
  if (gap.cuts.first >= gap.cuts.end) return false;
  for (auto& [writer, cuts] : gaps) {
    if (writer == gap.writer && cuts.touches(gap.cuts)) return widen(cuts, gap.cuts);
    if (!writer && cuts.first <= gap.cuts.first && gap.cuts.end <= cuts.end) return false;
  }
  gaps.push_back(gap);
  if (gaps.size() > limits::gaps_max) {
    widen(gaps[1].cuts, gaps[0].cuts);
    if (gaps[1].writer != gaps[0].writer) gaps[1].writer = {};
    gaps.erase(gaps.begin());
  }
  return true;
}

// A cut also needs the rows of the coarser families.
Reach Ledger::reach(const ports::Dropped& dropped, core::Cut now) const {
  auto first = std::max(begun, {now.second - std::min(now.second, limits::age_seconds_max)});
  Reach found;
  for (auto family = ports::families; family-- > 0;) {
    found[family] = first = std::max(first, core::cut_of(dropped[family]));
  }
  return found;
}

ports::Family Ledger::family_of(const Cuts& cuts) const {
  const auto is_inside = [&](core::Cut point) { return cuts.contains(point); };
  if (std::ranges::any_of(points, is_inside)) return ports::Family::days;
  if (!cuts.has_multiple_of(hour_seconds)) return ports::Family::seconds;
  return cuts.has_multiple_of(day_seconds) ? ports::Family::days : ports::Family::hours;
}

std::uint64_t Ledger::step_at(core::Cut cut) const {
  std::uint64_t step = 1;
  for (const auto& period : periods) {
    if (period.cuts.contains(cut)) step = std::max(step, period.step_seconds);
  }
  return step;
}

bool Ledger::has_rows_of(core::Cut cut, const Reach& reach) const {
  const auto family = family_of({cut, {cut.second + 1}});
  return cut >= reach[std::to_underlying(family)] &&
         (family != ports::Family::seconds || cut.second % step_at(cut) == 0);
}

const Gap* Ledger::gap_at(core::Cut cut, const std::vector<core::NodeId>& writers) const {
  const auto found = std::ranges::find_if(gaps, [&](const Gap& gap) {
    return gap.cuts.contains(cut) &&
           (writers.empty() || !gap.writer || std::ranges::contains(writers, gap.writer));
  });
  return found == gaps.end() ? nullptr : &*found;
}

// Numbers of 8 bytes: six fields, the lengths of the five lists, and their entries.
core::Bytes Ledger::encode() const {
  core::Bytes bytes;
  const auto put = [&](auto... numbers) { (core::append_little_endian(bytes, numbers, 8), ...); };
  put(begun.second, void_up_to.value, excluded, readmitted, readmitted_at.second, purged.value,
      periods.size(), gaps.size(), outages.size(), points.size(), heard.size());
  for (const auto& [cuts, step] : periods) put(cuts.first.second, cuts.end.second, step);
  for (const auto& [writer, cuts] : gaps) put(writer.value, cuts.first.second, cuts.end.second);
  for (const auto& [cuts, partner] : outages)
    put(cuts.first.second, cuts.end.second, partner.value);
  for (const auto point : points) put(point.second);
  for (const auto& [timestamp, writer] : heard) put(timestamp.value, writer.value);
  return bytes;
}

Ledger Ledger::decode(core::BytesView bytes) {
  if (bytes.size() < 11 * 8) return {};
  const auto next = [&] { return core::little_endian_at(std::exchange(bytes, bytes.substr(8))); };
  Ledger ledger{{next()}, {next()}, next()};
  ledger.readmitted = next();
  ledger.readmitted_at = {next()};
  ledger.purged = {next()};
  auto [periods, gaps, outages, points, heard] = std::array{next(), next(), next(), next(), next()};
  if (std::max({periods, gaps, outages, points, heard}) > bytes.size() ||
      bytes.size() != 8 * (3 * (periods + gaps + outages) + points + 2 * heard))
    return {};
  while (periods-- > 0) ledger.periods.push_back({{{next()}, {next()}}, next()});
  while (gaps-- > 0) ledger.gaps.push_back({{next()}, {{next()}, {next()}}});
  while (outages-- > 0) ledger.outages.push_back({{{next()}, {next()}}, {next()}});
  while (points-- > 0) ledger.points.push_back({next()});
  while (heard-- > 0) ledger.heard.push_back({{next()}, {next()}});
  return ledger;
}

}
