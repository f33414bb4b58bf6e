#include "merkle/kept_sketch.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"

namespace starling::merkle {

KeptSketch::KeptSketch(const DigestKey& key, std::size_t cells) : key_{key} {
  STARLING_ASSERT(cells <= core::limits::sketch_cells_max);
  sketch_.cells.resize(cells);
}

void KeptSketch::on_change(core::BytesView key, const core::RecordHead* before,
                           const core::RecordHead* after) {
  if (sketch_.cells.empty()) return;
  if (key >= filled_to_) {
    if (!watch_.is_on()) return;
    return watch_.on_change(key, after == nullptr ? std::nullopt : std::optional{*after});
  }
  sketch_.move(key_.key_hash(key), sketched_timestamp(before), sketched_timestamp(after));
}

void KeptSketch::start_again() {
  is_request_void_ = watch_.is_on();
  if (filled_to_ == core::keys_begin) return;
  std::ranges::fill(sketch_.cells, SketchCell{});
  sketch_.tallies = {};
  filled_to_ = core::keys_begin;
}

std::optional<core::Range> KeptSketch::take_request() {
  if (sketch_.cells.empty() || is_complete() || watch_.is_on()) return std::nullopt;
  watch_.begin();
  return core::Range{filled_to_, core::Bytes{core::keys_end}};
}

void KeptSketch::add(core::BytesView key, const core::RecordHead& head) {
  sketch_.move(key_.key_hash(key), {}, sketched_timestamp(&head));
}

void KeptSketch::on_listed(core::BytesView covered_end, std::span<const KeyHead> records) {
  const auto changes = watch_.end();
  if (std::exchange(is_request_void_, false) || !changes) return;
  for (const auto& [key, head] : records) {
    if (!changes->contains(key)) add(key, head);
  }
  // Keys that changed meanwhile count as they are now.
  const auto end = changes->lower_bound(covered_end);
  for (auto at = changes->begin(); at != end; ++at) {
    if (at->second) add(at->first, *at->second);
  }
  filled_to_ = covered_end;
}

}
