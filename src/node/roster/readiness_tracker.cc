#include "node/roster/readiness_tracker.h"

#include <algorithm>
#include <chrono>
#include <numeric>
#include <ranges>
#include <utility>

#include "core/little_endian.h"
#include "stability/limits.h"

namespace starling::node {
namespace {

// Enough for a repair between equal nodes. The source may be gone, or be behind itself.
constexpr core::Duration currency_timeout = std::chrono::seconds{3};
// Entries of streams that have waited for their writer's bound appear with the next sweep. The
// first sync waits at most this much longer for sweeps, because a bound may never come.
constexpr std::chrono::seconds first_sweeps_timeout{2};
// A host that boots offline is not ready for this long. It covers a handshake with lost packets.
constexpr std::chrono::seconds catch_up_idle_timeout{5};
// Whatever hinders repair, nodes must not wait for each other for ever.
constexpr std::chrono::seconds catch_up_stall_timeout{60};
// A link may be too slow for the writes, so that repair makes progress and never ends. So only
// records from before the start, whose number is finite, postpone this timeout. It also bounds the
// wait for a busy member.
constexpr std::chrono::minutes catch_up_timeout{15};

}

ReadinessTracker::ReadinessTracker(Shared& shared, const membership::Membership& members,
                                   const Persisted& persisted)
    : shared_{shared},
      members_{members},
      first_sync_{persisted.first_sync},
      forgotten_by_{persisted.forgotten_by},
      forgotten_in_{persisted.forgotten_in},
      removed_id_{persisted.identity.removed_id} {
  if (persisted.roster && !is_missing_keys() && !shared.options.serves_while_loading)
    catch_up_ = CatchUp{};
}

Readiness ReadinessTracker::readiness() const {
  const auto refusal = shared_.replica.writer.refusal();
  if (refusal == Refusal::not_running) return Readiness::stopping;
  if (refusal == Refusal::left) return Readiness::left;
  if (!shared_.replica.has_begun()) return Readiness::starting;
  if (is_loading()) return Readiness::loading;
  if (refusal == Refusal::leaving) return Readiness::leaving;
  if (is_forgotten()) return Readiness::forgotten;
  if (!catch_up_) return Readiness::ready;
  if (is_returning() || linked_ready_members().empty()) return Readiness::searching;
  return Readiness::catching_up;
}

void ReadinessTracker::on_join(bool is_known_empty) {
  const auto keys = storage_.keys();
  const bool is_empty =
      storage_.is_loaded() && std::reduce(keys.begin(), keys.begin() + core::databases) == 0;
  // The keys of an unfinished first sync are not the node's own.
  const bool blocks = is_known_empty || is_empty || is_missing_keys();
  write_first_sync(blocks ? FirstSync::blocking : FirstSync::background);
}

void ReadinessTracker::write_first_sync(FirstSync next) {
  storage_.records.write_meta(ports::Meta::first_sync,
                              core::little_endian(std::to_underlying(next)));
}

void ReadinessTracker::on_heartbeat(core::NodeId peer, const gossip::Heartbeat& heartbeat) {
  if (!is_in_first_sync() && !catch_up_) return;
  const bool is_member = storage_.stability.membership_history().contains(peer);
  const bool is_ready = !heartbeat.unready;
  const auto known = sources_.find(peer);
  if (known != sources_.end() && (!is_member || known->second.is_ready != is_ready))
    sources_.erase(known);
  if (!is_member) return;
  // The heartbeat's own cut is too early a target: it lacks the writes of the last seconds.
  const auto present = core::cut_of(shared_.clock.hlc());
  if (present <= heartbeat.cut) return;  // Our clock has not followed the peer's yet.
  auto& source = sources_.try_emplace(peer, present, is_ready).first->second;
  source.is_frozen = heartbeat.frozen;
  source.records = heartbeat.root.count;
}

bool ReadinessTracker::has_covered(core::NodeId member) const {
  const auto source = sources_.find(member);
  return source != sources_.end() &&
         storage_.stability.frontier_of(member) >= source->second.target;
}

core::NodeId ReadinessTracker::covered_ready_member() const {
  for (const auto& [member, source] : sources_) {
    if (source.is_ready && has_covered(member)) return member;
  }
  return {};
}

std::vector<core::NodeId> ReadinessTracker::linked_ready_members() const {
  std::vector<core::NodeId> linked;
  for (const auto& [member, source] : sources_) {
    if (source.is_ready && shared_.links.is_up(member)) linked.push_back(member);
  }
  return linked;
}

core::NodeId ReadinessTracker::end_turn(Repairs repairs) {
  if (catch_up_) continue_catch_up(repairs);
  return is_in_first_sync() ? continue_first_sync() : core::NodeId{};
}

// ---- the catch-up after a start -----------------------------------------------------------------

void ReadinessTracker::await_members() {
  if (catch_up_) catch_up_->expected_at = shared_.clock.uptime();
}

void ReadinessTracker::on_repair_deferred() {
  if (catch_up_) catch_up_->stalled_for = {};
}

void ReadinessTracker::on_gateway_busy() {
  await_members();
  on_repair_deferred();
}

void ReadinessTracker::continue_catch_up(Repairs repairs) {
  using enum core::Severity;
  if (!shared_.replica.has_begun() || storage_.is_renewing()) return;
  const auto others = storage_.stability.member_count() - 1;
  if (others == 0) return catch_up_.reset();
  const bool has_valid_sources = !is_in_first_sync() && !is_returning();
  if (const auto member = covered_ready_member(); member && has_valid_sources)
    return end_catch_up(info, "this node has caught up with " + core::to_text(member));
  const auto covered = std::ranges::count_if(std::views::keys(sources_),
                                             [this](core::NodeId id) { return has_covered(id); });
  if (std::cmp_equal(covered, others) && has_valid_sources)
    return end_catch_up(info, "this node has caught up with all members");

  const auto now = shared_.clock.uptime();
  const auto repaired = shared_.counters.exchanged_in;
  const bool has_received = std::exchange(catch_up_->repaired, repaired) != repaired;
  // A session only pauses the count: a node that is stuck opens one short session after another.
  catch_up_->stalled_for += now - catch_up_->idle_at.value_or(now);
  catch_up_->idle_at = repairs.is_open ? std::nullopt : std::optional{now};
  // Hosts that have booted together without a source wait a minute for one before they compare.
  const auto& clock = shared_.clock;
  const bool awaits_source = !clock.is_confirmed() && clock.expects_source() &&
                             !clock.date().has_source() &&
                             clock.date().age_ms() < stability::limits::clock_in_step_ms;
  if (has_received || !storage_.is_loaded() || awaits_source) catch_up_->stalled_for = {};
  if (has_received || expects_records()) catch_up_->expected_at = now;
  if (now >= catch_up_->expected_at + catch_up_idle_timeout)
    return end_catch_up(info,
                        "no member has more data to send right now, so this node is continuing "
                        "with the data it has");
  if (catch_up_->stalled_for >= catch_up_stall_timeout ||
      now >= repairs.backlog_moved_at + catch_up_timeout)
    end_catch_up(warning,
                 "this node cannot catch up and its data may be stale; run starling doctor");
}

bool ReadinessTracker::expects_records() const {
  // Removed nodes that return together can be a majority of their old roster. They should rejoin.
  if (forgotten_by() || is_returning()) return true;
  if (shared_.is_frozen() || storage_.disk.is_low_on_space()) return false;
  return std::ranges::any_of(shared_.links.up(), [this](core::NodeId peer) {
    const auto source = sources_.find(peer);
    return source == sources_.end() || (!source->second.is_frozen && !has_covered(peer));
  });
}

void ReadinessTracker::end_catch_up(core::Severity severity, const std::string& why) {
  catch_up_.reset();
  if (!is_in_first_sync()) sources_.clear();
  shared_.out.notice(severity, "catch-up", why);
}

// ---- the first sync -----------------------------------------------------------------------------

std::vector<core::NodeId> ReadinessTracker::sources_of_bounds() const {
  if (has_bounds_ || !is_in_first_sync()) return {};
  return linked_ready_members();
}

// Whether the records that have arrived are in effect.
bool ReadinessTracker::has_settled(const CaughtUp& caught_up) const {
  if (rules_reflect_ && *rules_reflect_ < caught_up.document_changes) return false;
  const auto now = shared_.clock.instant();
  if (!storage_.stability.is_current() && now < caught_up.awaits_currency_until) return false;
  auto& sweeper = shared_.replica.sweeper;
  return (sweeper.pending() == 0 && !sweeper.is_behind() && sweeper.writer_waits().is_empty()) ||
         now >= caught_up.awaits_currency_until + first_sweeps_timeout;
}

core::NodeId ReadinessTracker::continue_first_sync() {
  if (!sources_of_bounds().empty()) return {};
  const auto to_ask = caught_up_ ? core::NodeId{} : check_caught_up();
  if (caught_up_ && has_settled(*caught_up_) && end_first_sync()) {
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
  if (const auto member = covered_ready_member()) {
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
    catch_up_.reset();
    sources_.clear();
  });
  return true;
}

std::optional<FirstSyncProgress> ReadinessTracker::progress() const {
  if (first_sync_ == FirstSync::done) return std::nullopt;
  FirstSyncProgress progress{.records = storage_.index.newest().count};
  for (const auto& [member, source] : sources_) {
    if (source.is_ready && shared_.links.is_up(member))
      progress.expected = std::max(progress.expected.value_or(progress.records), source.records);
  }
  return progress;
}

// ---- a node that was forgotten ------------------------------------------------------------------

void ReadinessTracker::on_refused(const PeerRefused& refused) {
  const bool is_by_member = refused.peer && refused.is_by_peer;
  if (is_by_member && refused.reason == LinkRefusal::forgotten && !forgotten_by())
    set_forgotten_by(refused.peer);
}

// Members that have forgotten this node close their links immediately, but seem alive for some
// time.
bool ReadinessTracker::is_with_majority() const {
  const auto is_ally = [this](core::NodeId id) {
    return id != forgotten_by_ && storage_.stability.membership_history().contains(id);
  };
  if (std::ranges::none_of(shared_.links.up(), is_ally)) return false;
  const auto allies = std::ranges::count_if(members_.alive_peers(), is_ally);
  return std::cmp_greater(2 * (allies + 1), storage_.stability.member_count());
}

// A link to any other member proves nothing: it may not have heard yet, or be forgotten as well.
void ReadinessTracker::on_link(core::NodeId peer, LinkChange change) {
  if (change != LinkChange::up && change != LinkChange::resumed) return;
  if (peer == forgotten_by_) set_forgotten_by({});
}

void ReadinessTracker::set_forgotten_by(core::NodeId member) {
  forgotten_by_ = member;
  forgotten_in_ = storage_.stability.roster_hash();
  storage_.records.write_meta(ports::Meta::forgotten_by, core::little_endian(member.value));
  storage_.records.write_meta(ports::Meta::forgotten_in, core::little_endian(forgotten_in_));
}

}
