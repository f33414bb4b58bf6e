#include "node/clock/clock_guard.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "core/hex.h"
#include "node/limits.h"

namespace starling::node {
namespace {

using stability::are_near;

std::int64_t difference_ms(core::Hlc one, core::Hlc other) {
  return static_cast<std::int64_t>(one.ms()) - static_cast<std::int64_t>(other.ms());
}

std::int64_t magnitude(std::int64_t ms) { return std::max(ms, -ms); }

bool is_jump(std::int64_t ms) { return std::cmp_greater(ms, core::limits::clock_jump_ms); }

std::string seconds_text(std::int64_t ms) { return std::to_string(magnitude(ms) / 1000) + " s"; }

}

core::Hlc ClockGuard::Heard::reading_at(core::Instant now) const {
  const auto passed_ms = (now - at) / std::chrono::milliseconds{1};
  return core::hlc_of({static_cast<std::int64_t>(reading.ms()) + passed_ms});
}

bool ClockGuard::Heard::is_apart() const {
  return far_since && at - *far_since >= limits::clock_apart_after;
}

void ClockGuard::on_wall_checked(const WallClockChecked& check) {
  const auto before = std::exchange(error_bound_, check.error_bound);
  if (!check.is_synchronised) return synchronised_at_.reset();
  const auto last = std::exchange(synchronised_at_, clock_.present());
  const bool has_fallen = last && last->instant >= clock_.resumed_at() && error_bound_ < before;
  if (!last || has_fallen || error_bound_ == core::Duration{}) ntp_seen_at_ = clock_.instant();
}

// A check says nothing about a wall clock that has jumped forward since.
bool ClockGuard::is_wall_synchronised() const {
  if (!synchronised_at_) return false;
  const auto now = clock_.present();
  const auto passed_ms = (now.instant - synchronised_at_->instant) / std::chrono::milliseconds{1};
  return !is_jump(now.wall.ms - synchronised_at_->wall.ms - passed_ms);
}

stability::OwnClock ClockGuard::own_clock() const {
  const auto set_back_ms = clock_.set_back_ms();
  const bool was_set_back =
      set_back_ms > 0 && clock_.lead_ms() - set_back_ms <= core::limits::clock_follow_ms_max;
  return {.reading = clock_.hlc(),
          .wall = core::hlc_of(clock_.present().wall),
          .confirmed_at = clock_.confirmed_at(),
          .is_confirmed = clock_.is_confirmed(),
          .has_met_synchronised = has_met_synchronised_,
          .is_joiner = joining_.is_joiner(),
          .is_wall_synchronised = is_wall_synchronised(),
          .was_wall_set_back = was_set_back};
}

void ClockGuard::on_heard(core::NodeId peer, core::Hlc reading, const ClockState& state) {
  if (!joining_.hears(peer)) return;
  const auto now = clock_.instant();
  const auto ours = own_clock();
  auto& heard = heard_[peer];
  const auto their_wall = core::Hlc::from_ms(reading.ms() - std::min(reading.ms(), state.lead_ms));
  const stability::HeardClock theirs{.reading = reading,
                                     .wall = their_wall,
                                     .is_confirmed = state.is_confirmed,
                                     .is_inviter = peer == shared_.options.inviter,
                                     .is_synchronised = state.is_synchronised,
                                     .has_kept_time = state.has_kept_time};
  if (stability::follows(ours, theirs)) {
    follow(peer, reading);
    has_met_synchronised_ |= state.is_synchronised;
    heard.far_since.reset();
  } else if (!heard.far_since ||
             is_jump(magnitude(difference_ms(reading, heard.reading_at(now))))) {
    heard.far_since = now;
    clock_.set_disputed(true);
  }
  heard.reading = reading;
  heard.at = now;

  // Nodes that follow each other have the same time, so a reading below ours has been delayed.
  const auto least = difference_ms(their_wall, ours.wall);
  const auto delay = heard.is_apart() ? 0 : difference_ms(std::max(ours.reading, reading), reading);
  heard.wall_offset_ms = std::clamp<std::int64_t>(0, least, least + delay);

  if (heard.is_apart() && stability::must_go_back(ours, reading)) go_back_to(reading);
}

void ClockGuard::on_introduced(core::Hlc reading) {
  if (are_near(clock_.hlc(), reading)) clock_.follow(reading);
}

void ClockGuard::follow(core::NodeId peer, core::Hlc reading) {
  if (const auto ahead_ms = difference_ms(reading, clock_.hlc()); is_jump(ahead_ms)) {
    auto text = "this node now follows the clock of " + name_of(peer) + ", which is " +
                seconds_text(ahead_ms) + " ahead";
    const bool is_wrong = is_wall_synchronised() && !are_near(reading, clock_.hlc());
    if (is_wrong) text += ", although NTP disagrees; existing TTLs will expire that much earlier";
    shared_.out.at_once(core::Notice{is_wrong ? core::Severity::warning : core::Severity::info,
                                     "clock", std::move(text)});
  }
  if (!clock_.is_confirmed() || !are_near(reading, clock_.hlc())) agreed_.clear();
  agreed_.insert(peer);
  clock_.follow(reading);
  clock_.confirm();
}

void ClockGuard::go_back_to(core::Hlc reading) {
  const auto right = std::max(reading, core::hlc_of(clock_.present().wall));
  joining_.set_clock_back(core::Hlc::from_ms(right.ms() + limits::set_aside_margin_ms));
}

void ClockGuard::on_follow(const LocalFollowClock& request) {
  shared_.out.at_once(Reply{request.reply_to.answer, follow_by_command(request.member)});
}

AdminResult ClockGuard::follow_by_command(const std::string& member) {
  if (shared_.replica.storage.is_renewing()) return {false, "this node is restarting, try again"};
  auto named = joining_.roster().called(member);
  // A joiner hears members that are not in its roster yet.
  if (const auto id = core::from_hex(member); id && heard_.contains({*id})) named.assign(1, {*id});
  if (named.empty()) return {false, "no member is called " + member};
  std::erase_if(named, [this](core::NodeId id) { return !heard_.contains(id); });
  if (named.empty()) {
    return {false, "this node has not heard from " + member +
                       " in the last minute; choose a connected member from starling members"};
  }
  if (named.size() > 1) return {false, "several members are called " + member + "; use the id"};

  const auto theirs = heard_.at(named.front()).reading_at(clock_.instant());
  if (are_near(clock_.hlc(), theirs))
    return {true, "this node's clock already agrees with " + member};
  const auto distance = seconds_text(difference_ms(theirs, clock_.hlc()));
  if (theirs > clock_.hlc()) {
    follow(named.front(), theirs);
    return {true, "this node moved its clock " + distance + " forward to match " + member};
  }
  const auto wall = core::hlc_of(clock_.present().wall);
  if (wall > theirs && !are_near(wall, theirs)) {
    return {false,
            "this host's date is " + seconds_text(difference_ms(wall, theirs)) + " ahead of " +
                member +
                ", and a node's clock cannot run behind its host's; set this host's date first"};
  }
  go_back_to(theirs);
  return {true, "this node is moving its clock " + distance + " back to match " + member +
                    " and restarting under a new id; to see its writes with future timestamps, run "
                    "starling conflicts rescue list"};
}

void ClockGuard::poll() {
  const auto now = clock_.instant();
  heard_.erase_if([&](const auto& one) {
    return now - one.second.at > limits::clock_reading_counts_for || !joining_.hears(one.first);
  });
  const bool awaits_members =
      joining_.roster().size() > 1 && clock_.uptime() < limits::clock_first_reading_timeout;
  clock_.set_disputed(awaits_members || std::ranges::any_of(heard_, [&](const auto& one) {
                        return !are_near(clock_.hlc(), one.second.reading_at(now));
                      }));
  clock_.set_needs_confirmation(joining_.roster().size() > 1 && !is_synchronised());

  const auto apart = std::ranges::find_if(
      heard_, [this](const auto& one) { return apart_ms(one.first).has_value(); });
  if (has_alarm_ == (apart != heard_.end())) return;
  has_alarm_ = !has_alarm_;
  if (!has_alarm_) {
    return shared_.out.at_once(core::Notice{
        core::Severity::info, "clock", "this node's clock no longer disagrees with any member's"});
  }
  const auto ms = *apart_ms(apart->first);
  shared_.out.at_once(core::Notice{
      core::Severity::alarm, "clock",
      "this node's time is " + seconds_text(ms) + (ms < 0 ? " ahead of" : " behind") + " that of " +
          name_of(apart->first) +
          "; their data will differ until the wrong date is corrected; run starling doctor"});
}

// After a suspend the date comes from the real-time clock, whatever the kernel still reports.
bool ClockGuard::is_synchronised() const {
  return is_wall_synchronised() && ntp_seen_at_ >= clock_.resumed_at() &&
         clock_.lead_ms() <= core::limits::clock_follow_ms_max;
}

void ClockGuard::fill_state(Effects& effects) const {
  const auto state_for = [&](core::NodeId peer) {
    return ClockState{.lead_ms = clock_.lead_ms(),
                      .is_confirmed = clock_.is_confirmed(),
                      .is_synchronised = is_synchronised(),
                      .has_kept_time = clock_.is_confirmed() && agreed_.contains(peer)};
  };
  for (auto& effect : effects) {
    if (auto* const datagram = std::get_if<SendDatagram>(&effect)) {
      datagram->datagram.hlc = clock_.hlc();
      datagram->datagram.clock = state_for(datagram->peer);
    } else if (auto* const frame = std::get_if<SendFrame>(&effect)) {
      frame->frame.hlc = clock_.hlc();
      frame->frame.clock = state_for(frame->peer);
    }
  }
}

std::optional<std::int64_t> ClockGuard::apart_ms(core::NodeId peer) const {
  const auto heard = heard_.find(peer);
  if (heard == heard_.end() || !heard->second.is_apart()) return std::nullopt;
  const auto theirs = heard->second.reading_at(clock_.instant());
  if (are_near(clock_.hlc(), theirs)) return std::nullopt;
  return difference_ms(theirs, clock_.hlc());
}

std::optional<std::int64_t> ClockGuard::wall_offset_ms(core::NodeId peer) const {
  const auto heard = heard_.find(peer);
  return heard == heard_.end() ? std::nullopt : std::optional{heard->second.wall_offset_ms};
}

std::string ClockGuard::name_of(core::NodeId peer) const {
  const auto* const contact = joining_.roster().find(peer);
  return contact != nullptr && !contact->name.empty() ? contact->name : core::to_text(peer);
}

}
