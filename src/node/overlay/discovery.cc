#include "node/overlay/discovery.h"

#include <algorithm>

namespace starling::node {

void Discovery::hurry(core::Instant now) {
  // At a random moment, because all hosts of a site may have started together.
  const auto spread = static_cast<std::uint64_t>(pause_least.count());
  const auto soon =
      now + pause_least + core::Duration{static_cast<std::int64_t>(prng_.below(spread))};
  next_at_ = std::min(next_at_.value_or(soon), soon);
  pause_ = pause_least;
}

void Discovery::on_beacon(const membership::Address& from, bool misses_member, std::size_t members,
                          core::Instant now) {
  if (dialled_.size() >= dials_max || dialled_.contains(from) || links_.is_up_at(from)) return;
  if (!misses_member && members > volunteers && prng_.below(members) >= volunteers) return;
  dialled_.emplace(from, Candidate{.until = now + dialled_for, .is_voluntary = !misses_member});
  links_.look_at(from);
}

bool Discovery::is_volunteer_for(const membership::Address& address) const {
  const auto candidate = dialled_.find(address);
  return candidate != dialled_.end() && candidate->second.is_voluntary;
}

void Discovery::on_time(bool misses_member, core::Instant now) {
  std::erase_if(dialled_, [&](const auto& candidate) {
    if (now < candidate.second.until) return false;
    links_.stop_looking(candidate.first);
    return true;
  });
  if (!next_at_ || now < *next_at_) return;
  next_at_.reset();
  if (!misses_member) return;
  out_.immediately(SendBeacon{});
  pause_ = std::min(pause_ * 2, pause_most);
  next_at_ = now + pause_;
}

std::optional<core::Instant> Discovery::next_deadline() const {
  auto next = next_at_;
  for (const auto& [address, candidate] : dialled_)
    core::keep_earlier(next, std::optional{candidate.until});
  return next;
}

}
