#pragma once
// Chooses the keys at which the tree is divided, so that its shape depends only on the set of keys.
// A key starts a leaf if its keyed hash is below 2^64 / 48, and a level-l branch if the hash is
// below 2^64 / (48 * 32^l). Counting trailing zeros instead would restrict the mean size to powers
// of two.

#include <cstdint>

namespace starling::merkle {

inline constexpr int no_boundary = -1;

// The highest level at which a key with this hash is a boundary: 0 for a leaf, up to
// core::limits::tree_levels - 1. For most keys: no_boundary.
int boundary_level(std::uint64_t key_hash);

}
