#include "node/clock/clock_guard.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "core/hex.h"
#include "node/limits.h"
#include "stability/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using core::limits::clock_close_ms;
using core::limits::clock_jump_ms;
using core::limits::clock_near_ms;
using stability::DateRule;
using stability::limits::clock_in_step_ms;

// A number from a peer, which must not exceed `limit`.
std::int64_t at_most(std::int64_t limit, std::uint64_t ms) {
  return static_cast<std::int64_t>(std::min(ms, static_cast<std::uint64_t>(limit)));
}

std::uint64_t if_positive(std::int64_t ms) { return ms > 0 ? static_cast<std::uint64_t>(ms) : 0; }

}

stability::NodeTime ClockGuard::Heard::time_at(core::Instant now) const {
  const auto passed_ms = (now - at) / 1ms;
  return {time.after(passed_ms), time.date_ms + passed_ms};
}

bool ClockGuard::hears(core::NodeId peer) const {
  return shared_.options.is_satellite ? peer == upstream : joining_.hears(peer);
}

stability::OwnClock ClockGuard::own_clock() const {
  const auto& stability = shared_.replica.storage.stability;
  auto floor = std::max(clock_.committed(), stability.horizon());
  // Completeness bounds the acknowledgements. Those of a node that was alone have reached nobody.
  if (stability.member_count() > 1 && !joining_.is_joiner())
    floor = std::max(floor, stability.completeness());
  return {.time = clock_.hlc().signed_ms(),
          .date = clock_.date(),
          .wall = core::hlc_of(clock_.present().wall).signed_ms(),
          .floor = floor.signed_ms(),
          .confirmed_at = clock_.confirmed_at().signed_ms(),
          .is_confirmed = clock_.is_confirmed(),
          .is_joiner = joining_.is_joiner() || shared_.options.is_satellite,
          .follows_ntp = clock_.follows_ntp(),
          .expects_source = clock_.expects_source()};
}

// ---- this host's clock --------------------------------------------------------------------------

void ClockGuard::on_wall_checked(const WallClockChecked& check) {
  const auto before = std::exchange(error_bound_, check.error_bound);
  const auto last = std::exchange(synchronised_at_, std::nullopt);
  if (check.is_synchronised) {
    synchronised_at_ = clock_.instant();
    const bool has_fallen = last && *last >= clock_.resumed_at() && error_bound_ < before;
    if (!last || has_fallen || error_bound_ == core::Duration{}) ntp_seen_at_ = clock_.instant();
  }
  // After a suspend the date comes from the real-time clock, whatever the kernel still reports.
  clock_.set_synchronised(check.is_synchronised && ntp_seen_at_ >= clock_.resumed_at());
  rewind_if_due();
}

// Only once for each correction. While the node waits for its date, it would otherwise restart
// whenever it has written nothing for a while.
void ClockGuard::rewind_if_due() {
  if (!clock_.take_has_gone_back()) return;
  shared_.replica.writer.save_time();
  const auto ours = own_clock();
  if (stability::should_rewind(ours)) go_back_to(std::max(ours.date.ms, ours.floor));
}

void ClockGuard::go_back_to(std::int64_t time_ms) {
  const auto ours = own_clock();
  const auto bound = core::hlc_of({time_ms + limits::set_aside_margin_ms});
  if (ours.floor <= time_ms) {
    joining_.rewind_clock(bound, "this host's clock was " + span_text(ours.lead()) +
                                     " ahead; restarting to continue at the correct time");
  } else if (may_set_aside()) {
    joining_.set_clock_back(bound);
  }
}

// ---- the clocks of members ----------------------------------------------------------------------

void ClockGuard::on_heard(core::NodeId peer, core::Hlc timestamp, const ClockState& state) {
  if (!hears(peer)) return;
  remember(peer, timestamp, state);
  const auto theirs = clock_of(peer);
  if (!theirs) {
    if (timestamp.signed_ms() - clock_.hlc().signed_ms() <= clock_close_ms)
      clock_.follow(timestamp);
    return;
  }
  const auto rule = stability::decide_date(own_clock(), *theirs);
  if (rule != DateRule::keep) adopt_date(peer, theirs->date, rule);
  if (stability::follows_time(own_clock(), *theirs)) clock_.follow(timestamp);
  rewind_if_due();
  confirm_if_in_step(peer, *theirs);

  const auto ours = own_clock();
  if (std::abs(theirs->time - ours.time) <= clock_in_step_ms)
    return heard_.at(peer).apart_since.reset();
  clock_.set_disputed(true);
  if (stability::must_set_aside(ours, *theirs)) go_back_to(std::max(theirs->time, ours.date.ms));
}

void ClockGuard::on_introduced(core::NodeId peer, core::Hlc timestamp, const ClockState& state) {
  if (joining_.hears(peer)) return;
  remember(peer, timestamp, state);
  const auto ours = own_clock();
  const auto theirs = clock_of(peer);
  heard_.erase(peer);
  if (!theirs || theirs->time <= ours.time || theirs->time - ours.time > clock_near_ms) return;
  const auto rule = stability::decide_date(ours, *theirs);
  if (rule != DateRule::keep && theirs->date.ms > ours.date.ms)
    adopt_date(peer, theirs->date, rule);
  if (stability::follows_time(own_clock(), *theirs)) clock_.follow(timestamp);
}

void ClockGuard::remember(core::NodeId peer, core::Hlc timestamp, const ClockState& state) {
  const auto now = clock_.instant();
  const auto ours = clock_.node_time();
  const auto time_ms = timestamp.signed_ms();
  const stability::NodeTime theirs{time_ms, time_ms - at_most(time_ms, state.lead_ms)};
  if (state.has_evidence()) {
    auto& evidence = evidence_[peer];
    evidence.vouched_ms = at_most(theirs.date_ms, state.vouched_ms);
    evidence.epoch_ms = at_most(theirs.date_ms, state.epoch_ms);
  }

  const bool is_first = !heard_.contains(peer);
  auto& heard = heard_[peer];
  const auto date_offset_ms = theirs.date_ms - ours.date_ms;
  if (is_first || std::abs(date_offset_ms - heard.steady_offset_ms) > clock_close_ms) {
    heard.steady_offset_ms = date_offset_ms;
    heard.steady_since = now;
  }
  // Frames stay queued across a suspend, so only timestamps that continue each other count.
  if (!heard.apart_since || std::abs(time_ms - heard.time_at(now).ms) > clock_jump_ms)
    heard.apart_since = now;
  heard.at = now;
  heard.time = theirs;
  heard.state = state;

  // Nodes that are in step have the same date, so one that is earlier has been delayed.
  const auto their_wall_ms = time_ms - at_most(time_ms, state.wall_behind_ms) +
                             at_most(core::Hlc::ms_max, state.wall_ahead_ms);
  const auto least = their_wall_ms - (ours.ms - clock_.ahead_of_wall_ms());
  const auto delay =
      date_offset_ms < -clock_near_ms ? 0 : std::max<std::int64_t>(0, -date_offset_ms);
  heard.wall_offset_ms = std::clamp<std::int64_t>(0, least, least + delay);
}

std::optional<stability::HeardClock> ClockGuard::clock_of(core::NodeId peer) const {
  const auto found = heard_.find(peer);
  if (found == heard_.end()) return std::nullopt;
  const auto& heard = found->second;
  const auto time = heard.time_at(clock_.instant());
  stability::HeardClock theirs{
      .time = time.ms,
      .is_inviter = peer == shared_.options.inviter || shared_.options.is_satellite,
      .steady_for = (heard.at - heard.steady_since) / 1ms,
      .apart_for = (heard.at - heard.apart_since.value_or(heard.at)) / 1ms};
  if (!heard.state.has_date) {
    theirs.date = stability::date_of_release_0_4(own_clock(), time.ms, heard.state.is_synchronised);
    return theirs;
  }
  const auto evidence = evidence_.find(peer);
  if (evidence == evidence_.end()) return std::nullopt;
  // After a large jump, the message with the new evidence may have been lost.
  if (!heard.state.has_evidence() && std::abs(time.date_ms - clock_.date().ms) > clock_near_ms)
    return std::nullopt;
  theirs.date = {.ms = time.date_ms, .epoch_ms = std::min(time.date_ms, evidence->second.epoch_ms)};
  const auto agreed_at = evidence->second.agreed_at;
  theirs.has_agreed_lately =
      agreed_at && (clock_.instant() - *agreed_at) / 1ms < core::limits::clock_source_ms;
  // A datagram from before a correction can arrive after the evidence for that correction.
  if (heard.state.has_source)
    theirs.date.vouched_ms = std::min(time.date_ms, evidence->second.vouched_ms);
  return theirs;
}

void ClockGuard::adopt_date(core::NodeId peer, const stability::Date& date, DateRule rule) {
  const auto later_by = date.ms - clock_.date().ms;
  if (std::abs(later_by) > clock_jump_ms) {
    auto text = fmt::format("this node now uses the date of {}, which is {}{}",
                            shared_.options.is_satellite ? "its upstream" : joining_.name_of(peer),
                            span_text(std::abs(later_by)), later_by > 0 ? " later" : " earlier");
    const bool is_contradicted = clock_.follows_ntp() && rule != DateRule::pause;
    if (is_contradicted) text += ", although NTP disagrees; existing TTLs end that much earlier";
    shared_.out.immediately(
        core::Notice{is_contradicted ? core::Severity::warning : core::Severity::info, "clock",
                     std::move(text)});
  }
  auto taken = date;
  // The kernel of a paused machine still reports NTP, which must not undo this immediately.
  if (rule == DateRule::pause && clock_.date().has_source()) taken.vouched_ms = date.ms;
  clock_.adopt_date(taken);
}

void ClockGuard::confirm_if_in_step(core::NodeId peer, const stability::HeardClock& theirs) {
  if (!stability::are_in_step(own_clock(), theirs)) return;
  // A node that is about to restart must promise nothing more.
  if (shared_.replica.storage.is_renewing()) return;
  if (const auto evidence = evidence_.find(peer); evidence != evidence_.end())
    evidence->second.agreed_at = clock_.instant();
  clock_.share_epoch(theirs.date.epoch_ms);
  if (stability::may_be_confirmed(own_clock())) clock_.confirm();
}

// ---- once a second ------------------------------------------------------------------------------

void ClockGuard::poll() {
  const auto now = clock_.instant();
  heard_.erase_if([&](const auto& one) {
    return now - one.second.at > limits::clock_timestamp_counts_for || !hears(one.first);
  });
  evidence_.erase_if(
      [this](const auto& one) { return !hears(one.first) && !shared_.links.is_up(one.first); });
  told_.erase_if(
      [&](const auto& one) { return now - one.second.at > limits::clock_evidence_pause; });
  rewind_if_due();

  const auto ours = clock_.node_time();
  const bool has_members = joining_.roster().size() > 1 || shared_.options.is_satellite;
  const bool awaits_members =
      has_members && clock_.uptime() < limits::clock_first_timestamp_timeout;
  const bool is_ahead = has_members && ours.lead_ms() > clock_in_step_ms;
  clock_.set_disputed(awaits_members || is_ahead ||
                      std::ranges::any_of(heard_, [&](const auto& one) {
                        return std::abs(one.second.time_at(now).ms - ours.ms) > clock_in_step_ms;
                      }));
  clock_.set_needs_confirmation(has_members && (is_ahead || !clock_.date().has_source()));
  // The members ignore the roster of a joiner whose time is in their future.
  const bool has_lead = ours.lead_ms() > clock_close_ms;
  if (std::exchange(had_lead_, has_lead) && !has_lead && joining_.is_joiner()) {
    for (const auto peer : shared_.links.up()) joining_.on_other_roster(peer);
  }
  // Until it is confirmed again, this node sends no roots, and a metered link may stay silent.
  if (std::exchange(was_confirmed_, clock_.is_confirmed()) && !was_confirmed_) {
    for (const auto peer : shared_.links.up()) ask_for_timestamp(peer);
  }
  ask_for_timestamps();
  update_verdict();
  warn_of_assumed_error();
}

// Without a source, nothing shows whether the hardware clock has been fixed since the last boot.
void ClockGuard::warn_of_assumed_error() {
  if (shared_.options.is_satellite || clock_.date().has_source()) return;
  if (clock_.uptime() < limits::clock_first_timestamp_timeout) return;
  const auto assumed_ms = clock_.node_time().lead_ms() - clock_.ahead_of_wall_ms();
  if (assumed_ms <= clock_jump_ms || std::exchange(has_warned_of_error_, true)) return;
  shared_.out.immediately(core::Notice{
      core::Severity::warning, "clock",
      fmt::format("this node assumes that the clock on this host is still {} ahead; if it is not, "
                  "new TTLs end that much early and writes can lose to older ones, until the node "
                  "reaches a time server or a member",
                  span_text(assumed_ms))});
}

// An earlier date counts only after several timestamps. A metered link could take a minute for
// them, and whatever the node that is ahead writes meanwhile keeps it from going back.
void ClockGuard::ask_for_timestamps() {
  const auto now = clock_.instant();
  if (now < asked_at_ + limits::clock_question_pause) return;
  const auto ours = clock_.node_time();
  for (const auto& [peer, heard] : heard_) {
    if (!heard.apart_since || now > *heard.apart_since + limits::clock_questions_for) continue;
    if (!shared_.links.is_up(peer)) continue;
    asked_at_ = now;
    if (std::abs(heard.time_at(now).date_ms - ours.date_ms) > clock_in_step_ms)
      ask_for_timestamp(peer);
  }
}

void ClockGuard::ask_for_timestamp(core::NodeId peer) {
  if (joining_.hears(peer)) shared_.send_frame(peer, gossip::HeartbeatRequest{});
}

std::int64_t ClockGuard::lead_over(const Heard& heard) const {
  const auto ours = clock_.node_time();
  const auto theirs = heard.time_at(clock_.instant());
  // A delay makes its time look early, too, but does not change its lead.
  return std::min(ours.ms - theirs.ms, ours.lead_ms() - theirs.lead_ms());
}

bool ClockGuard::may_be_off() const {
  if (is_off()) return true;
  // Its stamps never leave it, so its time cannot keep it from replicating.
  if (shared_.options.is_satellite) return false;
  // A lead that is too short to set two nodes apart still delays writes, and ends TTLs early.
  const auto is_behind = [this](const auto& one) { return lead_over(one.second) > clock_jump_ms; };
  if (std::ranges::any_of(heard_, is_behind)) return true;
  if (clock_.is_confirmed()) return false;
  const auto ours = own_clock();
  return std::ranges::any_of(heard_, [&](const auto& one) {
    const auto theirs = clock_of(one.first);
    if (!theirs || std::abs(theirs->time - ours.time) <= clock_in_step_ms) return false;
    return stability::blame(ours, *theirs) == stability::Blame::ours;
  });
}

std::optional<ClockGap> ClockGuard::gap_to(core::NodeId peer) const {
  const auto heard = heard_.find(peer);
  if (heard == heard_.end() || !heard->second.apart_since) return std::nullopt;
  const auto ours = own_clock();
  const auto theirs = clock_of(peer);
  if (!theirs || !stability::are_apart(ours, *theirs)) return std::nullopt;
  const auto blame = stability::blame(ours, *theirs);
  // One wrong time server must not make a hub look wrong that has started later.
  const auto in_step = [this] {
    return std::ranges::count_if(heard_, [](const auto& one) { return !one.second.apart_since; });
  };
  const bool is_ours =
      blame == stability::Blame::ours ||
      (blame == stability::Blame::probably_ours && 2 * in_step() <= std::ssize(heard_));
  return ClockGap{.ms = theirs->time - ours.time,
                  .is_ours = is_ours,
                  .lead_ms = is_ours ? ours.lead() : theirs->lead(),
                  .has_source = (is_ours ? ours.date : theirs->date).has_source()};
}

bool ClockGuard::upholds_verdict(const Heard& heard) const {
  const auto ours = clock_.node_time();
  const auto theirs = heard.time_at(clock_.instant());
  // After a break in a member's timestamps, it takes seconds until the gap counts again.
  if (verdict_ == Verdict::member_is_off) return std::abs(theirs.ms - ours.ms) > clock_in_step_ms;
  if (verdict_ != Verdict::off) return false;
  // The member accepts our latest writes only when it can follow our time.
  return lead_over(heard) > clock_close_ms;
}

void ClockGuard::update_verdict() {
  // The restart ends the lead, so an alarm would announce a wait that does not come.
  if (shared_.replica.storage.is_renewing() || shared_.options.is_satellite) return;
  auto verdict = Verdict::in_step;
  std::string text = "this node's clock no longer disagrees with any member that it hears from";
  for (const auto& [peer, heard] : heard_) {
    const auto gap = gap_to(peer);
    if (shared_.links.is_up(peer)) shared_.links.set_apart(peer, gap.has_value());
    if (!gap || verdict == Verdict::off) continue;
    if (!gap->is_ours && heard.at - *heard.apart_since < limits::clock_warning_after) continue;
    verdict = gap->is_ours ? Verdict::off : Verdict::member_is_off;
    text = gap->text(joining_.name_of(peer)) + "; run starling doctor";
  }
  const auto upholds = [this](const auto& one) { return upholds_verdict(one.second); };
  if (verdict == Verdict::in_step && std::ranges::any_of(heard_, upholds)) return;
  if (std::exchange(verdict_, verdict) == verdict) return;
  const auto severity = verdict == Verdict::off             ? core::Severity::alarm
                        : verdict == Verdict::member_is_off ? core::Severity::warning
                                                            : core::Severity::info;
  shared_.out.immediately(core::Notice{severity, "clock", std::move(text)});
}

// ---- what this node sends -----------------------------------------------------------------------

bool ClockGuard::must_tell_evidence(core::NodeId peer) const {
  const auto heard = heard_.find(peer);
  if (heard == heard_.end()) return true;
  if (!heard->second.state.has_date) return false;
  if (!clock_.is_confirmed() || !heard->second.state.is_confirmed) return true;
  const auto& date = clock_.date();
  if (std::abs(heard->second.time_at(clock_.instant()).date_ms - date.ms) > clock_in_step_ms)
    return true;
  const auto told = told_.find(peer);
  return told == told_.end() || told->second.epoch_ms != date.epoch_ms ||
         told->second.has_source != date.has_source();
}

void ClockGuard::fill_state(Effects& effects) {
  const auto state_for = [this](core::NodeId peer, bool is_introduction) {
    const auto& date = clock_.date();
    const auto lead_ms = clock_.node_time().lead_ms();
    ClockState state{.wall_behind_ms = if_positive(clock_.ahead_of_wall_ms()),
                     .wall_ahead_ms = if_positive(-clock_.ahead_of_wall_ms()),
                     .lead_ms = if_positive(lead_ms),
                     .has_date = true,
                     .has_source = date.has_source(),
                     .is_confirmed = clock_.is_confirmed() && lead_ms <= clock_jump_ms,
                     .is_synchronised = date.has_source() && lead_ms <= clock_jump_ms};
    if (!is_introduction && !must_tell_evidence(peer)) return state;
    state.vouched_ms = date.has_source() ? if_positive(date.vouched_ms) : 0;
    state.epoch_ms = std::max<std::uint64_t>(1, if_positive(date.epoch_ms));
    told_[peer] = {clock_.instant(), date.epoch_ms, date.has_source()};
    return state;
  };
  for (auto& effect : effects) {
    if (auto* const datagram = std::get_if<SendDatagram>(&effect)) {
      datagram->datagram.hlc = clock_.hlc();
      datagram->datagram.clock = state_for(datagram->peer, false);
    } else if (auto* const frame = std::get_if<SendFrame>(&effect)) {
      frame->frame.hlc = clock_.hlc();
      frame->frame.clock = state_for(
          frame->peer, std::holds_alternative<membership::Introduction>(frame->frame.body));
    }
  }
}

// ---- operators ----------------------------------------------------------------------------------

void ClockGuard::on_follow(const LocalFollowClock& request) {
  shared_.out.immediately(Reply{request.reply_to.answer, follow_by_command(request.member)});
}

AdminResult ClockGuard::follow_by_command(const std::string& member) {
  if (shared_.replica.storage.is_renewing()) return {false, "this node is restarting, try again"};
  auto named = joining_.roster().called(member);
  // A joiner hears members that are not in its roster yet.
  if (const auto id = core::from_hex(member); id && heard_.contains({*id})) named.assign(1, {*id});
  if (named.empty()) return {false, "no member is called " + member};
  std::erase_if(named, [this](core::NodeId id) { return !clock_of(id); });
  if (named.empty()) {
    return {false, "this node has not heard from " + member +
                       " lately; choose a connected member from starling members"};
  }
  if (named.size() > 1) return {false, "several members are called " + member + "; use the id"};

  const auto ours = own_clock();
  const auto theirs = *clock_of(named.front());
  if (std::abs(theirs.time - ours.time) <= clock_in_step_ms)
    return {true, "this node's clock already agrees with " + member};
  const auto distance = span_text(std::abs(theirs.time - ours.time));
  if (theirs.time > ours.time) {
    if (theirs.date.ms > ours.date.ms) clock_.adopt_date(theirs.date);
    clock_.follow(core::hlc_of({theirs.time}));
    return {true,
            fmt::format("this node moved its clock {} forward to match {}", distance, member)};
  }
  // After its restart, the node would follow that date again.
  if (ours.wall - theirs.time > clock_near_ms && (ours.follows_ntp || !theirs.date.has_source())) {
    return {false, fmt::format("this host's date is {} ahead of {}; set this host's date first",
                               span_text(ours.wall - theirs.time), member)};
  }
  clock_.adopt_date(theirs.date);
  shared_.replica.writer.save_time();
  go_back_to(theirs.time);
  auto text = fmt::format("this node is moving its clock {} back to match {}", distance, member);
  if (ours.floor <= theirs.time) return {true, text + " and restarting"};
  return {true, text +
                    " and restarting under a new id; to see its writes with future timestamps, run "
                    "starling conflicts rescue list"};
}

std::optional<std::int64_t> ClockGuard::wall_offset_ms(core::NodeId peer) const {
  const auto heard = heard_.find(peer);
  return heard == heard_.end() ? std::nullopt : std::optional{heard->second.wall_offset_ms};
}

}
