#include "reconcile/initiator/sketch_decoder.h"

#include "core/assert.h"
#include "core/limits.h"

namespace starling::reconcile {

using merkle::Mod61;
using merkle::SketchCell;
using merkle::SketchMapping;

namespace {

bool is_empty(const SketchCell& cell) { return cell == SketchCell{}; }

// Checks that the key belongs to that cell. Sums that agree by chance seldom pass this check.
bool maps_to(Mod61 key, std::uint32_t index) {
  SketchMapping mapping{key};
  while (mapping.cell() < index) mapping.advance();
  return mapping.cell() == index;
}

std::int64_t with_sign(Mod61 difference) {
  const auto value = static_cast<std::int64_t>(difference.value);
  constexpr auto prime = static_cast<std::int64_t>(Mod61::prime);
  return value > prime / 2 ? value - prime : value;
}

}

void SketchDecoder::add(std::span<const SketchCell> difference, std::size_t keys_max) {
  STARLING_ASSERT(cells_.size() + difference.size() <= core::limits::sketch_cells_max);
  for (const auto& cell : difference) {
    candidates_.push_back(static_cast<std::uint32_t>(cells_.size()));
    cells_.push_back(cell);
    if (is_empty(cell)) ++empty_cells_;
  }
  for (auto& single : found_) subtract_key(single);
  peel(keys_max);
}

SketchDecoder::State SketchDecoder::state() const {
  if (is_senseless_) return State::senseless;
  const bool is_decoded = !cells_.empty() && empty_cells_ == cells_.size();
  if (is_decoded) return State::decoded;
  return candidates_.empty() ? State::more_cells : State::peeling;
}

std::vector<SketchDecoder::Difference> SketchDecoder::found() const {
  std::vector<Difference> differences;
  differences.reserve(found_.size());
  for (const auto& [key, part, mapping] : found_) {
    differences.push_back({key, with_sign(part.clocks)});
  }
  return differences;
}

void SketchDecoder::peel(std::size_t keys_max) {
  const auto found_before = found_.size();
  while (!candidates_.empty() && !is_senseless_ && found_.size() - found_before < keys_max) {
    const auto index = candidates_.back();
    candidates_.pop_back();
    auto single = single_in(index);
    if (!single) continue;
    // Every key found empties a cell. More keys than cells can only come from an invalid sketch.
    is_senseless_ = found_.size() == cells_.size();
    if (is_senseless_) return;
    subtract_key(*single);
    found_.push_back(*single);
  }
}

std::optional<SketchDecoder::Single> SketchDecoder::single_in(std::uint32_t index) const {
  const auto& cell = cells_[index];
  if (cell.clocks == Mod61{}) return std::nullopt;
  if (cell.clocks * cell.by_square != cell.by_key * cell.by_key) return std::nullopt;
  const auto key = cell.by_key / cell.clocks;
  if (!maps_to(key, index)) return std::nullopt;
  return Single{key, cell, SketchMapping{key}};
}

void SketchDecoder::subtract_key(Single& single) {
  auto& mapping = single.mapping;
  for (; mapping.cell() < cells_.size(); mapping.advance()) {
    auto& cell = cells_[mapping.cell()];
    if (is_empty(cell)) --empty_cells_;
    cell -= single.part;
    if (is_empty(cell)) ++empty_cells_;
    candidates_.push_back(mapping.cell());
  }
}

}
