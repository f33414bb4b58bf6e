#pragma once
// A rateless IBLT (invertible Bloom lookup table), called a sketch here. Each cell holds sums over
// some keys of a set of records. Subtracting two sketches gives the sketch of the difference.
// reconcile/initiator/sketch_decoder decodes the differing keys from about 1.25 cells per key.
//
//   k   the key, as a keyed hash         of a cell:   S0 = sum of x      S0 S2 = S1²  when it is
//   x   the timestamp of its record's made()        S1 = sum of k x    of one key, which then
//       (none: 0)                                     S2 = sum of k² x   is S1 / S0
//
// In a difference, x is how far the peer's timestamp is ahead of ours. A record counts as one
// difference whether the sides hold different versions or one side is missing it. The sign of x
// shows which side changed the key last. That side wins, unless it only amended an older version.
// An overwrite adds the difference between the two timestamps to the key's cells.
//
// Two versions of a key with the same timestamp look equal in a sketch; only the roots show
// that they differ. The hashes are keyed with the cluster's secret, but sums give no protection
// against a hostile member.

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/record.h"
#include "core/stamp.h"
#include "merkle/mod61.h"

namespace starling::merkle {

struct SketchCell {
  Mod61 clocks;     // S0
  Mod61 by_key;     // S1
  Mod61 by_square;  // S2

  // The amount that a key with this timestamp adds to each of its cells.
  static constexpr SketchCell of(Mod61 key, Mod61 clock) {
    return {clock, key * clock, key * key * clock};
  }

  constexpr SketchCell& operator+=(const SketchCell& other) {
    clocks = clocks + other.clocks;
    by_key = by_key + other.by_key;
    by_square = by_square + other.by_square;
    return *this;
  }
  constexpr SketchCell& operator-=(const SketchCell& other) {
    clocks = clocks - other.clocks;
    by_key = by_key - other.by_key;
    by_square = by_square - other.by_square;
    return *this;
  }
  friend constexpr auto operator<=>(const SketchCell&, const SketchCell&) = default;
};

// Tallies estimate the number of differences even if there are too few cells to decode them. Each
// version of a record adds 1, -1 or 0 to one tally, at random. So the squares of the tallies'
// differences add up to half the number of differing records (Alon, Matias, Szegedy, "The space
// complexity of approximating the frequency moments", 1999; one tally for each record: Thorup and
// Zhang, 2004). They count modulo 256, which is enough for some hundred thousand differences.
using SketchTallies = std::array<std::uint8_t, 128>;

// The timestamp that a sketch holds for a record; zero if `head` is null. It uses made(),
// because an amendment does not change the stamp.
constexpr core::Hlc sketched_timestamp(const core::RecordHead* head) {
  return head == nullptr ? core::Hlc{} : head->made().hlc;
}

struct Sketch {
  std::uint32_t first = 0;  // Index of cells[0] in the whole sketch.
  std::vector<SketchCell> cells;
  SketchTallies tallies{};

  // The timestamp of a key's record changed; 0 means no record.
  void move(std::uint64_t key_hash, core::Hlc from, core::Hlc to);
  // Adds to the x of a key, in the cells only.
  void add(Mod61 key, Mod61 x);

  friend bool operator==(const Sketch&, const Sketch&) = default;
};

// The sketch of how far `theirs` is ahead of `ours`. Both must consist of the same cells.
Sketch difference_of(Sketch theirs, const Sketch& ours);

}
