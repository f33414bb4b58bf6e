#include "node/roster/readiness_tracker.h"

#include <algorithm>
#include <chrono>
#include <numeric>
#include <utility>

#include "core/little_endian.h"

namespace starling::node {
namespace {

// Enough for a repair between equal nodes. The source may be gone, or be behind itself.
constexpr core::Duration currency_timeout = std::chrono::seconds{3};
// Entries of streams that have waited for their writer's bound appear with the next sweep. The
// first sync waits at most this much longer for sweeps, because a bound may never come.
constexpr std::chrono::seconds first_sweeps_timeout{2};

}

ReadinessTracker::ReadinessTracker(Shared& shared, const membership::Membership& members,
                                   const Persisted& persisted)
    : shared_{shared},
      members_{members},
      first_sync_{persisted.first_sync},
      forgotten_by_{persisted.forgotten_by},
      forgotten_in_{persisted.forgotten_in} {}

Readiness ReadinessTracker::readiness() const {
  const auto refusal = shared_.replica.writer.refusal();
  if (refusal == Refusal::not_running) return Readiness::stopping;
  if (refusal == Refusal::left) return Readiness::left;
  if (!shared_.replica.has_begun()) return Readiness::starting;
  if (is_loading()) return Readiness::loading;
  if (refusal == Refusal::leaving) return Readiness::leaving;
  return is_forgotten() ? Readiness::forgotten : Readiness::ready;
}

void ReadinessTracker::on_join() {
  const auto keys = storage_.keys();
  const bool is_empty =
      storage_.is_loaded() && std::reduce(keys.begin(), keys.begin() + core::databases) == 0;
  // The keys of an unfinished first sync are not the node's own.
  const bool blocks = is_empty || lacks_keys();
  write_first_sync(blocks ? FirstSync::blocking : FirstSync::background);
}

void ReadinessTracker::write_first_sync(FirstSync next) {
  storage_.records.write_meta(ports::Meta::first_sync,
                              core::little_endian(std::to_underlying(next)));
}

void ReadinessTracker::on_heartbeat(core::NodeId peer, const gossip::Heartbeat& heartbeat) {
  if (first_sync_ == FirstSync::done) return;
  if (heartbeat.unready || !storage_.stability.membership_history().contains(peer)) {
    sources_.erase(peer);
    return;
  }
  // The heartbeat's own cut is too early a target: it lacks the writes of the last seconds.
  const auto present = core::cut_of(shared_.clock.hlc());
  if (present <= heartbeat.cut) return;  // Our clock has not followed the peer's yet.
  auto& source = sources_.try_emplace(peer, present).first->second;
  source.records = heartbeat.root.count;
}

std::vector<core::NodeId> ReadinessTracker::sources_of_bounds() const {
  std::vector<core::NodeId> linked;
  for (const auto& [member, source] : sources_) {
    if (!has_bounds_ && shared_.links.is_up(member)) linked.push_back(member);
  }
  return linked;
}

core::NodeId ReadinessTracker::end_turn() {
  if (first_sync_ == FirstSync::done || !sources_of_bounds().empty()) return {};
  const auto to_ask = caught_up_ ? core::NodeId{} : check_caught_up();
  if (!caught_up_) return {};
  const bool awaits_rules = rules_reflect_ && *rules_reflect_ < caught_up_->document_changes;
  const bool awaits_currency = !storage_.stability.is_current() &&
                               shared_.clock.instant() < caught_up_->awaits_currency_until;
  auto& sweeper = shared_.replica.sweeper;
  const bool awaits_sweeps =
      (sweeper.pending() > 0 || !sweeper.writer_waits().is_empty()) &&
      shared_.clock.instant() < caught_up_->awaits_currency_until + first_sweeps_timeout;
  if (!awaits_rules && !awaits_currency && !awaits_sweeps && end_first_sync()) {
    shared_.out.notice(
        core::Severity::info, "join",
        "the first sync is complete: this node has caught up with " + caught_up_->with);
  }
  return to_ask;
}

core::NodeId ReadinessTracker::check_caught_up() {
  const auto& stability = storage_.stability;
  const auto now = shared_.clock.instant();
  const auto document_changes = storage_.records.document_changes();
  for (const auto& [member, source] : sources_) {
    if (stability.frontier_of(member) < source.target) continue;
    const bool asks = first_sync_ == FirstSync::blocking && !stability.is_current();
    caught_up_ = {core::to_text(member), document_changes, asks ? now + currency_timeout : now};
    return asks ? member : core::NodeId{};
  }
  // If all members were salvaged, none is ready. But then no member has more to give, either.
  const bool covers_all = stability.is_current() && stability.acknowledgement() > core::Cut{};
  if (first_sync_ == FirstSync::after_loss && covers_all)
    caught_up_ = {"all members", document_changes, now};
  return {};
}

bool ReadinessTracker::end_first_sync() {
  // A node that takes a new id may be about to join another cluster.
  if (first_sync_ == FirstSync::done || is_ending_ || storage_.is_renewing()) return false;
  is_ending_ = true;
  write_first_sync(FirstSync::done);
  shared_.replica.writer.save_heard();
  // Otherwise a power loss could make a node that has served clients wait for the network again.
  shared_.out.after_synced([this] {
    first_sync_ = FirstSync::done;
    sources_.clear();
  });
  return true;
}

std::optional<FirstSyncProgress> ReadinessTracker::progress() const {
  if (first_sync_ == FirstSync::done) return std::nullopt;
  FirstSyncProgress progress{.records = storage_.index.newest().count};
  for (const auto& [member, source] : sources_) {
    if (shared_.links.is_up(member))
      progress.expected = std::max(progress.expected.value_or(progress.records), source.records);
  }
  return progress;
}

void ReadinessTracker::on_refused(const PeerRefused& refused) {
  const bool is_by_member = refused.peer && refused.is_by_peer;
  if (is_by_member && refused.reason == LinkRefusal::forgotten && !forgotten_by())
    set_forgotten_by(refused.peer);
}

// Members that have forgotten this node close their links at once, but seem alive for some time.
bool ReadinessTracker::is_with_majority() const {
  const auto is_ally = [this](core::NodeId id) {
    return id != forgotten_by_ && storage_.stability.membership_history().contains(id);
  };
  if (std::ranges::none_of(shared_.links.up(), is_ally)) return false;
  const auto allies = std::ranges::count_if(members_.alive_peers(), is_ally);
  return std::cmp_greater(2 * (allies + 1), storage_.stability.member_count());
}

// A link to any other member proves nothing: it may not have heard yet, or be forgotten as well.
void ReadinessTracker::on_link_up(core::NodeId peer) {
  if (peer == forgotten_by_) set_forgotten_by({});
}

void ReadinessTracker::set_forgotten_by(core::NodeId member) {
  forgotten_by_ = member;
  forgotten_in_ = storage_.stability.roster_hash();
  storage_.records.write_meta(ports::Meta::forgotten_by, core::little_endian(member.value));
  storage_.records.write_meta(ports::Meta::forgotten_in, core::little_endian(forgotten_in_));
}

}
