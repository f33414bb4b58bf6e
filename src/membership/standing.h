#pragma once
// A member's voting status in `forget_after` roll calls (roll_call.h), stored in the roster. Both
// fields only increase, so two standings are merged by taking the maximum of each.
//
//   candidate ──a roll call with a quorum──▶ voter ──it hands over at shutdown──▶ handed_over
//       ▲                                                                              │
//       └──────────────────────────────── it starts again ─────────────────────────────┘

#include <algorithm>
#include <cstdint>

namespace starling::membership {

struct VoterStanding {
  enum class Phase : std::uint8_t { candidate, voter, handed_over };
  enum class Tenure : std::uint8_t {
    newcomer,     // It has never been a voter.
    established,  // A quorum knows it.
    expired,      // It never votes again, and the next quorum removes it.
  };
  static constexpr std::uint32_t phase_count = 3;

  std::uint32_t steps = 0;  // How far it has moved around the cycle of phases.
  Tenure tenure = Tenure::newcomer;

  constexpr Phase phase() const { return static_cast<Phase>(steps % phase_count); }
  constexpr bool is_established() const { return tenure == Tenure::established; }
  constexpr bool is_expired() const { return tenure == Tenure::expired; }
  constexpr bool is_handed_over() const { return phase() == Phase::handed_over; }
  constexpr bool is_candidate() const { return phase() == Phase::candidate && !is_expired(); }
  constexpr bool is_voter() const { return phase() == Phase::voter && is_established(); }

  // Moves forward to `next`, unless it is there.
  constexpr VoterStanding in(Phase next) const {
    auto moved = *this;
    while (moved.phase() != next) ++moved.steps;
    return moved;
  }

  friend constexpr bool operator==(const VoterStanding&, const VoterStanding&) = default;
};

// Commutative, associative, idempotent.
constexpr VoterStanding merge(const VoterStanding& a, const VoterStanding& b) {
  return {std::max(a.steps, b.steps), std::max(a.tenure, b.tenure)};
}

}
