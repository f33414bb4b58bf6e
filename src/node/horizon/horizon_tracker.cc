#include "node/horizon/horizon_tracker.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/guards.h"
#include "core/little_endian.h"
#include "stability/rules.h"
#include "stability/window.h"

namespace starling::node {
namespace {

// The largest cut that ends at or below a timestamp.
core::Cut cut_below(core::Hlc hlc) { return {hlc.ms() / 1000}; }

}

HorizonTracker::HorizonTracker(Shared& shared)
    : shared_{shared},
      durable_completeness_{storage_.stability.completeness()},
      durable_acknowledged_{storage_.stability.acknowledged()},
      told_{durable_completeness_} {
  apply();  // The previous process may not have purged everything.
}

void HorizonTracker::resume(core::BytesView saved) {
  const auto progress = stability::Progress::decode(saved);
  if (progress && storage_.stability.resume(*progress))
    settling_ = {progress->settling, storage_.stability.collection()};
  apply();
}

void HorizonTracker::on_heartbeat(core::NodeId peer, const gossip::Heartbeat& heartbeat,
                                  std::span<const core::Cut> acknowledgements) {
  auto& stability = storage_.stability;
  if (!stability.membership_history().contains(peer)) return;
  // The peer's clock is apart from ours. Its horizon would pass records that we have yet to write.
  if (std::max(heartbeat.horizon, heartbeat.acknowledgement) > clock_.hlc()) return;
  const bool is_of_our_roster = heartbeat.roster_hash == stability.roster_hash();
  if (is_of_our_roster) {
    stability.on_acknowledged(peer, heartbeat.roster_hash, cut_below(heartbeat.acknowledgement));
    stability.on_acknowledgements(acknowledgements);
    told_by_others_ = std::max(told_by_others_, stability.step_below(heartbeat.acknowledgement));
  }
  // The members of the peer's roster agreed to its horizon. Our roster may have other members.
  if (!core::meets(core::Guard::horizon_roster, is_of_our_roster)) return;
  if (shows_copy(heartbeat.horizon, stability.since())) {
    has_found_copy_ = true;
  } else {
    raise_horizon(heartbeat.horizon);
  }
}

bool HorizonTracker::shows_copy(core::Hlc horizon, core::Hlc since) const {
  return horizon > horizon_to_be() &&
         stability::shows_copy(horizon, storage_.stability.acknowledged(), since);
}

bool HorizonTracker::adopt() {
  if (storage_.stability.is_current()) return false;
  declare_complete(storage_.stability.must_be_complete_to());
  out_.notice(core::Severity::warning, "adopt",
              "an operator declared this node's data complete; keys that were deleted and purged "
              "elsewhere while it was offline may reappear");
  return true;
}

void HorizonTracker::declare_complete(core::Hlc up_to) {
  up_to = std::min(up_to, clock_.hlc());  // A peer's roster can name a time in the future.
  // These writes may never arrive, and then nothing else notes their gap.
  if (storage_.stability.member_count() > 1) {
    storage_.records.recorder().note_gap(
        {{}, {core::cut_of({storage_.stability.completeness().value + 1}), core::cut_of(up_to)}});
  }
  storage_.stability.declare_complete(up_to);
  told_ = std::max(told_, up_to);
  storage_.records.write_meta(ports::Meta::completeness, core::little_endian(up_to.value));
  out_.after_synced([this, up_to] {
    durable_completeness_ = std::min(up_to, storage_.stability.completeness());
    apply();
  });
}

std::optional<core::Duration> HorizonTracker::return_wait() const {
  if (!is_return_waiting()) return std::nullopt;
  const auto now_ms = clock_.hlc().ms();
  return std::chrono::milliseconds{now_ms - std::min(now_ms, returns_after().ms())};
}

bool HorizonTracker::needs_early_purge() const {
  const auto& stability = storage_.stability;
  if (!storage_.are_all_upgraded || stability.is_current() || !storage_.disk.is_low_on_space())
    return false;
  return storage_.records.passed_records() > 0 && compared_up_to_ < stability.horizon();
}

// If this node has just published something, its roster changes, and the next repair proves that
// the member knows of that. Another host could otherwise bring back a value that was deleted here.
void HorizonTracker::allow_early_purge() {
  const auto comparison = std::exchange(comparison_, std::nullopt);
  const auto& stability = storage_.stability;
  if (!comparison || comparison->roster_hash != stability.roster_hash()) return;
  if (!comparison->suffices || stability.is_waiting_for_others()) return;
  compared_up_to_ = comparison->horizon;
  out_.notice(core::Severity::info, "disk",
              "the members need none of this node's old tombstones; purging them to make space "
              "for the records that it is missing");
}

void HorizonTracker::end_turn(bool is_resting) {
  allow_early_purge();
  apply();
  if (has_use() && !storage_.stability.is_waiting_for_others()) {
    persist_completeness();
    save_progress(is_resting);
    // Limited by our durable completeness. Otherwise power loss could leave this node behind a
    // horizon that it moved itself.
    const auto complete = std::min(storage_.stability.next_horizon(),
                                   storage_.stability.step_below(durable_completeness_));
    // Settling a timestamp that purges nothing would delay the next one by a whole round.
    const auto settled =
        is_worth_reaching(passable(complete))
            ? settling_.on_reached(complete, clock_.hlc(), storage_.stability.collection())
            : core::Hlc{};
    const auto reached = passable(storage_.stability.step_below(settled));
    if (is_worth_reaching(reached)) raise_horizon(reached);
  }
}

bool HorizonTracker::has_use() const {
  return has_use_of_its_own() || (storage_.is_loaded() && durable_completeness_ < told_by_others_);
}

bool HorizonTracker::has_use_of_its_own() const {
  // Its horizon would purge mirrored records that only the members know to be safe to remove.
  if (!storage_.is_loaded() || options_.is_satellite) return false;
  // Only what is durable lets the store purge, and lets the next start be current.
  if (durable_completeness_ < storage_.stability.must_be_complete_to()) return true;
  if (is_spreading() || clock_.instant() < wanted_until_) return true;
  // Until a joiner's records have spread, satellites cannot remove what is already purged here.
  const bool is_spread_open = storage_.stability.spread_up_to() < storage_.stability.completeness();
  if (is_spread_open && shared_.change_log.has_topics()) return true;
  return is_worth_reaching(passable(core::end_of(storage_.index.newest_cut())));
}

bool HorizonTracker::is_worth_reaching(core::Hlc horizon) const {
  if (is_return_waiting() && horizon >= returns_after()) return true;
  return replica_.purger().has_purgeable_at(horizon);
}

bool HorizonTracker::is_spreading() const {
  const auto& stability = storage_.stability;
  return storage_.records.passed_records() > 0 && stability.is_current() &&
         stability.spread_up_to() < stability.horizon();
}

// Rounds up to a step, so that members whose counts differ a little choose the same horizon.
// Settling has taken at least that long.
core::Hlc HorizonTracker::passable(core::Hlc acknowledged) const {
  const auto& stability = storage_.stability;
  const auto& dead =
      storage_.records.dead().against_budget(window().bytes_max, storage_.disk.is_low_on_space());
  auto limit = stability::passable(window(), dead, horizon_to_be(), acknowledged);
  // The removed host has no space for the dead records of the window.
  if (is_return_waiting()) limit = std::max(limit, returns_after());
  const auto step = core::end_of({stability.step_seconds()});
  return std::min(acknowledged, stability.step_below({limit.value + step.value - 1}));
}

// The horizon stops one window before a member went away. So the first delete that this member
// lacks is due when the oldest one is two windows old.
bool HorizonTracker::is_purge_overdue() const {
  const stability::Window doubled{2 * window().keep_ms, window().bytes_max};
  return replica_.purger().has_purgeable_at(
      stability::passable(doubled, storage_.records.dead().heads(), horizon_to_be(),
                          core::end_of(storage_.index.newest_cut())));
}

void HorizonTracker::start_from_nothing() {
  told_ = durable_completeness_ = {};
  told_by_others_ = {};
  storage_.stability.start_from_nothing();
  storage_.records.write_meta(ports::Meta::completeness, core::little_endian(0));
  apply();
}

// Persists completeness in the steps of the horizon. Finer steps would cost writes without any use.
void HorizonTracker::persist_completeness() {
  if (storage_.is_renewing()) return;  // Completeness is reset under a new id.
  auto reached = storage_.stability.completeness();
  // If only other members need it, go no further than they did. Otherwise members would follow each
  // other for ever.
  if (!has_use_of_its_own()) reached = std::min(reached, told_by_others_);
  // If the reach of this node stayed just below that of another member, that one would raise the
  // `since` of every newcomer, and each time this node would lose its frontiers.
  const auto since = storage_.stability.latest_since();
  const auto useful =
      std::max(storage_.stability.step_below(reached), since <= reached ? since : core::Hlc{});
  if (is_persisting_ || useful <= durable_completeness_) return;
  is_persisting_ = true;
  told_ = reached;
  const auto acknowledged = storage_.stability.acknowledged();
  storage_.records.write_meta(ports::Meta::completeness, core::little_endian(reached.value));
  storage_.records.write_meta(ports::Meta::acknowledged, core::little_endian(acknowledged.value));
  out_.after_synced([this, reached, acknowledged] {
    is_persisting_ = false;
    durable_acknowledged_ = acknowledged;
    // Completeness may have been reset meanwhile.
    durable_completeness_ = std::min(reached, storage_.stability.completeness());
    apply();
  });
}

// A restart loses the progress of one step at most. The short steps of a full disk do not apply
// here, because each save takes space. A node rests only if the purge is held up anyway.
void HorizonTracker::save_progress(bool is_resting) {
  constexpr std::uint64_t pause_at_rest = 3'600;
  const auto& stability = storage_.stability;
  const auto newest = storage_.index.newest_cut();
  const auto step = std::max(stability.step_seconds(), options_.horizon_step_seconds);
  const auto pause = is_resting ? std::max(step, pause_at_rest) : step;
  const bool is_due =
      newest.second >= saved_at_.second + pause || saved_roster_hash_ != stability.roster_hash();
  if (!is_due || stability.member_count() < 2 || storage_.is_renewing()) return;
  saved_roster_hash_ = stability.roster_hash();
  saved_at_ = newest;
  auto progress = stability.progress();
  progress.settling = settling_.round_of(stability.collection());
  storage_.records.write_meta(ports::Meta::purge_progress, progress.encode());
}

void HorizonTracker::raise_horizon(core::Hlc horizon) {
  if (storage_.is_renewing()) return;
  if (horizon <= horizon_to_be()) return;
  next_horizon_ = horizon;
  storage_.records.write_meta(ports::Meta::horizon, core::little_endian(horizon.value));
  out_.after_synced([this, horizon] {
    if (next_horizon_ == horizon) next_horizon_.reset();
    apply(horizon);
  });
}

void HorizonTracker::apply(core::Hlc horizon) {
  const auto complete = std::min(durable_completeness_, storage_.stability.spread_up_to());
  // Once it is current, it may hold late records that other members still need.
  const auto compared = storage_.stability.is_current() ? core::Hlc{} : compared_up_to_;
  const auto bound = stability::purge_bound(horizon, std::max(complete, compared));
  replica_.set_horizon(horizon, bound);
  if (was_spreading_ && bound > purge_bound_) ++late_purges_;
  purge_bound_ = bound;
  was_spreading_ = is_spreading();
}

core::Cut HorizonTracker::acknowledgement() const {
  return std::min(storage_.stability.acknowledgement(), last_durable_cut());
}

std::vector<core::Cut> HorizonTracker::acknowledgements() const {
  return storage_.stability.acknowledgements(last_durable_cut());
}

// A declared completeness is no acknowledgement.
core::Cut HorizonTracker::last_durable_cut() const {
  return cut_below(std::min(durable_completeness_, durable_acknowledged_));
}

bool HorizonTracker::wants_frontiers() const {
  const auto newest = storage_.index.newest_cut().second;
  const auto reached = storage_.stability.acknowledgement().second;
  // Two steps behind the newest cut is more than the usual delay.
  return has_use() && reached + 2 * options_.horizon_step_seconds < newest;
}

}
