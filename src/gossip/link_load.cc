#include "gossip/link_load.h"

#include <algorithm>

#include "gossip/limits.h"

namespace starling::gossip {
namespace {

template <typename... OnEvent>
struct Transitions : OnEvent... {
  using OnEvent::operator()...;
};

}

Load LinkLoad::state(core::Instant now) const {
  // Without rumours the send window stays empty, but the link is no faster than before.
  if (left_to_repair_until_) return Load::left_to_repair;
  if (now >= coalesces_until_ && now >= peer_coalesces_until_) return Load::light;
  if (now >= saturated_until_) return Load::full;
  return drain_.is_on() ? Load::draining : Load::saturated;
}

void LinkLoad::on(const Event& event, core::Instant now) {
  const auto load = state(now);
  const Transitions transition{
      [&](Coalescing coalescing) { coalesces_until_ = coalescing.until; },
      [&](PeerCoalesced) { peer_coalesces_until_ = now + limits::round_trip_measured_every; },
      [&](RootsOverdue) {
        if (load >= Load::full) saturated_until_ = now + limits::coalescing_max;
      },
      [&](RepairTraffic repair) {
        if (load != Load::draining) return;
        drain_.on_repair_traffic();
        // Beside the backlog, that repair could take minutes.
        if (repair.will_be_partial) leave_to_repair(0, now);
      },
      [&](PartialRepair repair) {
        if (load == Load::left_to_repair) {
          // Only trying shows whether rumours fit again, and trying during a slow repair would
          // double its duration. So a slow repair extends the pause, and fast ones let it run out.
          if (repair.cuts > limits::slow_repair_cuts) leave_to_repair(repair.cuts, now);
        } else if (load >= Load::saturated && now < coalesces_until_) {
          // The side that lags stops its rumours. Otherwise two thirds of the bandwidth would go to
          // records that a repair has already delivered.
          leave_to_repair(repair.cuts, now);
        }
      },
      [&](RumoursWanted) { left_to_repair_until_.reset(); },
      // The pause says nothing about the speed of the link.
      [&](Resumed) { drain_ = {}; },
      [&](const Tick& tick) {
        const bool may_drain = load == Load::saturated || load == Load::draining;
        drain_.observe(may_drain ? tick.backlog : BacklogDrain::Backlog{}, now);
        if (left_to_repair_until_ && now >= *left_to_repair_until_) left_to_repair_until_.reset();
      }};
  std::visit(transition, event);
}

void LinkLoad::leave_to_repair(std::uint64_t last_repair_cuts, core::Instant now) {
  left_to_repair_until_ = now + limits::left_to_repair_for(last_repair_cuts);
  drain_.give_up(now);
}

// Rounds end at the same cuts on all saturated links, so that every node has the same versions
// there. At a later cut, roots could not match and a repair would resend every hot key.
core::Cut round_end(Load load, core::Cut latest) {
  if (load < Load::saturated) return latest;
  return {latest.second - latest.second % limits::round_cuts};
}

// A link whose last proof was a repair probably needs another one: with conflict rules or
// concurrent deletes late roots never match, and only a repair skips versions that a different
// writer has overwritten. The round's rumours get the first 3 s, and then pause for up to 7 s.
Turn turn_of(Load load, core::Cut covered_at, core::Cut present) {
  if (load == Load::left_to_repair) return Turn::repair;
  if (load != Load::saturated) return Turn::rumours;
  // The next repair must compare the first round that ends no earlier than the last repair did.
  const auto next = round_end(load, {covered_at.second + limits::round_cuts - 1});
  const auto cuts = present.second - std::min(present, next).second;
  // An old proof no longer counts. This also covers equal roots, which reset `covered_at`.
  if (cuts > limits::proof_counts_cuts) return Turn::rumours;
  if (cuts < limits::round_rumour_cuts) return Turn::rumours;
  return cuts < 2 * limits::round_cuts ? Turn::repair : Turn::both;
}

}
