#pragma once
// Member lists are divided into parts by member id, so that two nodes need to exchange only the
// parts that differ. The hash of a part is the sum of the hashes of its entries.

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/ids.h"

namespace starling::membership {

inline constexpr std::size_t part_count = 64;
using PartHashes = std::vector<std::uint64_t>;  // One for each part, or empty.
using PartSet = std::uint64_t;                  // One bit for each part.
inline constexpr PartSet all_parts = ~PartSet{0};

constexpr std::size_t part_of(core::NodeId id) { return id.value % part_count; }
constexpr bool is_in(PartSet parts, core::NodeId id) { return (parts >> part_of(id) & 1) != 0; }

// Neither list is empty.
inline PartSet parts_that_differ(const PartHashes& ours, const PartHashes& theirs) {
  PartSet parts = 0;
  for (std::size_t part = 0; part < part_count; ++part) {
    if (ours[part] != theirs[part]) parts |= PartSet{1} << part;
  }
  return parts;
}

}
