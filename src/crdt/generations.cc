#include "crdt/generations.h"

#include <algorithm>
#include <tuple>

#include "core/guards.h"

namespace starling::crdt {

End End::of(const core::RecordHead& head) {
  if (head.expiry_ms == 0) return {};
  // A retired record is purged early, but that does not end its generation.
  const auto end = core::Hlc::from_ms(std::min(head.expiry_ms, core::Hlc::ms_max));
  return {head.expiry_ms, std::max(head.made().hlc, end)};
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
  // A stamp needs an origin, and the amendment of a max_ttl has none.
  const auto& command = value.kind == core::ChangeKind::ttl_limit ? value.stamp : value.made();
  auto head = ttl_record(value.expiry_ms, command);
  head.amend(core::ChangeKind::ttl_copy, now);
  return head;
}

core::RecordHead reinstated(core::RecordHead retired) {
  retired.amend(core::ChangeKind::ttl_limit, {.hlc = {retired.made().hlc.value + 1}, .origin = {}});
  return retired;
}

bool is_fresh_amendment(const core::RecordHead& head, core::Hlc complete) {
  using enum core::ChangeKind;
  const bool has_no_data = head.kind == replacement || head.kind == ttl_copy || head.kind == reset;
  return has_no_data && head.amended.hlc > complete;
}

}
