#pragma once
// Rules for a database in which every value expires within `max_ttl` of being written. Tombstones
// there can be purged by age alone, because every value they deleted has expired by then, even on
// offline hosts. These are pure functions of one record, applied by replica/jobs/max_ttl_job.h.
//
//   write ──at most max_ttl──▶ expiry or delete ──max_ttl + margin──▶ aged: purged and refused

#include <algorithm>
#include <bit>
#include <cstdint>

#include "core/record.h"
#include "core/stamp.h"
#include "stability/limits.h"

namespace starling::stability {

struct TtlLimit {
  std::uint64_t seconds = 0;  // Not zero.

  // The expiry that a value gets if a client asks for `wanted_ms`; 0 asks for no expiry.
  constexpr std::uint64_t expiry_for(std::uint64_t written_ms, std::uint64_t wanted_ms) const {
    const auto latest = written_ms + seconds * 1000;
    return wanted_ms == 0 ? latest : std::min(wanted_ms, latest);
  }

  // False if the value outlives the limit, because its writer did not know the limit. Nodes that
  // know the limit refuse such a value.
  constexpr bool allows(const core::RecordHead& head) const {
    return head.tombstone || head.is_reset() ||
           head.expiry_ms == expiry_for(head.stamp.hlc.ms(), head.expiry_ms);
  }

  // Returns the head to store instead of one that allows() rejects. Every node computes the same
  // amendment. It directly follows the last change of the record, so it undoes no later EXPIRE.
  constexpr core::RecordHead shortened(core::RecordHead head) const {
    head.amend(core::ChangeKind::ttl_limit, {.hlc = {head.made().hlc.value + 1}, .origin = {}});
    head.expiry_ms = expiry_for(head.stamp.hlc.ms(), head.expiry_ms);
    return head;
  }

  // Records that are purgeable at or below this timestamp are aged at `cut`.
  constexpr core::Hlc aged_at(core::Cut cut) const {
    const auto age = seconds + limits::max_ttl_margin_seconds;
    return core::end_of({cut.second - std::min(cut.second, age)});
  }

  // The cut of the most recent ageing step. Steps are powers of two so that they coincide across
  // databases with different limits.
  constexpr core::Cut step_below(core::Cut cut) const {
    const auto step = std::bit_floor(
        std::clamp(seconds, limits::max_ttl_step_seconds_min, limits::max_ttl_step_seconds_max));
    return {cut.second / step * step};
  }
};

}
