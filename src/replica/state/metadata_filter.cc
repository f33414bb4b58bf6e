#include "replica/state/metadata_filter.h"

#include <algorithm>
#include <array>

#include "crdt/key_metadata.h"
#include "merkle/hash.h"

namespace starling::replica {
namespace {

constexpr std::size_t filter_cells = 1024 * 1024;
constexpr std::uint8_t cell_max = 255;

// Both lie in one line of the processor's cache.
std::array<std::size_t, 2> cells_of(core::BytesView base) {
  const auto hash = merkle::value_hash(base);
  const auto first = hash % filter_cells;
  return {first, first ^ (1 + (hash >> 32) % 31)};
}

}

bool MetadataFilter::is_in_filter(core::BytesView base) const {
  return std::ranges::all_of(cells_of(base), [this](std::size_t at) { return cells_[at] != 0; });
}

void MetadataFilter::load_filter(core::BytesView base) const {
  __builtin_prefetch(&cells_[cells_of(base).front()]);
}

void MetadataFilter::on_change(core::BytesView base, std::optional<core::BytesView> before,
                               std::optional<core::BytesView> after) {
  auto& keys = keys_[core::space_of(base)];
  if (before && crdt::KeyMetadata::is_key(*before)) --keys;
  if (after && crdt::KeyMetadata::is_key(*after)) ++keys;
  if (before.has_value() == after.has_value()) return;
  cells_.resize(filter_cells);
  after ? ++entries_ : --entries_;
  for (const auto at : cells_of(base)) {
    if (cells_[at] != cell_max) after ? ++cells_[at] : --cells_[at];
  }
}

}
