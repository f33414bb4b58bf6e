#pragma once
// Holds the horizon back until concurrent writes have settled. Even when all members hold
// everything up to some timestamp, one of them may have written just before it received those
// records, for example by extending an expired TTL or incrementing a counter that was reset. Such
// writes must still be merged with the records they affect. The horizon therefore advances to that
// timestamp only once all members also hold everything up to the moment this node learned of it.
//
//   all hold ≤ 30, known at 33 ──▶ pending;   all hold ≤ 60, known at 63 ──▶ the horizon may be 30

#include <algorithm>
#include <cstdint>

#include "core/guards.h"
#include "core/stamp.h"

namespace starling::stability {

class Settling {
 public:
  struct Round {
    core::Hlc settled;
    core::Hlc pending;
    core::Hlc known_at;  // When this node learned that all members hold `pending`.

    friend bool operator==(const Round&, const Round&) = default;
  };

  Settling() = default;
  // Continues the round of an earlier process.
  Settling(const Round& round, std::uint64_t collection) : collection_{collection}, round_{round} {}

  // All members hold everything up to `reached`. `now`: this node's clock, which is above the
  // clocks that the members had when they said so. `collection`: see Stability::collection. Returns
  // the timestamp up to which the horizon may move.
  //
  // After a join, `reached` is lower for a while, and the pending timestamp waits. That timestamp
  // is at or below the newcomer's `since`, where the horizon might have been when the newcomer
  // joined.
  core::Hlc on_reached(core::Hlc reached, core::Hlc now, std::uint64_t collection) {
    if (!core::holds(core::Guard::horizon_settles)) return reached;
    *this = {round_of(collection), collection};
    auto& [settled, pending, known_at] = round_;
    if (reached >= known_at) settled = pending;
    if (settled == pending && reached > pending) {
      pending = reached;
      known_at = now;
    }
    return std::min(settled, reached);
  }

  // Each collection starts with an empty round.
  Round round_of(std::uint64_t collection) const {
    return collection == collection_ ? round_ : Round{};
  }

 private:
  std::uint64_t collection_ = 0;
  Round round_{};
};

}
