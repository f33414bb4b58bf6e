#pragma once
// Where the tree is divided. The boundaries are keys, so the shape of the tree depends on the set
// of keys alone. A key begins a leaf if its keyed hash is below 2^64 / 48, and a branch of level l
// if it is below 2^64 / (48 * 32^l). Counting trailing zeros would only allow means that are powers
// of two.

#include <cstdint>

namespace starling::merkle {

inline constexpr int no_boundary = -1;

// The highest level at which a key with this hash is a boundary: 0 for a leaf, up to
// core::limits::tree_levels - 1. For most keys: no_boundary.
int boundary_level(std::uint64_t key_hash);

}
