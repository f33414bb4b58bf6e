#include "stability/clock_rules.h"

#include <algorithm>

#include "core/guards.h"
#include "core/limits.h"
#include "stability/limits.h"

namespace starling::stability {
namespace {

using core::limits::clock_close_ms;
using core::limits::clock_near_ms;
using limits::clock_in_step_ms;

bool is_within(std::int64_t distance, std::int64_t one, std::int64_t other) {
  return std::abs(one - other) <= distance;
}

DateRule rule_if(bool condition, DateRule rule) { return condition ? rule : DateRule::keep; }

bool is_no_delay(const OwnClock& ours, const HeardClock& theirs) {
  return theirs.date.ms >= ours.date.ms - clock_close_ms ||
         theirs.steady_for >= limits::clock_steady_ms;
}

// Without NTP, nothing tells a host that was off from one that is ahead, except their epochs.
bool may_catch_up(const OwnClock& ours, const HeardClock& theirs) {
  if (ours.is_joiner) return true;
  // One of the two may be about to hear from NTP, or from a member that has.
  if (theirs.apart_for < clock_in_step_ms) return false;
  // This node cannot have been off for much longer than the member has been running.
  if (theirs.date.ms - ours.time > theirs.date.age_ms() + limits::clock_catch_up_ms) return false;
  const auto seniority = theirs.date.age_ms() - ours.date.age_ms();
  // A host without a real-time clock waits, too: it cannot tell whether the member is ahead.
  const auto needed =
      ours.expects_source ? limits::clock_seniority_ms : -limits::clock_seniority_ms;
  return core::meets(core::Guard::ahead_alone, seniority > needed);
}

bool is_correction(const OwnClock& ours, const HeardClock& theirs) {
  if (ours.is_confirmed) return false;
  if (!core::meets(core::Guard::ahead_together, theirs.date.ms >= ours.confirmed_at)) return false;
  return theirs.date.ms < ours.date.ms - clock_near_ms &&
         is_within(clock_near_ms, theirs.date.ms, ours.wall) && is_no_delay(ours, theirs);
}

}

DateRule decide_date(const OwnClock& ours, const HeardClock& theirs) {
  using enum DateRule;
  const auto later_by = theirs.date.ms - ours.date.ms;
  const auto ahead_by = theirs.date.ms - ours.time;
  const bool have_source = ours.date.has_source();
  const bool has_source = theirs.date.has_source();

  const bool is_invited = ours.is_joiner && theirs.is_inviter && (has_source || !have_source);
  if (is_invited && later_by > clock_near_ms) return inviter;

  // Months of drift could add up to this much, too.
  const bool have_run_together =
      theirs.date.epoch_ms == ours.date.epoch_ms && theirs.has_agreed_lately;
  if (have_run_together && std::abs(later_by) > clock_near_ms) return rule_if(later_by > 0, pause);

  if (have_source != has_source) {
    const bool is_plausible = ours.is_joiner || ahead_by <= limits::clock_source_jump_ms_max;
    return rule_if(has_source && is_plausible && is_no_delay(ours, theirs), source);
  }

  if (have_source && std::abs(later_by) <= clock_close_ms) {
    if (ours.follows_ntp) return keep;
    // Of two messages with the same evidence, the later date was delayed less.
    if (theirs.date.vouched_ms == ours.date.vouched_ms) return rule_if(later_by > 0, fresher);
    return rule_if(theirs.date.vouched_ms > ours.date.vouched_ms, fresher);
  }

  if (later_by > 0 && ahead_by <= clock_near_ms) return nearby;
  if (have_source) return keep;
  if (later_by > 0) return rule_if(may_catch_up(ours, theirs), catch_up);
  return rule_if(is_correction(ours, theirs), correction);
}

// Such a member cannot go back. If it is only a little ahead, the others have to follow it.
Date date_of_release_0_4(const OwnClock& ours, std::int64_t time, bool is_synchronised) {
  const auto ahead_by = time - ours.time;
  const bool is_nearby =
      ours.date.has_source() && -clock_close_ms <= ahead_by && ahead_by <= clock_near_ms;
  return {.ms = time, .vouched_ms = is_synchronised || is_nearby ? time : 0, .epoch_ms = time};
}

bool follows_time(const OwnClock& ours, const HeardClock& theirs) {
  if (!is_within(clock_near_ms, ours.date.ms, theirs.date.ms)) return false;
  // The inviter's lead may be that of the whole cluster.
  if (ours.is_joiner && theirs.is_inviter && (theirs.date.has_source() || !ours.date.has_source()))
    return true;
  // Hosts that were ahead together stay in step, but their lead spreads to no other host.
  return theirs.time - ours.time <= std::max(clock_close_ms, ours.lead());
}

bool are_in_step(const OwnClock& ours, const HeardClock& theirs) {
  return is_within(clock_in_step_ms, ours.time, theirs.time) &&
         is_within(clock_near_ms, ours.date.ms, theirs.date.ms);
}

// Two hosts that boot with the same wrong date give NTP a minute to correct them.
bool may_be_confirmed(const OwnClock& ours) {
  if (ours.is_confirmed || ours.date.has_source() || !ours.expects_source) return true;
  const bool could_go_back = ours.time - ours.floor > clock_in_step_ms;
  return !could_go_back || ours.date.age_ms() >= clock_in_step_ms;
}

bool are_apart(const OwnClock& ours, const HeardClock& theirs) {
  if (theirs.apart_for < limits::clock_steady_ms) return false;
  const auto ahead_by = theirs.time - ours.time;
  if (ahead_by >= -clock_in_step_ms) return ahead_by > clock_in_step_ms;
  // A member that was only a few minutes behind would have taken our date.
  return ahead_by < -clock_near_ms || ours.lead() > clock_in_step_ms;
}

Blame blame(const OwnClock& ours, const HeardClock& theirs) {
  if (!is_within(core::limits::clock_jump_ms, ours.lead(), theirs.lead()))
    return ours.lead() > theirs.lead() ? Blame::ours : Blame::theirs;
  if (ours.date.has_source() != theirs.date.has_source())
    return theirs.date.has_source() ? Blame::ours : Blame::theirs;
  const bool is_older = ours.date.age_ms() > theirs.date.age_ms() + core::limits::clock_jump_ms;
  return is_older ? Blame::theirs : Blame::probably_ours;
}

bool should_rewind(const OwnClock& ours) {
  if (ours.is_confirmed) return false;
  // A restart closes all connections and discards the history, so it has to end most of the wait.
  const auto gain = ours.time - std::max(ours.date.ms, ours.floor);
  return gain > clock_in_step_ms && 2 * gain > ours.lead();
}

bool must_set_aside(const OwnClock& ours, const HeardClock& theirs) {
  if (ours.lead() <= core::limits::clock_lead_ms_max || !are_apart(ours, theirs)) return false;
  return is_within(clock_near_ms, theirs.time, ours.date.ms) &&
         core::meets(core::Guard::ahead_together, theirs.time >= ours.confirmed_at);
}

}
