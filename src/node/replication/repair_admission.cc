// The part of Sessions that gathers the facts for decide_repair, and acts on its decisions.

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <ranges>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "node/replication/sessions.h"
#include "reconcile/common/size.h"
#include "replica/state/disk_admission.h"
#include "stability/returns.h"

namespace starling::node {
namespace {

constexpr core::Duration backoff_log_interval = std::chrono::hours{1};
constexpr core::Duration backoff_logged_from = std::chrono::seconds{10};

}

const PeerRepair& Sessions::state_of(core::NodeId peer) const {
  static const PeerRepair initial;
  const auto found = peers_.find(peer);
  return found == peers_.end() ? initial : found->second;
}

void Sessions::reset_backoff(core::NodeId peer) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.backoff.reset();
  found->second.causes.space.reset();
}

std::uint64_t Sessions::space_for_backlog() const {
  return replica::space_for_backlog(storage_.disk_usage());
}

bool Sessions::is_short_of_space() const {
  return std::ranges::any_of(std::views::values(peers_), [](const PeerRepair& state) {
    return state.backoff.problem() == SyncProblem::no_space;
  });
}

bool Sessions::needs_space() const {
  return is_short_of_space() ||
         (!storage_.stability.is_current() && storage_.disk.is_low_on_space());
}

std::optional<Sessions::Stall> Sessions::stall() const {
  const auto is_behind_too = [this](core::NodeId peer) {
    return sync_problem_of(peer) == SyncProblem::both_behind;
  };
  std::optional<Stall> found;
  for (const auto& [peer, state] : peers_) {
    // A node that has just rejoined may have lacked space for hours under its former id.
    const bool is_still_full =
        state.backoff.problem() == SyncProblem::no_space && !storage_.stability.is_current();
    if (!is_still_full && !state.backoff.is_lasting(clock_.instant())) continue;
    const auto count = state.record_count;
    const Stall one{peer, state.backoff.problem(),
                    count - std::min(count, storage_.index.newest().count)};
    if (one.reason == SyncProblem::no_space) return one;
    if (one.reason == SyncProblem::refused) found = one;
    if (found || one.reason != SyncProblem::both_behind || storage_.stability.is_current())
      continue;
    // Any other peer may still bring this node up to date.
    if (std::ranges::all_of(shared_.links.up(), is_behind_too)) found = one;
  }
  return found;
}

bool Sessions::is_stale() const {
  // After a restart, it takes a repair to find the stall again.
  if (!storage_.stability.is_current() && storage_.disk.is_low_on_space()) return true;
  const auto found = stall();
  // Refused records are their writer's fault.
  return found && found->reason != SyncProblem::refused;
}

bool Sessions::has_one_ended(const PeerRepair::Causes& causes) const {
  if (causes.has_freed_space && !storage_.is_disk_used_up()) return true;
  if (causes.too_early != core::Hlc{} && !clock_.is_future(causes.too_early)) return true;
  if (causes.is_locked_out && storage_.isolated_keys.empty()) return true;
  if (!causes.space) return false;
  // Free space varies with every flush, and each retry costs a comparison.
  const auto gain_least = *causes.space / 4 + storage_.disk.reserve_bytes() / 16;
  return space_for_backlog() > *causes.space + gain_least;
}

void Sessions::watch_sync_problems(const membership::Membership& members) {
  namespace condition = membership::condition;
  constexpr auto no_space = condition::disk_low | condition::disk_full;
  constexpr auto refusing = condition::frozen | condition::behind | condition::clock_off;
  const auto max_ttls = storage_.max_ttl.versions();
  const bool has_other_max_ttls = std::exchange(max_ttls_, max_ttls) != max_ttls;
  for (auto& [peer, state] : peers_) {
    const auto* const member = members.members().find(peer);
    if (member == nullptr) continue;
    const auto ended = std::exchange(state.condition, member->condition) & ~member->condition;
    if ((ended & no_space) != 0) state.backoff.reset();
    if ((ended & refusing) != 0 || has_other_max_ttls || has_one_ended(state.causes)) {
      state.causes = {};
      state.backoff.set_opened(false);
      state.backoff.retry();
    }
  }
  watch_early_purge(members);
  if (storage_.stability.is_current()) return;
  for (const auto id : storage_.stability.membership_history().members()) {
    if (id == options_.id) continue;
    const auto* const member = members.members().find(id);
    const bool is_available = member != nullptr && (member->condition & no_space) == 0 &&
                              member->state == membership::MemberState::alive;
    if (!is_available) return seek_current_peer();
  }
}

void Sessions::watch_early_purge(const membership::Membership& members) {
  const auto is_spoke_or_alive = [&](core::NodeId id) {
    // A spoke may not know the role of another spoke that has long been off.
    const auto role = neighbours_.permanent_role_of(id);
    const bool is_spoke = neighbours_.acts_as_spoke() ? role != membership::Role::hub
                                                      : role == membership::Role::spoke;
    if (id == options_.id || is_spoke) return true;
    const auto* const member = members.members().find(id);
    return member != nullptr && member->state == membership::MemberState::alive;
  };
  const auto& stability = storage_.stability;
  const bool is_possible =
      tracker_.needs_early_purge() &&
      std::ranges::all_of(stability.membership_history().members(), is_spoke_or_alive);
  const auto awaited = is_possible ? awaited_by_early_purge(members) : EarlyPurge::Awaited{};
  if (!early_purge_.poll(is_possible, awaited, stability, clock_.instant())) return;
  for (auto& [peer, state] : peers_) state.backoff.retry();
}

EarlyPurge::Awaited Sessions::awaited_by_early_purge(const membership::Membership& members) const {
  const auto& history = storage_.stability.membership_history();
  const auto horizon = storage_.stability.horizon();
  if (!stability::may_others_return(history, options_.id, horizon)) return std::nullopt;
  const auto* const own = history.find(options_.id);
  if (own == nullptr || !stability::has_announced_purge(*own, horizon)) return std::nullopt;

  // Nobody can cover another host that is behind and full, but it accepts no unseen writes either.
  const auto is_exempt = [&](core::NodeId id) {
    const auto* const member = members.members().find(id);
    if (member == nullptr || member->state != membership::MemberState::alive) return false;
    if (!membership::is_behind_and_low(member->condition)) return false;
    const auto stored = storage_.records.stored_writes().newest(id);
    return !stability::may_bring_deleted_value(*history.find(id), stored, horizon);
  };
  auto awaited = history.members();
  std::erase_if(awaited, [&](core::NodeId id) { return id == options_.id || is_exempt(id); });
  return awaited;
}

RepairFacts Sessions::facts_of(core::NodeId peer) const {
  const auto& state = state_of(peer);
  const auto ours = storage_.stability.frontier_of(peer).value_or(core::Cut{});
  const auto proxy = state.proxy.id(ours, clock_.instant());
  return {.is_member = may_meet(peer),
          .has_gateway = neighbours_.is_repaired_by_gateway(peer),
          .is_link_full = rumours_.load_of(peer) >= gossip::Load::full,
          .has_proxy = proxy && shared_.links.is_up(*proxy),
          .sync_problem = state.backoff.problem(),
          .backoff = state.backoff.wait_for(changes(peer), clock_.instant())};
}

RepairFacts Sessions::facts_of(core::NodeId peer, const gossip::Heartbeat& theirs,
                               bool was_equal) const {
  const auto* const known = heartbeats_.peer(peer);
  STARLING_ASSERT(known != nullptr);
  auto facts = facts_of(peer);
  const auto round_end = gossip::round_end(rumours_.load_of(peer), theirs.cut);
  facts.is_within_round = round_end < theirs.cut && storage_.index.is_kept(round_end);
  facts.has_deltas = deltas_.replaces_repairs(peer);
  facts.is_before_last_repair = theirs.cut < known->covered_at;
  facts.mismatch = {.may_be_siblings = was_equal && !storage_.conflict_rules().by_prefix.empty(),
                    .is_behind = !storage_.stability.is_current(),
                    .are_strangers = !known->equal_at,
                    .is_peer_catching_up = theirs.catching_up,
                    .rumours = rumours_.facts_of(peer)};
  // Only the side that opens a repair can tell whether the missing records would fit. A node that
  // is short of space therefore opens one before it backs off.
  if (state_of(peer).backoff.must_open(clock_.instant())) facts.backoff = {};
  return facts;
}

bool Sessions::may_use_deltas(core::NodeId peer) const {
  // These two wait for the result of a repair.
  const auto& state = reconcile_.local_state();
  if (state.must_compare_all || state.must_fetch_first) return false;
  return decide_repair(facts_of(peer)).action == RepairDecision::Action::start;
}

bool Sessions::apply(core::NodeId peer, RepairDecision decision) {
  if (decision.reason == RepairDecision::Reason::peer_caught_up) reset_backoff(peer);
  if (decision.reason == RepairDecision::Reason::no_progress) log_backoff(peer);
  if (decision.action == RepairDecision::Action::delegate) {
    reconcile::Effects effects;
    reconcile_.leave_to_others(peer, clock_.instant(), effects);
    perform(std::move(effects));
  }
  return decision.action == RepairDecision::Action::start;
}

bool Sessions::admit(core::NodeId peer, const reconcile::Probe& probe) {
  using Action = RepairDecision::Action;
  if (probe.is_retry && may_meet(peer)) peers_[peer].backoff.retry();
  auto facts = facts_of(peer);
  facts.is_running = reconcile_.has_session(peer, probe.session);
  facts.is_peer_current = probe.is_current;
  const auto decision = decide_repair(facts);
  const bool is_partner = decision.action == Action::start || decision.action == Action::wait;
  if (is_partner && !probe.is_current && !storage_.stability.is_current()) seek_current_peer();
  if (apply(peer, decision)) return true;
  refuse(peer, probe,
         decision.action == Action::wait       ? reconcile::Verdict::stalled
         : decision.action == Action::delegate ? reconcile::Verdict::busy
                                               : reconcile::Verdict::foreign);
  return false;
}

void Sessions::log_backoff(core::NodeId peer) {
  const auto now = clock_.instant();
  const auto wait = peers_[peer].backoff.wait_for(changes(peer), now);
  if (wait >= backoff_logged_from &&
      (!logged_backoff_at_ || now >= *logged_backoff_at_ + backoff_log_interval)) {
    logged_backoff_at_ = now;
    out_.immediately(core::Notice{
        core::Severity::warning, "session",
        fmt::format("repairs with {} are making no progress and will run less often: {}",
                    core::to_text(peer), text_of(sync_problem_of(peer)))});
  }
}

// Counts what it costs to find the differences. Records count when they are merged.
void Sessions::charge(core::NodeId peer, const reconcile::Message& message) {
  const auto* const reply = std::get_if<reconcile::ProbeReply>(&message);
  const auto session = session_of(message);
  auto& charged = peers_[peer].charged;
  if (!charged) charged.emplace();
  if (reply != nullptr && reply->verdict == reconcile::Verdict::differ && charged != session) {
    charged = session;
    peers_[peer].has_passed_winners = false;
    peers_[peer].backoff.on_begun(changes(peer), storage_.index.oldest_cut(), clock_.instant());
    peers_[peer].causes = {};
  }
  if (charged != session || records_in(message) != nullptr) return;
  peers_[peer].backoff.on_spent(static_cast<std::int64_t>(reconcile::size_of(message)),
                                clock_.instant());
}

void Sessions::note_sync_problem(core::NodeId peer, SyncProblem sync_problem) {
  auto& state = peers_[peer];
  // A lack of space explains all other symptoms of the same repair.
  state.backoff.on_problem(state.causes.space ? SyncProblem::no_space : sync_problem,
                           clock_.instant());
}

void Sessions::note_space_shortage(core::NodeId peer) {
  peers_[peer].causes.space = space_for_backlog();
  note_sync_problem(peer, SyncProblem::no_space);
}

}
