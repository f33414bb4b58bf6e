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

void Discovery::on_beacon(const membership::Address& from, bool misses_member, core::Instant now) {
  const bool is_full = dialled_until_.size() >= places_max;
  if (!misses_member || is_full || dialled_until_.contains(from) || links_.is_up_at(from)) return;
  dialled_until_.emplace(from, now + dialled_for);
  links_.look_at(from);
}

void Discovery::on_time(bool misses_member, core::Instant now) {
  std::erase_if(dialled_until_, [&](const auto& place) {
    if (now < place.second) return false;
    links_.stop_looking(place.first);
    return true;
  });
  if (!next_at_ || now < *next_at_) return;
  next_at_.reset();
  if (!misses_member) return;
  out_.at_once(SendBeacon{});
  pause_ = std::min(pause_ * 2, pause_most);
  next_at_ = now + pause_;
}

std::optional<core::Instant> Discovery::next_deadline() const {
  auto next = next_at_;
  for (const auto& [place, until] : dialled_until_) next = std::min(next.value_or(until), until);
  return next;
}

}
