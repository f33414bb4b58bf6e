#include "replica/directory.h"

#include <algorithm>
#include <array>

#include "merkle/hash.h"
#include "types/directory_entry.h"

namespace starling::replica {
namespace {

constexpr std::size_t filter_cells = 1024 * 1024;
constexpr std::uint8_t cell_max = 255;

// Both lie in one line of the processor's cache.
std::array<std::size_t, 2> cells_of(core::BytesView root) {
  const auto hash = merkle::value_hash(root);
  const auto first = hash % filter_cells;
  return {first, first ^ (1 + (hash >> 32) % 31)};
}

}

bool Directory::is_in_filter(core::BytesView root) const {
  return std::ranges::all_of(cells_of(root), [this](std::size_t at) { return cells_[at] != 0; });
}

void Directory::load_filter(core::BytesView root) const {
  __builtin_prefetch(&cells_[cells_of(root).front()]);
}

void Directory::on_change(core::BytesView root, std::optional<core::BytesView> before,
                          std::optional<core::BytesView> after) {
  auto& keys = keys_[core::space_of(root)];
  if (before && types::DirectoryEntry::is_key(*before)) --keys;
  if (after && types::DirectoryEntry::is_key(*after)) ++keys;
  if (before.has_value() == after.has_value()) return;
  cells_.resize(filter_cells);
  after ? ++entries_ : --entries_;
  for (const auto at : cells_of(root)) {
    if (cells_[at] != cell_max) after ? ++cells_[at] : --cells_[at];
  }
}

}
