#include "types/generations.h"

#include <algorithm>
#include <tuple>

#include "core/guards.h"
#include "core/key.h"
#include "types/share.h"

namespace starling::types {

End End::of(const core::RecordHead& head) {
  if (head.expiry_ms == 0) return {};
  return {head.expiry_ms, *core::purgeable_from(head)};
}

void prefer(std::optional<Candidate>& chosen, const Candidate& other) {
  const auto rank = [](const Candidate& one) {
    const auto& [id, deadline_ms] = one.generation;
    return std::tuple{-one.end_ms, -deadline_ms, bool{id.origin}, id};  // So "never" comes first.
  };
  if (!chosen || rank(other) < rank(*chosen)) chosen = other;
}

core::Stamp new_generation(core::Hlc now, core::Hlc horizon, core::Hlc newest) {
  if (!core::holds(core::Guard::new_generation)) newest = {};
  const auto second = core::Hlc::from_ms(now.ms() / 1000 * 1000);
  return {{std::max({second, horizon, newest}).value + 1}, {}};
}

core::RecordHead ttl_record(std::uint64_t end_ms, const core::Stamp& now) {
  return {.stamp = now, .tombstone = end_ms == 0, .expiry_ms = end_ms};
}

core::RecordHead ttl_record_of(const core::RecordHead& value, const core::Stamp& now) {
  // The earliest expiry marks shares without gain.
  auto head = ttl_record(later_end(value.expiry_ms, Share::taken_expiry_ms + 1), value.made());
  head.amended = now;
  return head;
}

bool is_fresh_amendment(core::BytesView key, const core::RecordHead& head, core::Hlc complete) {
  const bool has_data = !head.tombstone && !core::is_ttl_record(key) &&
                        !(core::is_share(key) && head.expiry_ms == Share::taken_expiry_ms);
  return !has_data && head.is_amended() && head.amended.hlc > complete;
}

}
