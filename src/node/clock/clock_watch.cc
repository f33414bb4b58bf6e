#include "node/clock/clock_watch.h"

#include <algorithm>

#include "core/hybrid_clock.h"
#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

constexpr core::Duration fresh_for = std::chrono::seconds{10};
constexpr std::size_t peers_needed = 3;
// Without datagrams, a reading that is behind those of the last minutes counts as one that has
// waited on its link.
constexpr core::Duration waited_for_most = std::chrono::minutes{10};
constexpr std::int64_t jitter_ms = 100;

std::int64_t distance_of(std::int64_t offset) { return offset < 0 ? -offset : offset; }

std::int64_t lead_of(core::Hlc hlc, core::Instant now) {
  const auto steady = std::chrono::duration_cast<std::chrono::milliseconds>(now.time_since_epoch());
  return static_cast<std::int64_t>(hlc.ms()) - steady.count();
}

}

void ClockWatch::on_heard(core::NodeId peer, core::Hlc theirs, const core::ClockLead& over_wall,
                          core::Instant now, bool may_have_waited) {
  auto lead = lead_of(theirs, now);
  const auto found = heard_.find(peer);
  const auto datagram_at = !may_have_waited        ? now
                           : found == heard_.end() ? core::Instant{}
                                                   : found->second.datagram_at;
  if (found == heard_.end()) {
    if (heard_.size() < core::limits::roster_members_max) {
      heard_.emplace(peer, Heard{lead, lead, now, now, over_wall, now, datagram_at});
    }
    return;
  }
  auto& heard = found->second;
  // The peer has given way to others: what it showed before says nothing about its clock now.
  if (over_wall.ms + std::uint64_t{jitter_ms} < heard.over_wall.ms) {
    heard = {lead, lead, now, now, over_wall, now, datagram_at};
    return;
  }
  heard.over_wall = over_wall;
  const auto known = std::max(heard.lead, heard.lead_before);
  if (lead >= known - jitter_ms) {
    heard.shown_at = now;
  } else if (now - datagram_at > fresh_for && now - heard.shown_at <= waited_for_most) {
    lead = known;
  }
  heard.datagram_at = datagram_at;
  const auto shown_at = heard.shown_at;
  if (now - heard.last > fresh_for) {
    heard = {lead, lead, now, now, over_wall, shown_at, datagram_at};
  } else if (now - heard.since > fresh_for) {
    heard = {lead, heard.lead, now, now, over_wall, shown_at, datagram_at};
  } else {
    heard.lead = std::max(heard.lead, lead);
    heard.last = now;
  }
}

void ClockWatch::on_introduced(core::NodeId peer, bool has_run_for_longer) {
  has_met_peer_ = true;
  if (has_run_for_longer && !is_confirmed_) elders_.insert(peer);
}

void ClockWatch::keep_only(const std::function<bool(core::NodeId)>& counts) {
  heard_.erase_if([&](const auto& entry) { return !counts(entry.first); });
  std::erase_if(elders_, [&](core::NodeId elder) { return !counts(elder); });
}

std::optional<std::int64_t> ClockWatch::doubt_of_elders(core::Hlc ours, core::Instant now) {
  std::optional<std::int64_t> doubt;
  for (const auto elder : elders_) {
    const auto heard = heard_.find(elder);
    if (heard == heard_.end() || now - heard->second.last > fresh_for) continue;
    const auto offset = *offset_ms(elder, ours, now);
    if (distance_of(offset) <= bound_ms_) {
      is_confirmed_ = true;
      elders_.clear();
      return std::nullopt;
    }
    doubt = offset;
  }
  return doubt;
}

void ClockWatch::judge(core::Hlc ours, core::Now now) {
  auto off_by = doubt_of_elders(ours, now.instant);
  if (!off_by) off_by = median_ms(ours, now.instant);
  const auto bound = off_by_ms_ ? bound_ms_ / 2 : bound_ms_;
  if (!off_by || distance_of(*off_by) <= bound) off_by = wall_off_by(ours, now);
  off_by_ms_.reset();
  if (off_by) off_by_ms_ = static_cast<std::uint64_t>(distance_of(*off_by));
}

std::optional<std::int64_t> ClockWatch::wall_off_by(core::Hlc ours, core::Now now) {
  const auto members = heard_lately(now.instant, ours, core::hlc_of(now.wall));
  const auto off_by = stability::wall_off_by(members, bound_ms_);
  if (!off_by) {
    walls_differ_since_.reset();
    return std::nullopt;
  }
  if (!walls_differ_since_) walls_differ_since_ = now.instant;
  const bool is_certain = now.instant - *walls_differ_since_ > limits::clocks_differ_timeout;
  return is_certain ? off_by : std::nullopt;
}

// ---- whose clock was wrong ----------------------------------------------------------------------

std::vector<stability::HeardClock> ClockWatch::heard_lately(core::Instant now, core::Hlc common,
                                                            core::Hlc wall) const {
  std::vector<stability::HeardClock> members;
  for (const auto& [peer, heard] : heard_) {
    if (now - heard.last > fresh_for) continue;
    // A member that fell silent earlier cannot tell whether our clock was ahead alone.
    if (ahead_since_ && heard.last < *ahead_since_) continue;
    members.push_back({.common = *offset_ms(peer, common, now),
                       .wall = *wall_offset_ms(peer, wall, now),
                       .has_lead = heard.over_wall.is_common});
  }
  return members;
}

std::uint64_t ClockWatch::lead_ms_max(core::Instant now) const {
  std::uint64_t most = 0;
  for (const auto& [peer, heard] : heard_) {
    if (now - heard.last <= fresh_for) most = std::max(most, heard.over_wall.ms);
  }
  return most;
}

stability::ClockVerdict ClockWatch::vote(const Ours& ours, core::Now now) {
  using Kind = stability::ClockVerdict::Kind;
  const auto [instant, wall] = now;
  if (!started_at_) started_at_ = instant;
  const auto ahead_ms = ours.stamped.ms() - std::min(ours.stamped.ms(), ours.common.ms());
  if (ahead_ms <= core::limits::clock_wait_ms_max) {
    ahead_since_.reset();
    was_right_ = true;
  } else if (!ahead_since_) {
    ahead_since_ = instant;
  }
  const auto members = heard_lately(instant, ours.common, core::hlc_of(wall));
  const bool is_tried = is_on_trial(instant) || ours.is_joiner;
  auto verdict = stability::vote({.stamped = static_cast<std::int64_t>(ahead_ms),
                                  .lead = ours.lead_ms,
                                  .is_on_trial = is_tried,
                                  .was_set_back = was_right_},
                                 members, bound_ms_);
  // A clock that was thousands of years ahead leaves no room above its stamps.
  const auto end = static_cast<std::int64_t>(ours.common.ms()) + verdict.by;
  const bool has_room = end < static_cast<std::int64_t>(core::Hlc::ms_max / 2);
  if (verdict.kind == Kind::go_on && !has_room) verdict.kind = Kind::set_aside;
  if (verdict.kind == Kind::follow && !has_room) verdict.kind = Kind::agreed;
  if (verdict.kind != Kind::give_way) outvoted_since_.reset();
  const auto shares_ours = [&](const stability::HeardClock& one) {
    return distance_of(one.common) <= bound_ms_;
  };
  const auto after = [&](bool is_certain) {
    return is_certain ? verdict : stability::ClockVerdict{Kind::soon};
  };
  switch (verdict.kind) {
    case Kind::agreed:
      // Others were ahead as far, and no majority of the members was not.
      if (std::ranges::any_of(members, shares_ours)) trial_until_.reset();
      break;
    case Kind::unclear:
    case Kind::soon:
      break;
    case Kind::go_on: {
      const bool is_alone = members.empty() && ours.has_others;
      const bool is_certain = !is_alone || instant - *ahead_since_ >= limits::clock_vote_timeout;
      trial_until_.reset();
      if (is_alone && is_certain) trial_until_ = instant + limits::clock_vote_trial;
      return after(is_certain);
    }
    case Kind::set_aside:
      return after(instant - *ahead_since_ >= limits::clock_vote_timeout);
    case Kind::follow:
      return after(instant - *started_at_ >= limits::clock_vote_timeout);
    case Kind::give_way:
      if (!outvoted_since_) outvoted_since_ = instant;
      return after(instant - *outvoted_since_ >=
                   (is_tried ? limits::clock_vote_timeout : limits::clock_outvoted_timeout));
  }
  return verdict;
}

std::optional<std::int64_t> ClockWatch::offset_ms(core::NodeId peer, core::Hlc ours,
                                                  core::Instant now) const {
  const auto found = heard_.find(peer);
  if (found == heard_.end()) return std::nullopt;
  return std::max(found->second.lead, found->second.lead_before) - lead_of(ours, now);
}

std::optional<std::int64_t> ClockWatch::wall_offset_ms(core::NodeId peer, core::Hlc ours,
                                                       core::Instant now) const {
  auto offset = offset_ms(peer, ours, now);
  if (offset) *offset -= static_cast<std::int64_t>(heard_.at(peer).over_wall.ms);
  return offset;
}

std::optional<std::int64_t> ClockWatch::median_ms(core::Hlc ours, core::Instant now) const {
  std::vector<std::int64_t> offsets;
  for (const auto& [peer, heard] : heard_) {
    if (now - heard.last <= fresh_for) offsets.push_back(*offset_ms(peer, ours, now));
  }
  if (offsets.size() < peers_needed) return std::nullopt;
  const auto middle = offsets.begin() + static_cast<std::ptrdiff_t>(offsets.size() / 2);
  std::ranges::nth_element(offsets, middle);
  return *middle;
}

}
