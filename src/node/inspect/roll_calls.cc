#include "node/inspect/roll_calls.h"

#include <algorithm>
#include <bit>
#include <chrono>
#include <utility>

#include "core/prng.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using membership::Presence;

// With the setting on, a member that has restarted should vote again before the next one stops.
constexpr core::Duration roll_tick_when_on = 1s;
constexpr core::Duration roll_tick_when_off = 10s;
// A longer time between two ticks is a suspend or a stall, during which nothing was observed.
constexpr core::Duration observed_step_max = 3s;
constexpr core::Duration absences_save_pause_max = 10min;
constexpr core::Duration roll_backoff_max = 1h;
// By then every member that is alive has a new roster, and can answer for it.
constexpr core::Duration roster_spread_time = 30s;
constexpr core::Duration farewell_timeout = 2s;

std::uint64_t version_of(const membership::Roster& roster) {
  return roster.hash() ^ core::mix(roster.hash_of_keys());
}

}

RollCalls::RollCalls(Shared& shared, membership::Membership& members, const Neighbours& neighbours,
                     const DialTests& dial_tests, Joining& joining, Surveys& surveys,
                     const Persisted& persisted)
    : shared_{shared},
      members_{members},
      neighbours_{neighbours},
      dial_tests_{dial_tests},
      joining_{joining},
      surveys_{surveys},
      tick_{is_on() ? roll_tick_when_on : roll_tick_when_off},
      absences_{persisted.absences} {}

void RollCalls::poll(Readiness readiness, membership::Effects& effects) {
  if (!shared_.replica.has_begun() || shared_.replica.storage.is_renewing()) return;
  if (farewell_ || readiness == Readiness::stopping || readiness == Readiness::left) return;
  if (own_standing().is_handed_over())
    joining_.raise_standings(
        {{self_, own_standing().in(membership::VoterStanding::Phase::candidate)}});
  for (const auto id : std::exchange(silent_, {})) members_.suspect(id, instant(), effects);
  // Polls come about once a second, so one that is slightly early counts, too.
  const auto elapsed = instant() - ticked_at_.value_or(instant());
  if (ticked_at_ && elapsed < tick_ * 3 / 4) return;
  ticked_at_ = instant();
  measure_absences(std::min(elapsed, observed_step_max));
  if (readiness != Readiness::ready || is_calling_ || !is_call_due()) return;
  is_calling_ = true;
  surveys_.call_roll(joining_.hash_of_keys(),
                     [this](const auto&, const SurveyReply& answers) { conclude(answers); });
}

// ---- absences -----------------------------------------------------------------------------------

bool RollCalls::seems_present(core::NodeId id) const {
  const auto* const member = members_.members().find(id);
  return id == self_ || (member != nullptr && !member->is_gone());
}

bool RollCalls::is_overdue(core::NodeId id) const {
  return is_on() && absences_.away_for(id) >= forget_after_;
}

// Finding a role takes a while, and the office may stop before that.
bool RollCalls::could_dial_us(core::NodeId id) const {
  if (shared_.options.role == membership::Role::hub) return true;
  return !neighbours_.acts_as_spoke() && !absences_.is_one_way(id);
}

// A member may come and go between two ticks.
void RollCalls::on_changed(const membership::Changed& change) {
  if (is_on() && seems_present(change.id)) absences_.on_seen(change.id);
}

void RollCalls::on_dialled_by(core::NodeId peer) {
  if (is_on()) absences_.on_linked(peer, true);
}

void RollCalls::measure_absences(core::Duration elapsed) {
  // Absences from an earlier time with the setting on must not count when it is turned on again.
  const auto watched = is_on() ? joining_.roster().ids() : std::vector<core::NodeId>{};
  absences_.keep_only(watched);
  for (const auto id : watched) {
    seems_present(id) ? absences_.on_seen(id) : absences_.on_missed(id, elapsed);
    // A large cluster has found its roles, and many of its links end before they are tested.
    const bool can_dial_us = dial_tests_.can_dial_us(id);
    if (can_dial_us || (shared_.links.is_up(id) && !neighbours_.is_large()))
      absences_.on_linked(id, can_dial_us);
  }
  using enum membership::Absences::Stored;
  const bool may_wait =
      instant() < saved_at_ + std::min(forget_after_ / 16, absences_save_pause_max);
  if (absences_.stored() == exact || (absences_.stored() == too_short && may_wait)) return;
  saved_at_ = instant();
  shared_.replica.storage.records.write_meta(ports::Meta::absences, absences_.save());
}

std::vector<membership::RollEntry> RollCalls::expected_roll() const {
  std::vector<membership::RollEntry> roll;
  roll.reserve(joining_.roster().size());
  for (const auto& [id, member] : joining_.roster().contacts()) {
    const auto absence = is_overdue(id) && could_dial_us(id) ? Presence::overdue : Presence::away;
    roll.push_back({id, member.standing, seems_present(id) ? Presence::present : absence});
  }
  return roll;
}

std::vector<core::NodeId> RollCalls::overdue_without_quorum() const {
  if (!is_on()) return {};
  const auto roll = expected_roll();
  if (membership::has_quorum(roll)) return {};
  std::vector<core::NodeId> overdue;
  for (const auto& entry : roll) {
    if (is_overdue(entry.id) && !entry.standing.is_handed_over()) overdue.push_back(entry.id);
  }
  return overdue;
}

std::vector<core::NodeId> RollCalls::overdue_without_hub() const {
  if (!is_on()) return {};
  std::vector<core::NodeId> overdue;
  for (const auto id : joining_.roster().ids()) {
    if (id != self_ && seems_present(id) && neighbours_.role_of(id) == membership::Role::hub)
      return {};
    if (is_overdue(id) && !could_dial_us(id)) overdue.push_back(id);
  }
  return overdue;
}

// ---- roll calls ---------------------------------------------------------------------------------

membership::RosterChanges RollCalls::changes_after(membership::Roll roll) const {
  constexpr auto limit = membership::forgotten_max_for(stability::RemovalReason::absent);
  return membership::changes_after(roll, self_,
                                   limit - std::min(limit, joining_.roster().forgotten_count()));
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
  const bool is_check_due =
      is_on() && instant() >= called_at_ + std::max(forget_after_ / 4, roster_spread_time) &&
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
  return instant() > *wanted_since_ + 2 * tick_ * std::bit_width(static_cast<std::size_t>(rank));
}

std::optional<gossip::MemberSet> RollCalls::answer(const Survey& call) {
  if (call.heartbeat.keys_hash != joining_.hash_of_keys()) return std::nullopt;
  called_at_ = instant();
  wanted_since_.reset();
  backoff_ = std::min(
      {2 * backoff_ + tick_, roll_backoff_max, is_on() ? forget_after_ / 4 : roll_backoff_max});
  gossip::MemberSet vetoed;
  for (std::size_t place = 0; const auto id : joining_.roster().ids()) {
    if (!is_on() || absences_.was_seen_within(id, forget_after_)) vetoed.insert(place);
    ++place;
  }
  return vetoed;
}

void RollCalls::conclude(const SurveyReply& answers) {
  is_calling_ = false;
  // The answers are valid only for the roster of the question.
  if (version_of(joining_.newest_roster()) != roster_version_) return;
  // A node that is handing over must not remove its receiver.
  if (shared_.replica.storage.is_renewing() || shared_.replica.writer.departure()) return;
  auto roll = expected_roll();
  const bool suspects = is_on() && instant() >= roster_changed_at_ + roster_spread_time &&
                        !neighbours_.isolated_since();
  for (std::size_t place = 0; place < roll.size(); ++place) {
    auto& [id, standing, presence] = roll[place];
    if (answers.equal.contains(place)) {
      presence = Presence::present;
    } else if (id == self_) {
      return;  // This node has left.
    } else if (presence == Presence::present) {
      presence = Presence::away;
      if (suspects && !shared_.links.is_up(id)) silent_.push_back(id);
    } else if (answers.different.contains(place)) {
      presence = Presence::away;
    }
  }
  const auto changes = changes_after(roll);
  if (!changes.removals.empty() &&
      !joining_.remove_members(changes.removals, stability::RemovalReason::absent))
    return;
  joining_.raise_standings(changes.standings);
}

// ---- shutdown -----------------------------------------------------------------------------------

membership::VoterStanding RollCalls::own_standing() const {
  return joining_.newest_roster().find(self_)->standing;
}

void RollCalls::on_handed_over(core::NodeId receiver, std::move_only_function<void()> done) {
  if (!is_on() || !receiver || shared_.replica.storage.is_renewing()) return done();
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
