#pragma once
// Schedules heartbeats on a metered link. Every heartbeat requests a reply, so either end can
// shorten the interval without coordinating with the other.
//
//   cut         20                    40          43
//   leader      ──▶ heartbeat         (none)      ──▶ answer
//   follower    ◀── answer                        ◀── heartbeat
//
// All links use the same cuts, so that an idle node needs one clock lease for all of them.

#include <cstdint>

#include "gossip/limits.h"
#include "gossip/messages.h"

namespace starling::gossip {

class MeteredSchedule {
 public:
  MeteredSchedule() = default;
  // Exactly one end of a link leads.
  explicit MeteredSchedule(bool leads) : leads_{leads} {}

  // Whether to send `ours` now, if this end wants to compare roots every `interval` cuts.
  bool is_due(const Heartbeat& ours, std::uint64_t interval) const {
    if (ours.cut <= sent_.cut) return false;
    if (has_news(ours)) return true;
    if (unanswered_ >= limits::metered_unanswered_max) interval = limits::metered_heartbeat_cuts;
    const bool follows = !leads_ && interval == limits::metered_heartbeat_cuts;
    const auto next = (sent_.cut.second / interval + 1) * interval;
    return ours.cut.second >= next + (follows ? limits::metered_follower_cuts : 0);
  }
  // Whether this was the last heartbeat sent. Identical heartbeats that cross need no reply.
  bool has_sent(const Heartbeat& ours) const {
    return ours.cut == sent_.cut && ours.root == sent_.root && ours.horizon == sent_.horizon &&
           !has_news(ours);
  }

  void on_sent(const Heartbeat& ours) {
    if (ours.cut >= sent_.cut) sent_ = ours;
    ++unanswered_;
  }
  void on_heard() { unanswered_ = 0; }

 private:
  bool has_news(const Heartbeat& ours) const {
    return ours.roster_hash != sent_.roster_hash || ours.keys_hash != sent_.keys_hash ||
           ours.frozen != sent_.frozen || ours.unready != sent_.unready;
  }

  bool leads_ = false;
  Heartbeat sent_{};
  std::uint64_t unanswered_ = 0;
};

}
