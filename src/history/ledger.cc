#include "history/ledger.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "history/limits.h"

namespace starling::history {
namespace {

Cuts read_cuts(core::ByteReader& in) { return {.first = in.cut(), .end = in.cut()}; }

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

// Numbers of 8 bytes: six fields, the lengths of five lists, and their entries. The rest are the
// interruptions, which release 0.4 did not have. A last one without an end is `unproven_from`.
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
  for (const auto& one : interruptions) put(one.cuts.first.second, one.cuts.end.second);
  if (unproven_from != never) put(unproven_from.second, never.second);
  return bytes;
}

Ledger Ledger::decode(core::BytesView bytes) {
  core::ByteReader in{bytes};
  Ledger ledger{.begun = in.cut(),
                .void_up_to = in.timestamp(),
                .excluded = in.number(),
                .readmitted = in.number(),
                .readmitted_at = in.cut(),
                .purged = in.timestamp()};
  auto periods = in.number();
  auto gaps = in.number();
  auto outages = in.number();
  auto points = in.number();
  auto heard = in.number();
  if (in.is_truncated()) return {};

  const auto list_bytes = in.rest().size();
  // Larger counts could overflow the sum below.
  if (std::max({periods, gaps, outages, points, heard}) > list_bytes) return {};
  const auto counted_bytes = 8 * (3 * (periods + gaps + outages) + points + 2 * heard);
  if (list_bytes < counted_bytes || (list_bytes - counted_bytes) % (8 * 2) != 0) return {};
  while (periods-- > 0)
    ledger.periods.push_back({.cuts = read_cuts(in), .step_seconds = in.number()});
  while (gaps-- > 0) ledger.gaps.push_back({.writer = in.node_id(), .cuts = read_cuts(in)});
  while (outages-- > 0) ledger.outages.push_back({.cuts = read_cuts(in), .partner = in.node_id()});
  while (points-- > 0) ledger.points.push_back(in.cut());
  while (heard-- > 0) ledger.heard.push_back(in.stamp());
  while (!in.rest().empty()) {
    const auto cuts = read_cuts(in);
    if (cuts.end == never) {
      ledger.unproven_from = cuts.first;
    } else {
      ledger.interruptions.push_back({cuts, {}});
    }
  }
  return ledger;
}

}
