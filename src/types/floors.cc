#include "types/floors.h"

namespace starling::types {
namespace {

Floors up_to(core::Hlc reading) { return {{reading, {~std::uint64_t{0}}}, reading}; }

// An expiry in the past ends all that is older than the command that set it.
core::Hlc last_before_end(const core::RecordHead& base) {
  return {std::max(core::Hlc::from_ms(base.expiry_ms).value - 1, base.made().hlc.value + 1)};
}

bool has_passed(const core::RecordHead& base, core::Hlc horizon) {
  const auto from = core::purgeable_from(base);
  return from && *from <= horizon;
}

Floors floors_of_stamp(const core::Stamp& stamp) {
  if (stamp.origin == core::origin_without_floor) return {};
  if (stamp.origin == core::origin_of_expiry) return up_to(stamp.hlc);
  return {stamp, {}};
}

}

Floors floors_at(const core::RecordHead& base, std::uint64_t now_ms) {
  return base.is_expired(now_ms) ? up_to(last_before_end(base)) : floors_of_stamp(base.stamp);
}

Floors final_floors(const core::RecordHead& base, core::Hlc horizon) {
  if (has_passed(base, horizon)) return floors_at(base, horizon.ms());
  return {floors_of_stamp(base.stamp).elements, {}};
}

core::Stamp stamp_to_amend(const std::optional<core::RecordHead>& base, std::uint64_t now_ms,
                           core::Hlc held) {
  if (!base || has_passed(*base, held)) return stamp_without_floor(held);
  if (base->is_expired(now_ms)) return {last_before_end(*base), core::origin_of_expiry};
  return base->stamp;
}

}
