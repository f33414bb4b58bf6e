#pragma once
// A tally holds one node's increments to one number: a base, plus an entry for each of the node's
// recent runs. A run lasts from one start or resume to the next.
//
//   base (runs 1-6) │ run 7 │ run 8 │ run 9 │ run 10      fold() moves old runs into the base
//
// A node restored from a snapshot starts a new run, so a join keeps both its new increments and
// those that the snapshot was missing.

#include <bit>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "core/stamp.h"
#include "crdt/decimal.h"

namespace starling::crdt {

// A sum of increments. Strings and fields use `decimal`, scores use `score`; the other stays zero.
struct Amount {
  Decimal decimal{};
  double score = 0;

  friend Amount operator+(const Amount& a, const Amount& b) {
    return {a.decimal + b.decimal, a.score + b.score};
  }
  friend Amount operator-(const Amount& a, const Amount& b) {
    return {a.decimal - b.decimal, a.score - b.score};
  }
  // Amounts compare by their bits. The order only breaks ties in a join.
  auto bits() const { return std::pair{decimal.bits(), std::bit_cast<std::uint64_t>(score)}; }
  friend auto operator<=>(const Amount& a, const Amount& b) { return a.bits() <=> b.bits(); }
  friend bool operator==(const Amount& a, const Amount& b) { return a.bits() == b.bits(); }
};

// A sum of increments. The version with more increments compares greater.
struct Total {
  std::uint64_t count = 0;
  core::Hlc last{};  // The timestamp of the latest one.
  Amount sum{};

  Total& operator+=(const Total& other);
  friend auto operator<=>(const Total&, const Total&) = default;
};

struct RunId {
  core::Hlc began{};        // In a tally: the timestamp of the run's first increment there.
  std::uint16_t nonce = 0;  // Random, because two copies of a store can issue the same timestamp.

  friend auto operator<=>(const RunId&, const RunId&) = default;
};

struct Run {
  RunId id{};
  Total total{};

  friend auto operator<=>(const Run&, const Run&) = default;
};

struct Tally {
  // An increment keeps this many runs. A restored node loses forgotten increments if it folds a
  // later run before they come back, so it keeps more until it has caught up with a peer.
  static constexpr std::size_t runs_kept = 4;
  static constexpr std::size_t runs_kept_offline = 64;
  // Bounds what peers can make a node store. Only three or more diverged copies of one store can
  // exceed it; a join then drops the oldest runs.
  static constexpr std::size_t runs_max = 2 * runs_kept_offline;

  Run base{};               // All folded runs, under the id of the newest of them.
  std::vector<Run> runs{};  // In ascending order of their ids, all above the base.

  Total total() const;
  // The timestamp of the latest increment; zero if there is none.
  core::Hlc last() const { return total().last; }
  // Whether a join with `other` would change nothing.
  bool includes(const Tally& other) const;
  // Moves all but the newest `kept` runs into the base. The total stays the same.
  void fold(std::size_t kept);

  friend bool operator==(const Tally&, const Tally&) = default;
};

// The larger base, and the larger version of each run above it. Commutative, associative and
// idempotent.
Tally join(const Tally& a, const Tally& b);
// The increments that both tallies include.
Tally meet(const Tally& a, const Tally& b);
// The sum of the increments that `whole` has beyond `part`, which it should include. It subtracts
// run by run, so runs that are equal in both leave no rounding error in a score.
Amount difference(const Tally& whole, const Tally& part);
// Whether the tallies prove that two copies of a store have counted differently within one run or
// base. Their join then loses the increments of one copy.
bool have_diverged(const Tally& a, const Tally& b);

}
