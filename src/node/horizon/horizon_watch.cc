#include "node/horizon/horizon_watch.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <utility>

#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

constexpr std::chrono::minutes look_interval_max{1};

// Acknowledgements move in steps, and they and the frontiers each need time to spread.
std::chrono::seconds usual_wait(const HorizonWatch::Observation& observation) {
  return std::chrono::seconds{4 * observation.step_seconds};
}

std::chrono::seconds lag_between(core::Cut earlier, core::Cut later) {
  return std::chrono::seconds{later.second - std::min(earlier, later).second};
}

HorizonWatch::Member least_acknowledged(const HorizonWatch::Observation& observation) {
  return std::ranges::min(observation.members, {}, &HorizonWatch::Member::acknowledged);
}

HorizonWatch::Member least_frontier(const HorizonWatch::Observation& observation) {
  const auto is_other = [&](const auto& member) { return member.id != observation.self; };
  return std::ranges::min(observation.members | std::views::filter(is_other), {},
                          &HorizonWatch::Member::frontier);
}

bool is_unusual(core::Duration wait, const HorizonWatch::Observation& observation) {
  const auto usual = usual_wait(observation);
  // A small cluster knows its frontiers to the second, so an absent member shows sooner.
  const bool is_member_missing =
      observation.members.size() - 1 <= core::limits::small_cluster_peers_max &&
      lag_between(least_frontier(observation).frontier, observation.newest) > usual / 2;
  return wait > (is_member_missing ? usual / 2 : usual);
}

HorizonWatch::Held holder_of(const HorizonWatch::Observation& observation, core::Instant since) {
  const auto least_known = least_frontier(observation);
  const auto slowest = least_acknowledged(observation);
  // While a member is away, the acknowledgements of all others stop just below its frontier.
  const bool is_missing_data =
      lag_between(least_known.frontier, observation.newest) > usual_wait(observation) ||
      lag_between(slowest.acknowledged, least_known.frontier) < usual_wait(observation) / 2;
  if (!is_missing_data) return {slowest.id, slowest.acknowledged, since};
  // A member that is present is not to blame if this node cannot store its records.
  const bool is_own_fault =
      observation.is_frozen || (observation.is_short_of_space && !least_known.is_away);
  return {is_own_fault ? observation.self : least_known.id, least_known.frontier, since};
}

}

void HorizonWatch::look(const Observation& observation, core::Instant now) {
  const bool was_paused = now - std::exchange(looked_at_, now) > look_interval_max;
  if (!waiting_since_ || was_paused) waiting_since_ = now;
  if (observation.is_waited_for && observation.members.size() > 1) {
    const auto lag = lag_between(least_acknowledged(observation).acknowledged, observation.newest);
    // Compared in seconds: the age of cut 0 may not fit into a Duration.
    if (lag <= std::chrono::floor<std::chrono::seconds>(now - *waiting_since_))
      waiting_since_ = now - lag;
  } else {
    waiting_since_.reset();
  }

  if (waiting_since_ && is_unusual(now - *waiting_since_, observation)) {
    held_ = holder_of(observation, *waiting_since_);
  } else {
    held_.reset();
    logged_at_.reset();
  }
}

bool HorizonWatch::take_due(core::Instant now) {
  if (!held_ || now < held_->since + core::limits::horizon_held_logged_after) return false;
  if (logged_at_ && now < *logged_at_ + limits::horizon_held_logged_again) return false;
  logged_at_ = now;
  return true;
}

}
