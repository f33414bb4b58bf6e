#include "node/horizon/horizon_watch.h"

#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

bool is_late(core::Cut known, const HorizonWatch::Observation& observation) {
  return known.second + observation.usual_lag < observation.newest.second;
}

// The member that holds the horizon back, without the time.
std::optional<HorizonWatch::Held> holder_of(const HorizonWatch::Observation& observation) {
  if (!observation.is_waited_for || observation.members.size() < 2) return std::nullopt;
  const HorizonWatch::Member* least_known = nullptr;
  const HorizonWatch::Member* least_said = nullptr;
  for (const auto& member : observation.members) {
    if (member.id != observation.self &&
        (least_known == nullptr || member.frontier < least_known->frontier)) {
      least_known = &member;
    }
    if (least_said == nullptr || member.acknowledged < least_said->acknowledged) {
      least_said = &member;
    }
  }
  const auto known = least_known != nullptr ? least_known->frontier : observation.newest;
  if (is_late(known, observation)) {
    return HorizonWatch::Held{
        observation.is_frozen ? observation.self : least_known->id, known, {}};
  }
  if (!is_late(least_said->acknowledged, observation)) return std::nullopt;
  return HorizonWatch::Held{least_said->id, least_said->acknowledged, {}};
}

}

void HorizonWatch::look(const Observation& observation, core::Instant now) {
  auto holder = holder_of(observation);
  if (holder) holder->since = held_ ? held_->since : now;
  held_ = holder;
  if (!held_) logged_at_.reset();
}

bool HorizonWatch::take_due(core::Instant now) {
  if (!held_ || now < held_->since + core::limits::horizon_held_logged_after) return false;
  if (logged_at_ && now < *logged_at_ + limits::horizon_held_logged_again) return false;
  logged_at_ = now;
  return true;
}

}
