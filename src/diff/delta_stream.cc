#include "diff/delta_stream.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"

namespace starling::diff {
namespace {

using reconcile::list_level;

// Enough for about five differences. If there are more, B says how many cells it needs.
constexpr std::size_t first_cells = 12;

}

DeltaStream::DeltaStream(Conversation& conversation, std::vector<core::Range> scope)
    : conversation_{conversation}, scope_{std::move(scope)} {
  if (!conversation_.is_with_upstream) {
    keep({core::all_keys(), core::limits::tree_levels - 1});
    return;
  }
  for (const auto& range : scope_) keep_within(range);
}

bool DeltaStream::advance() {
  if (arrivals_) {
    arrivals_->advance();
    if (!arrivals_->is_done()) return false;
    arrivals_.reset();
  }
  if (!deltas_.empty() || pieces_.empty()) return true;
  if (!std::exchange(is_waiting_, true) && !divide()) read();
  return false;
}

void DeltaStream::pop() {
  STARLING_ASSERT(!deltas_.empty());
  STARLING_ASSERT(!arrivals_);  // It points into `deltas_`.
  deltas_.pop_front();
}

// ---- the tree -----------------------------------------------------------------------------------

// The tree cannot summarise a range that ends inside a leaf, so the two ends are listed.
void DeltaStream::keep_within(const core::Range& range) {
  const auto& index = conversation_.host.index();
  const core::Range middle{index.leaf_at(range.begin).first.end,
                           index.leaf_at(range.end).first.begin};
  if (middle.is_empty()) return keep({range, list_level});
  keep({{range.begin, middle.begin}, list_level});
  keep(reconcile::piece_below(index, middle, core::limits::tree_levels));
  if (middle.end < range.end) keep({{middle.end, range.end}, list_level});
}

void DeltaStream::keep(reconcile::Piece piece) {
  const auto& [begin, end] = piece.range;
  auto within = std::ranges::upper_bound(scope_, begin, {}, &core::Range::end);
  for (; within != scope_.end() && within->begin < end; ++within) {
    // Only a whole piece has a fingerprint.
    if (piece.level != list_level) return pieces_.push_back(std::move(piece));
    core::Range part{std::max(begin, within->begin), std::min(end, within->end)};
    auto* const last = pieces_.empty() ? nullptr : &pieces_.back();
    if (last != nullptr && last->level == list_level && last->range.end == part.begin) {
      last->range.end = std::move(part.end);
    } else {
      pieces_.push_back({std::move(part), list_level});
    }
  }
}

bool DeltaStream::divide() {
  Divide question{.salt = conversation_.salt, .bytes_max = conversation_.answer_bytes};
  for (const auto& [range, level] : std::views::take(pieces_, limits::chunk_ranges_max)) {
    if (level == list_level || question.pieces.size() == limits::pieces_max) continue;
    question.pieces.push_back({range, static_cast<std::uint8_t>(level)});
  }
  if (question.pieces.empty()) return false;
  conversation_.ask<Divided>(std::move(question),
                             [this](const Divided& divided) { return on_divided(divided); });
  return true;
}

bool DeltaStream::on_divided(const Divided& divided) {
  is_waiting_ = false;
  if (!conversation_.host.is_ready()) return true;  // Our tree may lack records: ask again.
  auto theirs = divided.divisions.begin();
  for (auto& piece : std::exchange(pieces_, {})) {
    if (piece.level == list_level || theirs == divided.divisions.end()) {
      keep(std::move(piece));
      continue;
    }
    const auto& division = *theirs++;
    if (!reconcile::check(division) || division.range != piece.range ||
        division.level > piece.level) {
      return false;
    }
    if (division.boundaries.empty()) {
      keep({std::move(piece.range), list_level});
      continue;
    }
    for (auto& smaller : reconcile::differing(conversation_.host.index(), division, division.level,
                                              {merkle::newest_records, conversation_.salt},
                                              reconcile::Width::whole)) {
      keep(std::move(smaller));
    }
  }
  return !divided.divisions.empty();
}

// ---- the records --------------------------------------------------------------------------------

void DeltaStream::read() {
  STARLING_ASSERT(!pieces_.empty());
  ranges_.clear();
  std::size_t bytes = 0;
  for (const auto& piece : std::views::take(pieces_, limits::chunk_ranges_max)) {
    ranges_.push_back(piece.range);
    bytes += piece.range.begin.size() + piece.range.end.size();
    if (bytes >= conversation_.answer_bytes) break;
  }
  read_at_ = conversation_.host.hlc();
  const auto on_read = [this](Chunk chunk) {
    std::erase_if(ranges_, [&](const core::Range& range) { return range.begin >= chunk.end; });
    ranges_.back().end = std::move(chunk.end);
    ours_ = std::move(chunk.records);
    // An upstream sends whole values, so it must not be asked for those that may be here already.
    wants_values_ = conversation_.has_values && (!conversation_.is_with_upstream || ours_.empty());
    const auto cells = std::min(first_cells + expected_ * 3 / 2, ours_.size());
    match(cells > first_cells / 2 ? cells : 0);
  };
  read_chunk(conversation_.host, ranges_,
             {.records_max = limits::chunk_records_max,
              .bytes_max = limits::chunk_bytes_max,
              .read_bytes_max = limits::chunk_read_bytes_max,
              .has_values = conversation_.has_values && !is_download(),
              .purpose = conversation_.purpose},
             conversation_.lifetime.guard(on_read));
}

void DeltaStream::match(std::size_t cells) {
  Match question{
      .ranges = ranges_, .bytes_max = conversation_.answer_bytes, .has_values = wants_values_};
  if (cells > 0) {
    auto sketch = sketch_of(conversation_.host.index().digest_key(), ours_, cells);
    question.cells = std::move(sketch.cells);
    question.tallies.assign(sketch.tallies.begin(), sketch.tallies.end());
  }
  conversation_.ask<Matched>(std::move(question), [this, cells](Matched matched) {
    return on_matched(std::move(matched), cells);
  });
}

bool DeltaStream::on_matched(Matched matched, std::size_t cells) {
  if (matched.cells_needed > 0) {
    if (matched.cells_needed <= cells || matched.cells_needed > limits::cells_max) return false;
    match(matched.cells_needed);
    return true;
  }
  if (!fits(matched)) return false;
  if (conversation_.is_with_upstream && !is_download()) {
    if (lacks_values(matched)) {
      if (std::exchange(wants_values_, true)) return false;
      match(cells);
      return true;
    }
    for (auto& one : matched.records) {
      one = excerpt_for_diff(conversation_.host, std::move(one.key), std::move(one.record),
                             conversation_.has_values);
    }
  }

  // Every check has passed. From here on nothing can fail.
  const auto end = matched.all_up_to.empty() ? ranges_.back().end : matched.all_up_to;
  while (!pieces_.empty() && pieces_.front().range.end <= end) pieces_.pop_front();
  if (!pieces_.empty()) pieces_.front().range.begin = std::max(pieces_.front().range.begin, end);
  std::erase_if(ours_, [&](const Excerpt& record) { return record.key >= end; });
  conversation_.records += std::max(ours_.size(), matched.records.size());
  expected_ = matched.all_up_to.empty() ? matched.records.size() + matched.missing.size() : 0;
  pair_up(std::move(matched));
  if (!is_download()) arrivals_.emplace(conversation_, deltas_, read_at_);
  is_waiting_ = false;
  return true;
}

bool DeltaStream::fits(const Matched& matched) const {
  const auto& end = matched.all_up_to.empty() ? ranges_.back().end : matched.all_up_to;
  if (end <= ranges_.front().begin || end > ranges_.back().end) return false;
  core::BytesView last;
  std::size_t bytes = 0;
  for (const auto& record : matched.records) {
    if (record.key <= last || record.key >= end) return false;
    last = record.key;
    bytes += size_of(record);
    if (!std::ranges::upper_bound(ranges_, record.key, {}, &core::Range::end)->contains(last)) {
      return false;
    }
  }
  const auto largest_value = conversation_.is_with_upstream ? core::limits::value_bytes_max : 0;
  return bytes <= 4 * limits::chunk_bytes_max + largest_value &&
         std::ranges::is_sorted(matched.missing);
}

// Whether a record that differs is bare. Only its value shows what clients would read.
bool DeltaStream::lacks_values(const Matched& matched) const {
  return std::ranges::any_of(matched.records, [this](const Excerpt& theirs) {
    if (!theirs.record.is_bare) return false;
    const auto ours = std::ranges::lower_bound(ours_, theirs.key, {}, &Excerpt::key);
    return ours == ours_.end() || ours->key != theirs.key ||
           ours->record.head != theirs.record.head;
  });
}

void DeltaStream::pair_up(Matched matched) {
  STARLING_ASSERT(is_waiting_);
  STARLING_ASSERT(deltas_.empty());
  const auto& digest_key = conversation_.host.index().digest_key();
  auto theirs = matched.records.begin();
  const auto end = matched.records.end();
  for (auto& ours : std::exchange(ours_, {})) {
    while (theirs != end && theirs->key < ours.key) deltas_.push_back({{}, std::move(*theirs++)});
    if (theirs != end && theirs->key == ours.key) {
      if (theirs->record.head != ours.record.head) {
        deltas_.push_back({std::move(ours), std::move(*theirs)});
      }
      ++theirs;
    } else if (!matched.all_up_to.empty() ||
               std::ranges::binary_search(matched.missing, sketched_key(digest_key, ours.key))) {
      deltas_.push_back({std::move(ours)});
    }
  }
  while (theirs != end) deltas_.push_back({{}, std::move(*theirs++)});
}

}
