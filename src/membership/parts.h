#pragma once
// Lists of all members are compared in parts, so that two nodes send each other only the parts that
// differ. The id of a member decides its part. The hash of a part is the sum of its entries'
// hashes.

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
