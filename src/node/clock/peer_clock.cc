#include "node/clock/peer_clock.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace starling::node {
namespace {

constexpr core::Duration fresh_for = std::chrono::seconds{10};
// An HLC follows the readings of its peers, so it does not run quite evenly.
constexpr std::int64_t jitter_ms = 100;
// It also jumps to the stamps of a member that is ahead, by less than this.
constexpr std::int64_t pull_ms = 1000;

std::int64_t lead_of(core::Hlc hlc, core::Instant now) {
  return static_cast<std::int64_t>(hlc.ms()) -
         now.time_since_epoch() / std::chrono::milliseconds{1};
}

}

void PeerClock::on_heard(core::Hlc theirs, const core::ClockLead& over_wall, core::Instant now) {
  const auto lead = lead_of(theirs, now);
  const bool was_fresh = is_fresh(now);
  // The peer has given way to others: what it showed before says nothing about its clock now.
  const bool has_gone_back = over_wall.ms + std::uint64_t{jitter_ms} < over_wall_.ms;
  reading_ = theirs;
  heard_at_ = now;
  over_wall_ = over_wall;
  if (!was_fresh || (most_ && lead > *most_ + pull_ms)) return start_over();
  if (most_ && lead > *most_) {
    most_ = lead + std::max<std::int64_t>(0, *most_ - std::max(least_, least_before_));
  }
  if (has_gone_back) {
    least_ = least_before_ = lead;
  } else if (now - period_began_ > fresh_for) {
    period_began_ = now;
    least_before_ = std::exchange(least_, lead);
  }
  least_ = std::max(least_, lead);
}

void PeerClock::on_answered(core::Instant sent_at) {
  const auto most = lead_of(reading_, sent_at);
  if (most + jitter_ms < std::max(least_, least_before_)) start_over();
  most_ = most;
}

void PeerClock::start_over() {
  least_ = least_before_ = lead_of(reading_, heard_at_);
  period_began_ = heard_at_;
  most_.reset();
}

PeerClock::Offset PeerClock::offset(core::Hlc ours, core::Instant now) const {
  const auto own = lead_of(ours, now);
  Offset found{std::max(least_, least_before_) - own, {}};
  if (most_) found.most = std::max(found.least, *most_ - own);
  return found;
}

bool PeerClock::is_fresh(core::Instant now) const {
  return reading_ != core::Hlc{} && now - heard_at_ <= fresh_for;
}

}
