#include "node/removal/roll_calls.h"

#include <algorithm>
#include <bit>
#include <chrono>
#include <ranges>
#include <set>
#include <utility>

#include "core/prng.h"
#include "membership/images.h"
#include "membership/limits.h"
#include "node/roster/removal_texts.h"
#include "stability/returns.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using membership::Presence;

// With handover marks, a member that has restarted should vote again before the next one stops.
constexpr core::Duration roll_tick_with_marks = 1s;
constexpr core::Duration roll_tick_without_marks = 10s;
// A tick that is later than this follows a suspend or a stall, during which nothing was observed.
constexpr core::Duration roll_tick_delay_max = 2s;
// A large cluster with too much dead data looks for members whose end nobody has noticed.
constexpr core::Duration roll_check_interval = 6h;
constexpr core::Duration absences_save_pause_max = 10min;
constexpr core::Duration roll_backoff_max = 1h;
// By then every member that is alive has a new roster, and can answer for it.
constexpr core::Duration roster_spread_time = 30s;
constexpr core::Duration farewell_timeout = 2s;

std::uint64_t version_of(const membership::Roster& roster) {
  return roster.hash() ^ core::mix(roster.hash_of_keys());
}

// A new id has seen nobody yet. A host that starts from an image would otherwise measure the same
// absences from zero at each boot, and veto those removals for good.
membership::Absences absences_at_start(const Persisted& persisted) {
  membership::Absences absences{persisted.absences, persisted.clock_lease};
  if (persisted.identity.phase == StoredIdentity::Phase::entered) absences.keep_only({});
  return absences;
}

}

RollCalls::RollCalls(Shared& shared, membership::Membership& members, const Neighbours& neighbours,
                     const DialTests& dial_tests, const HorizonTracker& tracker,
                     const StuckWatch& stuck, Joining& joining, Surveys& surveys,
                     const Persisted& persisted)
    : shared_{shared},
      members_{members},
      neighbours_{neighbours},
      dial_tests_{dial_tests},
      tracker_{tracker},
      stuck_{stuck},
      joining_{joining},
      surveys_{surveys},
      absences_{absences_at_start(persisted)} {}

bool RollCalls::is_automatic() const {
  return shared_.options.removes_automatically && shared_.replica.storage.are_all_upgraded;
}

// Each mark is a roster change for all members. A large cluster has a majority without them.
bool RollCalls::marks_handovers() const {
  return has_duration() || (is_automatic() && !neighbours_.is_large());
}

core::Duration RollCalls::tick() const {
  return marks_handovers() ? roll_tick_with_marks : roll_tick_without_marks;
}

void RollCalls::poll(Readiness readiness, membership::Effects& effects) {
  if (!shared_.replica.has_begun() || shared_.replica.storage.is_renewing()) return;
  if (farewell_ || readiness == Readiness::stopping || readiness == Readiness::left) return;
  if (own_standing().is_handed_over())
    joining_.raise_standings(
        {{self_, own_standing().in(membership::VoterStanding::Phase::candidate)}});
  for (const auto id : std::exchange(silent_, {})) members_.suspect(id, instant(), effects);
  // Polls come about once a second, so one that is slightly early counts, too.
  const auto elapsed = instant() - ticked_at_.value_or(instant());
  if (ticked_at_ && elapsed < tick() * 3 / 4) return;
  ticked_at_ = instant();
  watch_roster();
  measure_absences(std::min(elapsed, tick() + roll_tick_delay_max));
  if (is_any_uncovered()) uncovered_at_ = instant();
  if (readiness != Readiness::ready || is_calling_) return;
  remove_superseded();
  if (!is_call_due()) return;
  // Absences and the time of a return are in node time.
  if (!shared_.clock.is_trusted()) return;
  is_calling_ = true;
  surveys_.call_roll(joining_.hash_of_keys(),
                     [this](const auto&, const SurveyReply& answers) { conclude(answers); });
}

// ---- absences -----------------------------------------------------------------------------------

bool RollCalls::seems_present(core::NodeId id) const {
  return id == self_ || members_.members().is_present(id);
}

membership::Condition RollCalls::condition_of(core::NodeId id) const {
  if (id == self_) return members_.self().condition;
  return seems_present(id) ? members_.members().find(id)->condition : membership::Condition{};
}

membership::RemovalFacts RollCalls::facts() const {
  membership::RemovalFacts facts{.forget_after = forget_after_,
                                 .is_automatic = is_automatic(),
                                 .budget = shared_.options.window.bytes_max,
                                 .heads = shared_.replica.storage.records.dead().heads().total(),
                                 .return_wait = tracker_.return_wait(),
                                 .is_large = neighbours_.is_large()};
  for (const auto& [id, member] : joining_.roster().contacts()) {
    facts.conditions.insert(condition_of(id));
    if (!seems_present(id)) facts.is_any_away = true;
  }
  return facts;
}

membership::Absence RollCalls::absence_of(core::NodeId id) const {
  return absences_.absence_of(id, shared_.clock.hlc(),
                              shared_.replica.storage.records.dead().heads());
}

bool RollCalls::is_overdue(core::NodeId id, const membership::RemovalFacts& facts) const {
  if (seems_present(id)) return false;
  return membership::why_overdue(facts, absence_of(id)) != membership::OverdueReason::none;
}

// Finding a role takes a while, and the office may stop before that.
bool RollCalls::could_dial_us(core::NodeId id) const {
  if (shared_.options.role == membership::Role::hub) return true;
  if (members_.self().role == membership::Role::temporary_hub) return false;
  return !neighbours_.acts_as_spoke() && !absences_.is_one_way(id);
}

// Predicts what could_dial_us() says on that member. If it were more hopeful, a stuck node would
// wait for a removal that nobody begins.
bool RollCalls::could_be_dialled(core::NodeId id) const {
  const auto role = neighbours_.permanent_role_of(id);
  // A spoke removes nobody, even if it accepts connections, as in a VPN.
  if (role == membership::Role::spoke) return false;
  if ((condition_of(id) & membership::condition::depends_on_stuck) != 0) return false;
  return role == membership::Role::hub || neighbours_.is_large() || neighbours_.has_dialled(id);
}

// The members that stay must reach each other, or they could never purge.
bool RollCalls::may_be_only_path(core::NodeId id) const {
  using membership::Role;
  const bool is_spoke = neighbours_.permanent_role_of(id) == Role::spoke;
  if (neighbours_.is_large() && is_spoke) return false;
  const auto may_lie_behind = [&](core::NodeId other) {
    if (other == self_ || other == id || !seems_present(other)) return false;
    if (shared_.links.is_up(other) || neighbours_.is_spared(other)) return false;
    if (neighbours_.linked().size() <= 1) return true;
    const auto role = neighbours_.permanent_role_of(other);
    // Most members of a large cluster have no link to this node, but could have one.
    if (neighbours_.is_large()) return role != Role::spoke && neighbours_.has_tried_in_vain(other);
    if (members_.self().role != Role::hub) return true;
    // A spoke that loses its hub dials the others, and any spoke can connect two hubs.
    return !is_spoke && role == Role::hub;
  };
  return std::ranges::any_of(std::views::keys(joining_.roster().contacts()), may_lie_behind);
}

bool RollCalls::depends_on_stuck() const {
  // Only with both flags does that member remove healthy ones.
  constexpr auto full = membership::condition::cannot_catch_up | membership::condition::needs_purge;
  const auto path = absences_.sole_path();
  if (!path || (condition_of(path) & full) != full) return false;
  // The hosts that it has already removed can return only through it.
  return may_be_only_path(path) || joining_.roster().awaits_return_after_purge();
}

bool RollCalls::is_any_uncovered() const {
  return std::ranges::any_of(std::views::keys(joining_.roster().contacts()), [this](auto id) {
    // Nobody can cover such members, so they would keep each other from being removed.
    if (id == self_ || membership::is_behind_and_low(condition_of(id))) return false;
    return shared_.replica.storage.stability.frontier_of(id) == core::Cut{};
  });
}

bool RollCalls::is_early_purge_waiting(core::NodeId id) const {
  if (instant() >= uncovered_at_ + membership::limits::catch_up_grace) return false;
  // Otherwise it would count as uncovered itself, and would never be removed.
  if ((condition_of(id) & membership::condition::disk_low) == 0) return false;
  return stability::has_announced_purge(*joining_.roster().membership_history().find(id),
                                        shared_.replica.storage.stability.horizon());
}

// A member may come and go between two ticks.
void RollCalls::on_changed(const membership::Changed& change) {
  if (is_on() && seems_present(change.id)) absences_.on_seen(change.id, shared_.clock.hlc());
}

void RollCalls::on_dialled_by(core::NodeId peer) {
  if (is_on()) absences_.on_linked(peer, true);
}

void RollCalls::measure_absences(core::Duration elapsed) {
  // Absences from an earlier time with the setting on must not count when it is turned on again.
  const auto watched = is_on() ? joining_.roster().ids() : std::vector<core::NodeId>{};
  absences_.keep_only(watched);
  const auto now = shared_.clock.hlc();
  for (const auto id : watched) {
    seems_present(id) ? absences_.on_seen(id, now) : absences_.on_missed(id, elapsed, now);
    // A large cluster has found its roles, and many of its links end before they are tested.
    const bool can_dial_us = dial_tests_.can_dial_us(id);
    if (can_dial_us || (shared_.links.is_up(id) && !neighbours_.is_large()))
      absences_.on_linked(id, can_dial_us);
    // Release 0.4 has recorded only whom it dialled.
    if (shared_.links.is_up(id) || neighbours_.has_dialled(id)) absences_.on_met(id);
  }
  // A node of a large cluster may not have tried all members.
  if (neighbours_.linked().size() == 1 && !neighbours_.acts_as_spoke() && !neighbours_.is_large()) {
    const auto peer = neighbours_.linked().front();
    // It cannot remove a host that would be unable to dial it for the return.
    if (neighbours_.has_dialled(peer) && may_be_only_path(peer))
      absences_.on_only_link(peer, elapsed);
  }
  using enum membership::Absences::Stored;
  const auto stored = absences_.stored();
  // Without a duration nothing depends on running times, so an idle node writes nothing.
  if (stored == exact || (stored == lagging && !has_duration())) return;
  const auto pause = has_duration() ? std::min(forget_after_ / 16, absences_save_pause_max)
                                    : absences_save_pause_max;
  if (stored != outdated && instant() < saved_at_ + pause) return;
  saved_at_ = instant();
  shared_.replica.storage.records.write_meta(ports::Meta::absences, absences_.save());
}

void RollCalls::watch_roster() {
  const auto before = std::exchange(watched_, joining_.roster());
  if (before.hash() == watched_.hash()) return;
  log_removals(before);
  if (before.size() == 0) return;  // This is the first tick.
  for (const auto& [id, member] : watched_.contacts()) {
    if (before.contains(id)) continue;
    if (member.image.id || membership::may_have_emptied_store(watched_, member))
      joined_at_.emplace(id, instant());
  }
}

// The roster says only that a member was absent. Each node adds what it has measured itself.
void RollCalls::log_removals(const membership::Roster& before) {
  if (!is_automatic()) return;
  // A returning node learns of the removals during its own absence, and has measured nothing.
  if (!shared_.replica.storage.stability.is_current()) return;
  const auto known = facts();
  for (const auto& [id, member] : before.contacts()) {
    const auto& history = watched_.membership_history();
    if (history.removal_reason(id) != stability::RemovalReason::absent) continue;
    if (history.find(id)->returns_after != core::Hlc{}) continue;
    if (id == history.find(self_)->former) continue;
    if (membership::is_superseded(watched_, member)) continue;
    const auto absence = absence_of(id);
    // No rule removes a member this early, so this node has not witnessed its absence.
    if (absence.node_time < std::chrono::hours{1}) continue;
    const auto reason = membership::why_overdue(known, absence);
    if (reason == membership::OverdueReason::forget_after) continue;
    shared_.out.notice(core::Severity::warning, "roster", absence_text(member, absence, reason));
  }
}

std::vector<membership::RollEntry> RollCalls::expected_roll() const {
  auto known = facts();
  // A node that is behind could remove the last member that it can catch up from.
  known.is_automatic &= shared_.replica.storage.stability.is_current();
  const auto& contacts = joining_.roster().contacts();
  const bool can_dial_anyone = std::ranges::any_of(contacts, [this](const auto& member) {
    const auto id = member.first;
    // For the same reason, it is no use to wait for a removal by such a member.
    if ((condition_of(id) & membership::condition::behind) != 0) return false;
    return id != self_ && seems_present(id) && could_be_dialled(id);
  });
  const auto blocks_purge = [&](core::NodeId id) {
    const auto present_for = instant() - members_.members().find(id)->present_since;
    const bool has_just_arrived = present_for < membership::limits::catch_up_grace;
    return membership::blocks_purge(known,
                                    {.caller = condition_of(self_),
                                     .member = condition_of(id),
                                     .has_caller_lower_id = self_ < id,
                                     .can_member_dial_caller = could_dial_us(id),
                                     .can_caller_dial_member = could_be_dialled(id),
                                     .can_caller_dial_anyone = can_dial_anyone,
                                     .is_member_too_far_ahead = stuck_.has_no_space_for(id),
                                     .would_purge_free_caller = stuck_.would_purge_make_space(),
                                     .has_member_just_arrived = has_just_arrived,
                                     .is_early_purge_waiting = is_early_purge_waiting(id)});
  };
  std::vector<membership::RollEntry> roll;
  roll.reserve(contacts.size());
  for (const auto& [id, member] : contacts) {
    auto& entry = roll.emplace_back(id, member.standing);
    if (seems_present(id)) {
      entry.presence = Presence::present;
      // The last two visit all members, so they must not run for each of them.
      entry.blocks_purge =
          id != self_ && blocks_purge(id) && !depends_on_stuck() && !may_be_only_path(id);
    } else if (is_overdue(id, known) && could_dial_us(id)) {
      entry.presence = Presence::overdue;
    }
  }
  excuse_superseded(roll);
  return roll;
}

std::vector<core::NodeId> RollCalls::overdue_without_quorum() const {
  if (!is_on()) return {};
  const auto roll = expected_roll();
  if (membership::has_quorum(roll)) return {};
  std::vector<core::NodeId> overdue;
  const auto known = facts();
  for (const auto& entry : roll) {
    if (is_overdue(entry.id, known) && !entry.standing.is_handed_over())
      overdue.push_back(entry.id);
  }
  return overdue;
}

std::vector<core::NodeId> RollCalls::overdue_without_hub() const {
  if (!is_on()) return {};
  std::vector<core::NodeId> overdue;
  const auto known = facts();
  for (const auto id : joining_.roster().ids()) {
    if (id != self_ && seems_present(id) &&
        neighbours_.permanent_role_of(id) == membership::Role::hub)
      return {};
    if (is_overdue(id, known) && !could_dial_us(id)) overdue.push_back(id);
  }
  return overdue;
}

// ---- ids that a host has left behind ------------------------------------------------------------

// Two machines can report the same `host_id`, but one machine cannot run both ids at once.
bool RollCalls::has_run_since(core::NodeId id, core::Instant time) const {
  if (seems_present(id) && instant() > time + membership::limits::clone_overlap_min) return true;
  const auto* const member = members_.members().find(id);
  return member != nullptr && member->heard_at > time;
}

std::vector<core::NodeId> RollCalls::ids_left_behind(const membership::Contact& member,
                                                     core::Instant joined_at) const {
  const auto& roster = joining_.roster();
  const auto has_run = [&](core::NodeId id) { return id == self_ || has_run_since(id, joined_at); };
  auto ids = membership::ids_of_emptied_stores(roster, member);
  // No common store links these ids, so one that still runs discredits the `host_id` for all.
  if (std::ranges::any_of(ids, has_run)) ids.clear();
  std::erase_if(ids, [this](core::NodeId id) { return !could_dial_us(id); });
  for (const auto& [id, earlier] : roster.contacts()) {
    const auto relation = membership::succession(roster, earlier, member);
    if (relation == membership::Succession::certain && !has_run(id)) ids.push_back(id);
  }
  return ids;
}

// If one of them is a clone after all, it rejoins like any host that was removed as absent.
void RollCalls::remove_superseded() {
  const auto& storage = shared_.replica.storage;
  if (!is_on() || !storage.are_all_upgraded || joining_.is_committing()) return;
  const auto& roster = joining_.roster();
  std::set<core::NodeId> superseded;
  std::erase_if(joined_at_, [&](const auto& joined) {
    const auto* const member = roster.find(joined.first);
    if (member == nullptr) return true;
    // Its neighbours may all be new themselves, so a relayed comparison must do. A large cluster
    // leaves that to its hubs.
    const bool may_relay = !neighbours_.is_large() || members_.self().role == membership::Role::hub;
    const bool is_near =
        shared_.links.is_up(member->id) || (may_relay && seems_present(member->id));
    // Until it has been compared, it may hold writes of an earlier id that merge only while that
    // id is a member.
    if (!storage.stability.is_current() || !is_near ||
        storage.stability.compared_of(member->id) == core::Cut{})
      return false;
    bool is_settled = true;
    for (const auto id : ids_left_behind(*member, joined.second)) {
      if (seems_present(id)) {
        is_settled = false;  // The failure detector has yet to notice its end.
      } else {
        superseded.insert(id);
      }
    }
    return is_settled;
  });
  if (superseded.empty()) return;
  // This fails only if the list of forgotten ids is full, which `doctor` reports.
  static_cast<void>(joining_.remove_members(std::vector(superseded.begin(), superseded.end()),
                                            stability::RemovalReason::absent));
}

// Such an id cannot vote on the other side of a partition, so it counts as handed over.
void RollCalls::excuse_superseded(std::span<membership::RollEntry> roll) const {
  const auto& roster = joining_.roster();
  std::multimap<std::string_view, const membership::Contact*> copies;  // Those present, by name.
  for (const auto& [id, member] : roster.contacts()) {
    if (member.image.id && seems_present(id)) copies.emplace(member.name, &member);
  }
  if (copies.empty()) return;
  for (auto& entry : roll) {
    if (entry.presence == Presence::present) continue;
    const auto& earlier = *roster.find(entry.id);
    const auto [first, last] = copies.equal_range(earlier.name);
    const bool is_superseded = std::any_of(first, last, [&](const auto& copy) {
      return membership::succession(roster, earlier, *copy.second) != membership::Succession::none;
    });
    if (is_superseded)
      entry.standing = entry.standing.in(membership::VoterStanding::Phase::handed_over);
  }
}

// ---- roll calls ---------------------------------------------------------------------------------

membership::RosterChanges RollCalls::changes_after(membership::Roll roll) const {
  constexpr auto limit = membership::forgotten_max_for(stability::RemovalReason::absent);
  return membership::changes_after(roll, self_,
                                   limit - std::min(limit, joining_.roster().forgotten_count()));
}

std::optional<core::Duration> RollCalls::check_interval() const {
  if (has_duration()) return std::max(forget_after_ / 4, roster_spread_time);
  if (!is_automatic() || !neighbours_.is_large()) return std::nullopt;
  const auto heads = shared_.replica.storage.records.dead().heads().total();
  if (heads <= shared_.options.window.bytes_max) return std::nullopt;
  return roll_check_interval;
}

bool RollCalls::is_call_due() {
  if (const auto version = version_of(joining_.roster()); version != roster_version_) {
    roster_version_ = version;
    roster_changed_at_ = called_at_ = instant();
    backoff_ = {};
    wanted_since_.reset();
  }
  const auto roll = expected_roll();
  // A member that dies together with all its neighbours seems alive until somebody asks for it.
  const auto interval = check_interval();
  const bool is_check_due = interval && instant() >= called_at_ + *interval &&
                            std::ranges::any_of(roll, [this](const auto& entry) {
                              return entry.id != self_ && entry.presence == Presence::present &&
                                     !shared_.links.is_up(entry.id);
                            });
  const bool has_work = !changes_after(roll).is_empty();
  if (!has_work) backoff_ = {};
  if ((!has_work && !is_check_due) || instant() < called_at_ + backoff_) {
    wanted_since_.reset();
    return false;
  }
  // Members take turns in order of ids, in groups that double. Usually only the first one calls.
  const auto rank = std::ranges::count_if(roll, [this](const auto& entry) {
    return entry.id < self_ && entry.presence == Presence::present;
  });
  if (!wanted_since_) wanted_since_ = instant();
  return instant() > *wanted_since_ + 2 * tick() * std::bit_width(static_cast<std::size_t>(rank));
}

std::optional<gossip::MemberSet> RollCalls::answer(const Survey& call) {
  if (call.heartbeat.keys_hash != joining_.hash_of_keys()) return std::nullopt;
  called_at_ = instant();
  wanted_since_.reset();
  backoff_ = std::min({2 * backoff_ + tick(), roll_backoff_max,
                       has_duration() ? forget_after_ / 4 : roll_backoff_max});
  const auto known = facts();
  gossip::MemberSet vetoed;
  for (std::size_t index = 0; const auto id : joining_.roster().ids()) {
    if (!accepts_removal(id, call.requester, known)) vetoed.insert(index);
    ++index;
  }
  return vetoed;
}

bool RollCalls::accepts_removal(core::NodeId id, core::NodeId caller,
                                const membership::RemovalFacts& facts) const {
  if (!has_duration() && !facts.is_automatic) return false;
  // Two callers could otherwise mark each other, and nobody would be left to finish the removals.
  if (id == self_ && is_calling_) return false;
  if (seems_present(id))
    return facts.is_automatic &&
           membership::accepts_removal(condition_of(caller), condition_of(id));
  // A new host does not prolong an absence.
  if (!absences_.was_ever_seen(id)) return true;
  return membership::accepts_removal(facts, absence_of(id));
}

void RollCalls::conclude(const SurveyReply& answers) {
  is_calling_ = false;
  // The answers are valid only for the roster of the question.
  if (version_of(joining_.newest_roster()) != roster_version_) return;
  // A node that is handing over must not remove its receiver.
  if (shared_.replica.storage.is_renewing() || shared_.replica.writer.departure()) return;
  auto roll = expected_roll();
  const bool suspects = check_interval() && instant() >= roster_changed_at_ + roster_spread_time &&
                        !neighbours_.isolated_since();
  // A silent member could be marking others meanwhile, until no unmarked member is left.
  const bool have_all_answered =
      std::ranges::all_of(std::views::iota(0UZ, roll.size()),
                          [&](auto index) { return answers.equal.contains(index); });
  const bool may_mark_present = have_all_answered || neighbours_.is_large();
  for (std::size_t index = 0; index < roll.size(); ++index) {
    auto& [id, standing, presence, blocks_purge] = roll[index];
    if (!may_mark_present || answers.different.contains(index)) blocks_purge = false;
    if (answers.equal.contains(index)) {
      presence = Presence::present;
    } else if (id == self_) {
      return;  // This node has left.
    } else if (presence == Presence::present) {
      presence = Presence::away;
      if (suspects && !shared_.links.is_up(id)) silent_.push_back(id);
    } else if (answers.different.contains(index)) {
      presence = Presence::away;
    }
  }
  const auto changes = changes_after(roll);
  // Any member may have marked them, not only this one. Without a stuck member, they were absent
  // and have returned.
  const auto markers = facts().conditions;
  std::vector<core::NodeId> deferred;
  for (const auto& entry : roll) {
    if (entry.presence != Presence::present || !entry.standing.is_expired()) continue;
    const auto had_cause = [&](membership::Condition marker) {
      return membership::accepts_removal(marker, condition_of(entry.id));
    };
    if (is_automatic() && std::ranges::any_of(markers, had_cause)) deferred.push_back(entry.id);
  }
  if (!changes.removals.empty() &&
      !joining_.remove_members(changes.removals, stability::RemovalReason::absent, deferred))
    return;
  joining_.raise_standings(changes.standings);
}

// ---- shutdown -----------------------------------------------------------------------------------

membership::VoterStanding RollCalls::own_standing() const {
  return joining_.newest_roster().find(self_)->standing;
}

void RollCalls::on_handed_over(core::NodeId receiver, std::move_only_function<void()> done) {
  if (!marks_handovers() || !receiver || shared_.replica.storage.is_renewing()) return done();
  auto roll = expected_roll();
  // When many members stop together, their marks may still be on the way.
  std::erase_if(roll, [this](const auto& entry) {
    const auto* const member = members_.members().find(entry.id);
    return member != nullptr && member->state == membership::MemberState::left &&
           instant() < member->since + roster_spread_time;
  });
  if (!membership::can_spare_vote(roll, self_)) return done();
  joining_.raise_standings(
      {{self_, own_standing().in(membership::VoterStanding::Phase::handed_over)}});
  farewell_ = {receiver, instant() + farewell_timeout, std::move(done)};
}

std::optional<core::Instant> RollCalls::next_deadline() const {
  if (!farewell_ || !farewell_->done) return std::nullopt;
  return farewell_->until;
}

void RollCalls::end_turn() {
  if (!farewell_ || !farewell_->done) return;
  if (instant() >= farewell_->until || joining_.has_our_entry(farewell_->receiver))
    std::exchange(farewell_->done, {})();
}

}
