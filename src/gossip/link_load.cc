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
      [&](PeerCoalesced) {
        peer_coalesces_until_ = now + limits::round_trip_measured_every;
        note_delivery(now);
      },
      [&](Delivered) { note_delivery(now); },
      [&](RootsOverdue) {
        // A partition also fills the window and keeps roots apart, but says nothing about the
        // speed of the link. Only cuts in which it has delivered count.
        const bool is_slow = now < delivered_at_ + limits::round_trip_max &&
                             now >= delivering_since_ + limits::saturated_after;
        if (load == Load::light || (load == Load::full && !is_slow)) return;
        saturated_until_ = now + limits::coalescing_max;
      },
      [&](RepairTraffic repair) {
        if (load == Load::draining) drain_.on_repair_traffic();
        const bool lags =
            load == Load::draining || (load == Load::saturated && now < coalesces_until_);
        // Its end would have the same effect, and beside the rumours that could take minutes.
        if (lags && repair.will_be_partial) leave_to_repair(0, now);
      },
      [&](Sent sent) {
        if (period_) period_->sent += sent.bytes;
      },
      [&](const RepairEnded& repair) { on_repair_ended(repair, now); },
      [&](DeltasPossible) {
        const bool has_rounds = load == Load::saturated || load == Load::draining;
        if (has_rounds && now < coalesces_until_) leave_to_repair(0, now);
      },
      [&](DeltaDelivered delta) {
        if (load == Load::left_to_repair && delta.took > limits::slow_delta)
          leave_to_repair(0, now);
      },
      [&](RumoursWanted) { left_to_repair_until_.reset(); },
      // The pause says nothing about the speed of the link.
      [&](Resumed) { drain_ = {}; }, [&](const Tick& tick) { on_tick(tick, now); }};
  std::visit(transition, event);
}

void LinkLoad::note_delivery(core::Instant now) {
  const bool has_stalled = now >= delivered_at_ + limits::round_trip_max;
  if (has_stalled) delivering_since_ = now;
  delivered_at_ = now;
}

bool LinkLoad::are_writes_outpacing(std::uint64_t written_bytes) const {
  return period_ && written_bytes > period_->written_before + 2 * period_->sent;
}

void LinkLoad::on_tick(const Tick& tick, core::Instant now) {
  const auto load = state(now);
  if (load < Load::saturated) period_ = Period{.written_before = tick.written_bytes};
  const bool may_drain = load == Load::saturated || load == Load::draining;
  drain_.observe(may_drain ? tick.backlog : BacklogDrain::Backlog{}, now);
  // The backlog cannot drain. Rumours would only halve the speed of the repair that must follow.
  if (drain_.is_on() && are_writes_outpacing(tick.written_bytes)) leave_to_repair(0, now);
  if (left_to_repair_until_ && now >= *left_to_repair_until_) left_to_repair_until_.reset();
}

void LinkLoad::on_repair_ended(const RepairEnded& repair, core::Instant now) {
  // The peer holds what was written since the previous repair. If that took far fewer bytes than
  // the writes had, most of them were overwritten before they could leave.
  const bool has_hot_keys = are_writes_outpacing(repair.written_bytes);
  period_ = Period{.written_before = repair.written_bytes};

  const auto load = state(now);
  if (load < Load::saturated) return;
  const bool is_slow = repair.cuts > limits::slow_repair_cuts;
  if (load == Load::left_to_repair) {
    // Only trying shows whether rumours fit again, and trying during a slow repair would double its
    // duration. So a slow repair extends the pause, and fast ones let it run out.
    if (repair.is_partial && is_slow) leave_to_repair(repair.cuts, now);
    // These keys alone take longer than a round, so rumours cannot fit.
    if (has_hot_keys && repair.cuts > limits::hot_repair_cuts) leave_to_repair(repair.cuts, now);
    return;
  }
  // The side that lags stops its rumours. Otherwise two thirds of the bandwidth would go to records
  // that a repair has already delivered.
  if (now >= coalesces_until_) return;
  if (repair.is_partial || (has_hot_keys && is_slow)) leave_to_repair(repair.cuts, now);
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
