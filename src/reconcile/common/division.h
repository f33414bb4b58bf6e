#pragma once
// One step of a descent, used by both sides: splits a range at our own boundaries, or compares a
// peer's pieces of a range with our tree.
//
//   theirs   |-- f1 --|-- f2 --|---- f3 ----|--- f4 ---|
//   ours     |-----a-----------|--b--|---c--|----d-----|     common boundaries: 2 of 3
//   compared |  f1 + f2 : a    |  f3 : b + c|  f4 : d  |     fingerprints add up
//
// A key that both sides hold is a boundary on both sides or on neither, so a piece between two
// common boundaries covers the same key range on both.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/range.h"
#include "core/result.h"
#include "merkle/index.h"
#include "reconcile/common/messages.h"

namespace starling::reconcile {

// Used instead of a level: list the records of the range, because it cannot be cut further.
inline constexpr int list_level = -1;

// Listing up to this many records costs no more than cutting the range once more.
inline constexpr std::uint64_t small_piece_records = 64;

// Identifies a key or boundary within a range on the wire.
constexpr std::uint32_t short_hash(std::uint64_t key_hash) {
  return static_cast<std::uint32_t>(key_hash);
}

// How many bits of each fingerprint were sent.
enum class Width { half, whole };

// A range in which the two sides differ, and the next step on our side.
struct Piece {
  core::Range range;
  int level = list_level;  // Cut it at our boundaries of this level, or list it.
  friend bool operator==(const Piece&, const Piece&) = default;
};

// Checks the sizes, the range and the level of a peer's division.
core::Result<void> check(const Division& division);

// Cuts the piece at our boundaries of its level. None: the tree has changed and there is nothing to
// cut, so list the range instead. The index must keep the cut of `basis`.
std::optional<Division> divide(const merkle::Index& index, const Piece& piece, const Basis& basis);

// Divides the whole key space at the lowest level that fits into a ProbeReply. None: our tree is a
// single leaf.
std::optional<Division> opening_division(const merkle::Index& index, const Basis& basis);

// The pieces in which our tree differs from `theirs`, in key order. Every piece continues below
// `level_end`. Adjacent pieces that will be cut at the same level are merged: the next cut
// separates them again, and their ends need not be sent. `theirs` has passed check(), and the index
// keeps the cut of `basis`.
std::vector<Piece> differing(const merkle::Index& index, const Division& theirs, int level_end,
                             const Basis& basis, Width width);

// The next step for a range that differs, below `level_end`.
Piece piece_below(const merkle::Index& index, core::Range range, int level_end);

}
