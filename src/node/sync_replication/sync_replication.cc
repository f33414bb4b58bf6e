#include "node/sync_replication/sync_replication.h"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>

#include "core/little_endian.h"
#include "gossip/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

// Writes that fall out of the log of rumours are confirmed only after a repair. The rest of the log
// is for the last write, the other lane, and writes that do not wait.
constexpr std::size_t unconfirmed_bytes_max = gossip::limits::rumour_log_bytes_max / 4;

}

SyncReplication::SyncReplication(Shared& shared, const membership::Membership& members,
                                 const gossip::Heartbeats& heartbeats, const PeerProgress& progress,
                                 const Persisted& persisted, PairProblemOf pair_problem_of)
    : shared_{shared},
      members_{members},
      heartbeats_{heartbeats},
      progress_{progress},
      pair_problem_of_{std::move(pair_problem_of)},
      meter_{persisted.coherence},
      two_sites_asked_{persisted.two_sites_asked} {
  if (needs_second_host(options_.ack)) lane_of(options_.ack).was_asked = true;
  shared_.rumours.resend_values_if(std::bind_front(&SyncReplication::needs_value, this));
}

// ---- calls --------------------------------------------------------------------------------------

PairStatus::State SyncReplication::state_of(const Lane& lane) const {
  if (shared_.is_frozen()) return State::frozen;
  if (!lane.has_link) return State::no_link;
  return lane.held < lane.overdue ? State::overdue : State::ready;
}

bool SyncReplication::is_refusing(Ack ack) const {
  return !options_.answers_alone && state_of(lane_of(ack)) != State::ready;
}

void SyncReplication::note_asked(Lane& lane) {
  lane.was_asked = true;
  if (lane.ack != Ack::two_sites) return;
  constexpr std::uint64_t saved_every_ms = 24 * 3'600'000;
  const auto now = shared_.clock.hlc();
  if (now.ms() < two_sites_asked_.ms() + saved_every_ms) return;
  two_sites_asked_ = now;
  shared_.replica.storage.records.write_meta(ports::Meta::two_sites_asked,
                                             core::little_endian(now.value));
}

bool SyncReplication::needs_other_site() const {
  if (lane_of(Ack::two_sites).was_asked) return true;
  return two_sites_asked_ != core::Hlc{} &&
         shared_.clock.hlc().ms() < two_sites_asked_.ms() + limits::two_sites_remembered_ms;
}

bool SyncReplication::turns_away(const CallTerms& call) {
  auto& lane = lane_of(call.ack);
  note_asked(lane);
  if (!is_refusing(call.ack)) return false;
  set_fails_clients(lane, true);
  // Only deletes can end this state. They wait like any write, and mostly stay unconfirmed.
  const bool is_short_of_space =
      state_of(lane) == State::overdue && lane.problem == PairProblem::no_space;
  return !(is_short_of_space && call.is_plain_delete);
}

bool SyncReplication::is_congested(Ack ack) const {
  return lane_of(ack).bytes > unconfirmed_bytes_max;
}

std::optional<Refused> SyncReplication::on_pause_timed_out(Ack ack) {
  auto& lane = lane_of(ack);
  lane.timed_out_at = shared_.clock.instant();
  if (options_.answers_alone) return std::nullopt;
  return Refused{.why = Refusal::alone, .amount = lane.bytes};
}

void SyncReplication::count_write(Ack ack, std::size_t bytes) {
  if (!needs_second_host(ack)) return void(++other_writes_);
  ++awaited_writes_;
  lane_of(ack).bytes += bytes;
  lane_of(ack).new_bytes += bytes;
}

bool SyncReplication::is_in_use() const { return std::ranges::any_of(lanes_, &Lane::was_asked); }

// A member refuses a bare amendment unless it has the value under that key, and then confirms
// nothing until the next comparison.
bool SyncReplication::needs_value(const ports::KeyedRecord& amendment) const {
  const auto& [key, record] = amendment;
  const auto& written = record.head.stamp;
  const auto is_recent_of_other = [&](std::uint64_t age_ms) {
    return written.origin != shared_.options.id &&
           record.head.made().hlc.ms() < written.hlc.ms() + age_ms;
  };
  // A refusal is only possible. An overflow of the log would leave a gap for certain.
  if (shared_.rumours.is_half_full()) return false;
  if (!is_in_use()) {
    return record.value.size() <= limits::overtaken_value_resent_max &&
           is_recent_of_other(limits::value_overtaken_within_ms);
  }
  if (record.value.size() > limits::awaited_value_resent_max) return false;
  // A concurrent write may have moved or removed the value there.
  if (core::key_for_users(key) != key ||
      shared_.replica.storage.conflict_rules().rule_for(key) != nullptr)
    return true;
  return is_recent_of_other(limits::value_spreads_within_ms);
}

void SyncReplication::hold_reply(Ack ack, Reply reply) { hold(lane_of(ack), {std::move(reply)}); }

void SyncReplication::end_calls(std::uint64_t turn) {
  for (auto& lane : lanes_) {
    if (lane.calls_of_turn == 0) continue;
    hold(lane, {AnswersDue{lane.ack, turn}, std::exchange(lane.calls_of_turn, 0)});
  }
  if (awaited_writes_ + other_writes_ > 0) measure_writes();
}

void SyncReplication::hold(Lane& lane, Pending pending) {
  note_asked(lane);
  pending.bytes = std::exchange(lane.new_bytes, 0);
  pending.stamp = shared_.replica.writer.last_stamp();
  shared_.out.after_synced([this, &lane, synced = std::move(pending)]() mutable {
    synced.since = shared_.clock.instant();
    if (synced.stamp > lane.held) urge(synced.stamp);
    lane.pending.push_back(std::move(synced));
  });
}

void SyncReplication::measure_writes() {
  const auto awaited = std::exchange(awaited_writes_, 0);
  const auto others = std::exchange(other_writes_, 0);
  const auto newest = shared_.replica.writer.last_stamp();
  const auto deadline = shared_.clock.instant() + options_.timeout;
  if (awaited > 0) return meter_.on_written(awaited + others, newest, deadline);
  if (shared_.replica.storage.stability.member_count() == 1) return;
  const auto* const partner = members_.members().find(partner_);
  const std::chrono::milliseconds later{partner != nullptr ? partner->sync_later_ms : 0};
  const auto syncs = shared_.options.sync_delay + core::limits::sync_delay_default + later;
  const auto delays = shared_.links.is_metered(partner_)
                          ? gossip::limits::batch_interval + gossip::limits::ack_delay_max
                          : core::Duration{};
  meter_.on_written(others, newest, deadline + syncs + delays);
}

// ---- the partner --------------------------------------------------------------------------------

bool SyncReplication::is_at_other_site(core::NodeId peer) const {
  const auto& site = shared_.options.site;
  const auto* const member = site.empty() ? nullptr : members_.members().find(peer);
  return member != nullptr && !member->site.empty() && member->site != site;
}

bool SyncReplication::counts_in(const Lane& lane, core::NodeId peer) const {
  return lane.ack == Ack::two_hosts || is_at_other_site(peer);
}

bool SyncReplication::can_be_partner(const membership::Member& member) const {
  const auto* const heard = heartbeats_.peer(member.id);
  return member.state == membership::MemberState::alive && !shared_.is_frozen() &&
         (member.condition & membership::condition::frozen) == 0 &&
         (heard == nullptr || !heard->is_frozen);
}

void SyncReplication::choose_partner() {
  // The least is the best. A gap shows that the member has refused or missed rumours.
  const auto rank_of = [this](const membership::Member& member) {
    auto distance = member.rtt.value_or(std::chrono::hours{1});
    if (member.id == partner_) distance = distance / 2 - limits::partner_nearer_by;
    return std::tuple{!is_at_other_site(member.id), shared_.rumours.has_gap(member.id), distance};
  };
  for (auto& lane : lanes_) {
    lane.has_link = false;
    lane.problem = PairProblem::none;
  }
  const membership::Member* best = nullptr;
  for (const auto peer : shared_.rumours.peers()) {
    if (!shared_.links.is_up(peer)) continue;
    const auto* const member = members_.members().find(peer);
    const auto problem = member != nullptr ? pair_problem_of_(*member) : PairProblem::none;
    for (auto& lane : lanes_) {
      if (!counts_in(lane, peer)) continue;
      lane.problem = lane.has_link ? std::min(lane.problem, problem) : problem;
      lane.has_link = true;
    }
    if (member == nullptr || problem != PairProblem::none || !can_be_partner(*member)) continue;
    if (best == nullptr || rank_of(*member) < rank_of(*best)) best = member;
  }
  partner_ = best != nullptr ? best->id : core::NodeId{};
}

bool SyncReplication::is_waiting() const {
  return std::ranges::any_of(
      lanes_, [](const Lane& lane) { return !lane.pending.empty() || lane.held < lane.overdue; });
}

bool SyncReplication::awaits(core::NodeId peer) const {
  return std::ranges::any_of(lanes_, [&](const Lane& lane) {
    return !lane.pending.empty() && (peer == partner_ || lane.asks_all) && counts_in(lane, peer);
  });
}

// ---- answers ------------------------------------------------------------------------------------

void SyncReplication::review(bool has_news) {
  const bool has_changed = std::exchange(must_choose_, false);
  if (has_changed) choose_partner();
  bool fails_clients = false;
  for (auto& lane : lanes_) {
    if (has_news || has_changed) find_holders(lane);
    if (!lane.was_asked) continue;
    release(lane);
    if (state_of(lane) == State::ready) set_fails_clients(lane, false);
    fails_clients |= lane.fails_clients;
  }
  meter_.review(lane_of(Ack::two_hosts).held, fails_clients, shared_.clock.present());
}

void SyncReplication::find_holders(Lane& lane) {
  lane.held =
      progress_.held_by_a_receiver([&](core::NodeId peer) { return counts_in(lane, peer); });
  if (lane.held >= lane.overdue) lane.overdue = {};
}

void SyncReplication::release(Lane& lane) {
  const auto now = shared_.clock.present();
  for (; !lane.pending.empty(); lane.pending.pop_front()) {
    auto& oldest = lane.pending.front();
    const bool is_held = oldest.stamp <= lane.held;
    if (!is_held) {
      if (now.instant >= oldest.since + options_.timeout) {
        lane.overdue = oldest.stamp;
        lane.timed_out_at = now.instant;
      } else if (!options_.answers_alone || state_of(lane) == State::ready) {
        break;
      }
      set_fails_clients(lane, true);
      if (options_.answers_alone) meter_.on_answered_alone(oldest.calls, now.wall);
    }
    lane.bytes -= oldest.bytes;
    answer(lane, std::move(oldest), !is_held && !options_.answers_alone);
  }
  const bool is_late = !lane.pending.empty() &&
                       now.instant >= lane.pending.front().since + limits::partner_late_after;
  if (is_late && !lane.asks_all) urge(lane.pending.front().stamp);
  lane.asks_all = is_late;
}

void SyncReplication::answer(const Lane& lane, Pending pending, bool is_unconfirmed) {
  if (auto* const due = std::get_if<AnswersDue>(&pending.answer)) {
    due->is_unconfirmed = is_unconfirmed;
    due->problem = lane.problem;
    return shared_.out.immediately(*due);
  }
  auto& reply = std::get<Reply>(pending.answer);
  if (is_unconfirmed) {
    reply.reply =
        Refused{.why = Refusal::unconfirmed, .written = pending.stamp, .problem = lane.problem};
  }
  shared_.out.immediately(std::move(reply));
}

void SyncReplication::set_fails_clients(Lane& lane, bool fails) {
  if (std::exchange(lane.fails_clients, fails) == fails) return;
  const std::string second = lane.ack == Ack::two_sites ? "second site" : "second host";
  if (!fails) {
    return shared_.out.notice(core::Severity::info, "pairs",
                              "writes are reaching a " + second + " again");
  }
  shared_.out.notice(
      options_.answers_alone ? core::Severity::alarm : core::Severity::warning, "pairs",
      fmt::format(
          "no {} is confirming writes, so writes that require one are {}; run starling doctor",
          second, options_.answers_alone ? "acknowledged without it" : "refused"));
}

std::optional<core::Instant> SyncReplication::next_deadline() const {
  std::optional<core::Instant> earliest;
  for (const auto& lane : lanes_) {
    if (lane.pending.empty()) continue;
    const auto& oldest = lane.pending.front();
    // A call that has changed nothing needs no sync, and comes here after the review of its turn.
    if (oldest.stamp <= lane.held) return shared_.clock.next_turn();
    core::keep_earlier(earliest, std::optional{oldest.since + options_.timeout});
    if (lane.asks_all) continue;
    core::keep_earlier(earliest,
                       std::optional<core::Instant>{oldest.since + limits::partner_late_after});
  }
  return earliest;
}

PairStatus SyncReplication::status() const {
  const auto level_of = [this](Ack ack) {
    const auto& lane = lane_of(ack);
    const bool was_late =
        lane.timed_out_at &&
        shared_.clock.instant() < *lane.timed_out_at + limits::timeout_reported_for;
    return PairStatus::Level{state_of(lane), lane.was_asked, lane.problem, was_late};
  };
  // A member that lacks a write that has timed out is still asked first, but is no partner to
  // report.
  const bool is_failing = std::ranges::any_of(lanes_, [this](const Lane& lane) {
    return lane.held < lane.overdue && counts_in(lane, partner_);
  });
  const auto partner = is_failing ? core::NodeId{} : partner_;
  const auto where = is_at_other_site(partner) ? Pairing::other_site : Pairing::same_site;
  return {.partner = partner,
          .pairing = partner ? where : Pairing::none,
          .two_hosts = level_of(Ack::two_hosts),
          .two_sites = level_of(Ack::two_sites),
          .answers_alone = options_.answers_alone,
          .day = meter_.day(shared_.clock.present().wall)};
}

}
