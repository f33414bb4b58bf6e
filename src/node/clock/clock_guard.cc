#include "node/clock/clock_guard.h"

#include <algorithm>
#include <string>
#include <variant>

#include "node/limits.h"

namespace starling::node {

void ClockGuard::on_heard(core::NodeId peer, core::Hlc hlc, const core::ClockLead& lead) {
  if (!joining_.hears(peer)) return;
  watch_.on_heard(peer, hlc, lead, clock_.instant());
  // A reading too far ahead does not advance our clock. The watch decides whose clock is wrong.
  static_cast<void>(clock_.observe(hlc));
}

void ClockGuard::on_probe(core::NodeId peer, ClockProbe probe) {
  if (!std::exchange(probe.is_answer, true)) {
    probe.witnesses.clear();
    if (probe.wants_witnesses) probe.witnesses = watch_.witnesses(clock_.hlc(), clock_.instant());
    return out_.at_once(SendFrame{peer, {clock_.hlc(), std::move(probe)}});
  }
  std::erase_if(probe.witnesses, [this](core::NodeId id) {
    return id == shared_.options.id || !joining_.roster().contains(id);
  });
  watch_.on_answer(peer, std::move(probe), clock_.instant());
  if (clock_.is_unjudged()) judge_clock();
}

void ClockGuard::on_introduced(core::NodeId peer, core::Duration uptime) {
  if (joining_.hears(peer)) watch_.on_introduced(peer, uptime > clock_.uptime());
  judge_clock();
}

std::optional<core::Instant> ClockGuard::next_deadline() const {
  const auto judged_at = clock_.started_at() + limits::clock_timeout;
  if (!clock_.is_unjudged() || clock_.instant() >= judged_at) return std::nullopt;
  return judged_at;
}

void ClockGuard::judge_clock() {
  const auto now = clock_.present();
  watch_.keep_only([this](core::NodeId peer) { return joining_.hears(peer); });
  const auto is_linked = [this](core::NodeId peer) { return shared_.links.is_up(peer); };
  for (auto& [peer, probe] : watch_.take_probes(clock_.hlc(), now.instant, is_linked)) {
    out_.at_once(SendFrame{peer, {clock_.hlc(), std::move(probe)}});
  }
  const bool follows_soon = settle_common_clock();
  tracker_.set_lead(std::max(clock_.lead_ms(), watch_.lead_ms_max(now.instant)));
  const auto before = watch_.off_by_ms();
  if (!follows_soon) watch_.judge(clock_.hlc(), now);
  const auto after = watch_.off_by_ms();
  clock_.set_off_by(after);
  // A restarted member may have booted with a wrong clock. Its first write waits for a peer that
  // can judge the clock, but not for long: all others may be away.
  const bool is_unjudged = !watch_.has_met_peer() && joining_.roster().size() > 1 &&
                           now.instant < clock_.started_at() + limits::clock_timeout;
  clock_.set_unjudged(is_unjudged || follows_soon);
  if (after.has_value() != before.has_value()) {
    // Not after_written: the node may write nothing now.
    out_.at_once(core::Notice{
        after ? core::Severity::alarm : core::Severity::info, "clock",
        after ? "this node's clock is " + std::to_string(*after) +
                    " ms off that of its peers: it refuses writes until the clock is right"
              : "this node's clock agrees with its peers again: writes are accepted"});
  }
}

bool ClockGuard::settle_common_clock() {
  using Kind = stability::ClockVerdict::Kind;
  const auto now = clock_.present();
  const auto verdict =
      watch_.vote({.common = core::hlc_of(clock_.common()),
                   .stamped = clock_.hlc(),
                   .has_others = joining_.roster().size() > 1 || joining_.is_joiner(),
                   .is_joiner = joining_.is_joiner(),
                   .lead_ms = static_cast<std::int64_t>(clock_.lead_ms())},
                  now);
  const bool goes_on_with_others = verdict.kind == Kind::go_on && watch_.hears_any(now.instant);
  if (clock_.was_ahead_in_vain(shared_.replica.storage.stability.horizon()) &&
      !goes_on_with_others && verdict.kind != Kind::soon) {
    if (!shared_.replica.begin_renewing()) return false;
    out_.after_synced(RestartProcess{
        shared_.options.name + " restarts because its clock was ahead and has been set back"});
    return false;
  }
  switch (verdict.kind) {
    case Kind::agreed:
    case Kind::unclear:
      return false;
    case Kind::soon:
      return !clock_.are_stamps_far_ahead() && clock_.lead_ms() == 0;
    case Kind::set_aside:
      joining_.on_clock_set_back();
      return false;
    case Kind::go_on:
      clock_.move_common_clock(std::max(verdict.by, clock_.set_back_by_ms()));
      break;
    case Kind::follow:
      clock_.move_common_clock(verdict.by);
      break;
    case Kind::give_way:
      clock_.move_common_clock(-verdict.by);
      break;
  }
  out_.at_once(
      core::Notice{core::Severity::warning, "clock",
                   verdict.kind == Kind::give_way
                       ? "most members were not ahead: this node's stamps follow theirs"
                       : "the clocks of the members were ahead: new writes are stamped " +
                             std::to_string(clock_.lead_ms()) +
                             " ms ahead of this node's clock until real time has caught up"});
  return false;
}

void ClockGuard::fill_lead(Effects& effects) {
  const core::ClockLead lead{.ms = clock_.ahead_of_wall_ms(),
                             .is_common = clock_.lead_ms() > 0 && !joining_.is_joiner() &&
                                          !watch_.is_on_trial(clock_.instant())};
  if (lead.ms <= shared_.options.clock_ahead_ms_max) return;
  for (auto& effect : effects) {
    if (auto* const datagram = std::get_if<SendDatagram>(&effect)) {
      datagram->datagram.lead = lead;
    } else if (auto* const frame = std::get_if<SendFrame>(&effect)) {
      frame->frame.lead = lead;
    }
  }
}

}
