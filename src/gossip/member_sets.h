#pragma once
// Member sets, and a compact encoding that uses them to represent one cut per member. Members are
// numbered in roster order, and the message that contains a set identifies the roster.
//
//   cuts:    a 61   b 95   c 92   d 64          step 30
//   levels:  90: all but a, d     61: all       read as: a 61, b 90, c 90, d 61
//
// The encoding may understate a member's cut but never overstates it, so it is always safe to use.

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"

namespace starling::gossip {

struct MemberSet {
  core::Bytes bits{};  // Bit i % 8 of byte i / 8. Members beyond the end are not in the set.

  bool contains(std::size_t member) const {
    return member / 8 < bits.size() && (bits[member / 8] >> (member % 8) & 1) != 0;
  }
  void insert(std::size_t member);
  // Returns whether this set has grown.
  bool unite(const MemberSet& other);
  friend bool operator==(const MemberSet&, const MemberSet&) = default;
};

// All members have reached `cut`, except the missing ones.
struct Level {
  core::Cut cut;
  MemberSet missing{};
  friend bool operator==(const Level&, const Level&) = default;
};
// Nine levels are enough to represent a small cluster exactly.
inline constexpr std::size_t levels_max = 9;

// The newest multiples of `step_seconds` that members have reached, and the least cut of all.
std::vector<Level> levels_of(std::span<const core::Cut> cuts, std::uint64_t step_seconds);
// Empty if there are no levels.
std::vector<core::Cut> cuts_of(std::span<const Level> levels, std::size_t members);

}
