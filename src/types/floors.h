#pragma once
// Floors: the stamps up to which the base record of a key makes its elements and shares dead.
//
//   base record                          dead elements          dead shares
//   SET or DEL at s                      stamped up to s        none: it has amended those it saw
//   origin_without_floor                 none                   none
//   origin_of_expiry, at s               stamped up to s        begun up to s
//   any of these after its expiry E      stamped before E       begun before E

#include <algorithm>
#include <cstdint>
#include <optional>

#include "core/record.h"

namespace starling::types {

struct Floors {
  core::Stamp elements;  // Elements that are stamped at or below it are dead.
  core::Hlc shares;      // So are shares that began at or below it.

  bool ends(bool is_share, const core::Stamp& stamp) const {
    return is_share ? stamp.hlc <= shares : stamp <= elements;
  }
  bool exceeds(const Floors& other) const {
    return elements > other.elements || shares > other.shares;
  }
  // New elements and shares must be stamped above this reading.
  core::Hlc highest() const { return std::max(elements.hlc, shares); }
  friend bool operator==(const Floors&, const Floors&) = default;
};

inline Floors higher(const Floors& a, const Floors& b) {
  return {std::max(a.elements, b.elements), std::max(a.shares, b.shares)};
}

// The floors that apply to reads at `now_ms`. Another host may have extended the TTL, so these
// floors can fall again.
Floors floors_at(const core::RecordHead& base, std::uint64_t now_ms);

// The floors that never fall. Records at or below them are removed, and refused if they arrive. A
// share is removed only when the horizon has passed the base record. Until then a SET may replace
// the base record, and must find the share.
Floors final_floors(const core::RecordHead& base, core::Hlc horizon);

// The stamp of the base record that a change of the TTL amends. If it is not that of `base`, the
// new base record is a tombstone. `held`: the node holds everything up to there, and the horizon
// has passed it.
core::Stamp stamp_to_amend(const std::optional<core::RecordHead>& base, std::uint64_t now_ms,
                           core::Hlc held);

// The stamp of a base record that ends no element.
constexpr core::Stamp stamp_without_floor(core::Hlc horizon) {
  return {{horizon.value + 1}, core::origin_without_floor};
}

// The base record says that no delete above its writer's horizon is known. A node with an older
// horizon must not take its rumour: it would give up a delete, and take late elements from below
// that.
constexpr bool is_beyond(const core::RecordHead& base, core::Hlc horizon) {
  return base.stamp.origin == core::origin_without_floor &&
         base.stamp > stamp_without_floor(horizon);
}

}
