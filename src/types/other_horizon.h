#pragma once
// Rules for rumours whose writer and receiver have different horizons, as at each horizon step.
//
// A SET or DEL has no floor for shares: it amends those that its node holds. But a node whose
// horizon has passed an expired base record has removed the shares that it ended, and amends none
// of them. On a node that has not heard of this horizon yet, that SET would let them count again.
// So a SET or DEL notes in its context that it has amended the shares of an expired base record.
// Without that its rumour waits for the next horizon, as does one for which is_beyond() holds.

#include <algorithm>

#include "core/record.h"
#include "types/floors.h"
#include "types/share.h"

namespace starling::types {

// The entry of a context that stands for the shares which this base record ends sooner or later.
inline core::Stamp stamp_of_ended_shares(const core::RecordHead& base) {
  return {floors_at(base, ~std::uint64_t{0}).shares, core::origin_of_expiry};
}

// The base record has ended shares by `now_ms`, and this horizon has not had them removed.
inline bool keeps_ended_shares(const core::RecordHead& base, std::uint64_t now_ms,
                               core::Hlc horizon) {
  return floors_at(base, now_ms).shares > final_floors(base, horizon).shares;
}

// `theirs` would replace the base record `ours`. `complete`: no node's horizon is above this
// reading.
inline bool may_revive_shares(const core::Record& theirs, const core::RecordHead& ours,
                              core::Hlc horizon, core::Hlc complete) {
  const auto ended = stamp_of_ended_shares(ours);
  const auto& stamp = theirs.head.stamp;
  return final_floors(ours, complete).shares > final_floors(ours, horizon).shares &&
         stamp > ended && !core::is_reserved(stamp.origin) &&
         !std::ranges::contains(theirs.context, ended);
}

// The record is stamped below our horizon, and we do not hold its version. Its rumour may be taken
// all the same if it has no value that could come back, and was made after `complete`. Then it is
// no late copy of something that we have purged, and its writer knew all that we have purged.
inline bool is_fresh_amendment(const core::RecordHead& head, bool is_share, core::Hlc complete) {
  const bool has_value =
      !head.tombstone && !(is_share && head.expiry_ms == Share{}.record_expiry_ms());
  return !has_value && head.is_amended() && head.amended.hlc > complete;
}

}
