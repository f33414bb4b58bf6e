#include "types/floors.h"

namespace starling::types {
namespace {

Floors up_to(core::Hlc reading) { return {{reading, {~std::uint64_t{0}}}, reading}; }

// An expiry in the past ends all that is older than the command that set it.
core::Hlc last_before_end(const core::RecordHead& root) {
  return {std::max(core::Hlc::from_ms(root.expiry_ms).value - 1, root.made().hlc.value + 1)};
}

bool has_passed(const core::RecordHead& root, core::Hlc horizon) {
  const auto from = core::purgeable_from(root);
  return from && *from <= horizon;
}

Floors floors_of_stamp(const core::Stamp& stamp) {
  if (stamp.origin == core::origin_without_floor) return {};
  if (stamp.origin == core::origin_of_expiry) return up_to(stamp.hlc);
  return {stamp, {}};
}

}

Floors floors_at(const core::RecordHead& root, std::uint64_t now_ms) {
  return root.is_expired(now_ms) ? up_to(last_before_end(root)) : floors_of_stamp(root.stamp);
}

Floors final_floors(const core::RecordHead& root, core::Hlc horizon) {
  if (has_passed(root, horizon)) return floors_at(root, horizon.ms());
  return {floors_of_stamp(root.stamp).elements, {}};
}

core::Stamp stamp_to_amend(const std::optional<core::RecordHead>& root, std::uint64_t now_ms,
                           core::Hlc held) {
  if (!root || has_passed(*root, held)) return stamp_without_floor(held);
  if (root->is_expired(now_ms)) return {last_before_end(*root), core::origin_of_expiry};
  return root->stamp;
}

}
