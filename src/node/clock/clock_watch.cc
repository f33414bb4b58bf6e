#include "node/clock/clock_watch.h"

#include <algorithm>

#include "core/hybrid_clock.h"
#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t peers_needed = 3;
// Between two probes of a peer: while a vote is near; while a delay or a wrong clock lasts; else.
constexpr core::Duration probe_pause_least = 2s;
constexpr core::Duration probe_pause_in_doubt = 15s;
constexpr core::Duration probe_pause_most = 10min;
constexpr core::Duration vote_lasts = 30s;
// A peer that seems behind by less needs no probe.
constexpr std::int64_t negligible_ms = 20;
constexpr std::int64_t agreement_ms = 250;

// A reading that matches our clock stands in for a probe. So a later step of our clock shows at
// once, before records age by it.
void bound_by_agreement(PeerClock& clock, core::Hlc ours, core::Instant now) {
  if (clock.offset(ours, now).most) return;
  auto bounded = clock;
  bounded.on_answered(clock.heard_at() - 1ms * negligible_ms);
  const auto least = bounded.offset(ours, now).least;
  if (least >= -negligible_ms && least <= agreement_ms) clock = bounded;
}

std::int64_t distance_of(std::int64_t offset) { return offset < 0 ? -offset : offset; }

}

void ClockWatch::on_heard(core::NodeId peer, core::Hlc theirs, const core::ClockLead& over_wall,
                          core::Instant now) {
  if (heard_.size() >= core::limits::roster_members_max && !heard_.contains(peer)) return;
  auto& heard = heard_[peer];
  const auto before = heard.clock.offset({}, now).least;
  heard.clock.on_heard(theirs, over_wall, now);
  if (distance_of(heard.clock.offset({}, now).least - before) <= 2 * bound_ms_) return;
  // Its clock may have jumped.
  heard.witnesses.clear();
  if (heard.probed_at <= heard.answered_at) heard.probed_at.reset();
}

void ClockWatch::on_answer(core::NodeId peer, ClockProbe answer, core::Instant now) {
  const auto found = heard_.find(peer);
  if (found == heard_.end() || std::cmp_greater(answer.sent_at_ms, now.time_since_epoch() / 1ms))
    return;
  auto& heard = found->second;
  heard.clock.on_answered(core::Instant{1ms * static_cast<std::int64_t>(answer.sent_at_ms)});
  heard.witnesses = std::move(answer.witnesses);
  heard.answered_at = now;
}

std::vector<std::pair<core::NodeId, ClockProbe>> ClockWatch::take_probes(
    core::Hlc ours, core::Instant now, const std::function<bool(core::NodeId)>& is_linked) {
  std::vector<std::pair<core::NodeId, ClockProbe>> probes;
  // A hub hears enough members itself.
  const bool needs_witnesses =
      disputed_since_ && voters(now).size() < limits::small_cluster_members_max;
  bool is_disputed = ahead_since_.has_value();
  for (auto& [peer, heard] : heard_) {
    if (!heard.clock.is_fresh(now)) continue;
    bound_by_agreement(heard.clock, ours, now);
    const auto offset = heard.clock.offset(ours, now);
    const bool differs = distance_of(proven(offset).value_or(0)) > bound_ms_;
    is_disputed |= differs;
    const bool wants_witnesses = differs || needs_witnesses;
    const bool is_vague = offset.most ? *offset.most > bound_ms_ || offset.least < -bound_ms_ / 2
                                      : offset.least < -negligible_ms || disputed_since_;
    if (!wants_witnesses && !is_vague && offset.least >= -negligible_ms) continue;
    const bool is_urgent =
        wants_witnesses ? now < disputed_since_.value_or(now) + vote_lasts : !proven(offset);
    const auto pause = is_urgent                     ? probe_pause_least
                       : wants_witnesses || is_vague ? probe_pause_in_doubt
                                                     : probe_pause_most;
    if ((heard.probed_at && now < *heard.probed_at + pause) || !is_linked(peer)) continue;
    heard.probed_at = now;
    probes.emplace_back(
        peer, ClockProbe{.sent_at_ms = static_cast<std::uint64_t>(now.time_since_epoch() / 1ms),
                         .wants_witnesses = wants_witnesses});
  }
  disputed_since_ = is_disputed ? disputed_since_.value_or(now) : std::optional<core::Instant>{};
  return probes;
}

std::vector<core::NodeId> ClockWatch::witnesses(core::Hlc ours, core::Instant now) const {
  std::vector<core::NodeId> ids;
  for (const auto& [peer, heard] : heard_) {
    const auto [least, most] = heard.clock.offset(ours, now);
    if (!heard.clock.is_fresh(now) || least < -bound_ms_ || !most || *most > bound_ms_) continue;
    ids.push_back(peer);
    if (ids.size() == ClockProbe::witnesses_max) break;
  }
  return ids;
}

std::vector<std::pair<core::NodeId, std::size_t>> ClockWatch::voters(core::Instant now) const {
  // Until then only the peers of one side may have answered.
  const bool counts_witnesses = disputed_since_ && now >= *disputed_since_ + 2 * probe_pause_least;
  std::set<core::NodeId> counted;
  const auto is_new = [&](core::NodeId id) {
    const auto direct = heard_.find(id);
    return (direct == heard_.end() || !direct->second.clock.is_fresh(now)) &&
           counted.insert(id).second;
  };
  std::vector<std::pair<core::NodeId, std::size_t>> found;
  for (const auto& [peer, heard] : heard_) {
    if (!heard.clock.is_fresh(now)) continue;
    auto& votes = found.emplace_back(peer, 1).second;
    if (!counts_witnesses || now > heard.answered_at + 2 * probe_pause_in_doubt) continue;
    votes += static_cast<std::size_t>(std::ranges::count_if(heard.witnesses, is_new));
  }
  return found;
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
  awaits_elder_ = false;
  for (const auto elder : elders_) {
    const auto heard = heard_.find(elder);
    if (heard == heard_.end() || !heard->second.clock.is_fresh(now)) continue;
    const auto offset = offset_ms(elder, ours, now);
    awaits_elder_ |= !offset;
    if (!offset) continue;
    if (distance_of(*offset) <= bound_ms_) {
      awaits_elder_ = false;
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
  for (const auto& [peer, votes] : voters(now)) {
    const auto& clock = heard_.at(peer).clock;
    // A member that fell silent earlier cannot tell whether our clock was ahead alone.
    if (ahead_since_ && clock.heard_at() < *ahead_since_) continue;
    const auto offset = clock.offset(common, now);
    const auto of_common = proven(offset);
    const auto of_wall = proven(clock.wall_offset(wall, now));
    if (!of_common || !of_wall) continue;
    // A node that gives way must go back all the way.
    members.insert(members.end(), votes,
                   {.common = *of_common < -bound_ms_ ? offset.least : *of_common,
                    .wall = *of_wall,
                    .has_lead = clock.over_wall().is_common});
  }
  return members;
}

std::uint64_t ClockWatch::lead_ms_max(core::Instant now) const {
  std::uint64_t most = 0;
  for (const auto& [peer, heard] : heard_) {
    if (heard.clock.is_fresh(now)) most = std::max(most, heard.clock.over_wall().ms);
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

// The point of the interval that is nearest to our clock.
std::optional<std::int64_t> ClockWatch::proven(const PeerClock::Offset& offset) const {
  if (offset.most) return std::clamp<std::int64_t>(0, offset.least, *offset.most);
  if (offset.least < -bound_ms_ / 2) return std::nullopt;
  return std::max<std::int64_t>(offset.least, 0);
}

std::optional<std::int64_t> ClockWatch::offset_ms(core::NodeId peer, core::Hlc ours,
                                                  core::Instant now) const {
  const auto found = heard_.find(peer);
  if (found == heard_.end()) return std::nullopt;
  return proven(found->second.clock.offset(ours, now));
}

std::optional<std::int64_t> ClockWatch::wall_offset_ms(core::NodeId peer, core::Hlc ours,
                                                       core::Instant now) const {
  const auto found = heard_.find(peer);
  if (found == heard_.end()) return std::nullopt;
  return proven(found->second.clock.wall_offset(ours, now));
}

std::optional<std::int64_t> ClockWatch::median_ms(core::Hlc ours, core::Instant now) const {
  std::vector<std::int64_t> offsets;
  for (const auto& [peer, votes] : voters(now)) {
    offsets.insert(offsets.end(), votes, offset_ms(peer, ours, now).value_or(0));
  }
  if (offsets.size() < peers_needed) return std::nullopt;
  const auto middle = offsets.begin() + static_cast<std::ptrdiff_t>(offsets.size() / 2);
  std::ranges::nth_element(offsets, middle);
  return *middle;
}

}
