#pragma once
// Applies stability/clock_rules.h to the clock reading in every message. The node may advance to
// the sender's time, move back to it, or report that the clocks are apart. Writes are never refused
// or delayed.
//
// A single reading can mislead: frames stay queued across a suspend, and a member that has just
// booted will follow this node a moment later. A member therefore counts as apart only after its
// readings have shown a large, consistent offset for several seconds.

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "core/id_map.h"
#include "node/context/shared.h"
#include "node/roster/joining.h"
#include "stability/clock_rules.h"

namespace starling::node {

class ClockGuard {
 public:
  // The references outlive this.
  ClockGuard(Shared& shared, Joining& joining) : shared_{shared}, joining_{joining} {}

  // Call it for each message, before its records are merged. Only members count.
  void on_heard(core::NodeId peer, core::Hlc reading, const ClockState& state);
  // The sender of an introduction may not be a member yet, and its roster may be slightly ahead.
  void on_introduced(core::Hlc reading);
  void on_wall_checked(const WallClockChecked& check);
  void on_follow(const LocalFollowClock& request);
  // Drops old readings, and raises or ends the alarm. Call it about once a second.
  void poll();
  // Gives each message of the turn the final reading of the clock, and its state at that reading.
  void fill_state(Effects& effects) const;

  // The peer's node time minus ours; none unless the two are apart.
  std::optional<std::int64_t> apart_ms(core::NodeId peer) const;
  // The peer's wall clock minus ours, without the part that delay can explain. None if the peer was
  // not heard lately.
  std::optional<std::int64_t> wall_offset_ms(core::NodeId peer) const;
  // Some member was apart at the last poll(), and none has confirmed this node.
  bool is_off() const { return has_alarm_ && !clock_.is_confirmed(); }

 private:
  struct Heard {
    core::Hlc reading{};
    core::Instant at{};
    std::int64_t wall_offset_ms = 0;
    std::optional<core::Instant> far_since{};

    core::Hlc reading_at(core::Instant now) const;
    bool is_apart() const;
  };

  bool is_wall_synchronised() const;
  // The same for node time.
  bool is_synchronised() const;
  stability::OwnClock own_clock() const;
  void follow(core::NodeId peer, core::Hlc reading);
  void go_back_to(core::Hlc reading);
  AdminResult follow_by_command(const std::string& member);
  std::string name_of(core::NodeId peer) const;

  Shared& shared_;
  replica::Clock& clock_ = shared_.clock;
  Joining& joining_;
  core::IdMap<Heard> heard_;
  std::optional<core::Now> synchronised_at_;  // The last check, if the wall clock passed it.
  core::Duration error_bound_{};              // At that check.
  core::Instant ntp_seen_at_{};               // The last check that has shown an update by NTP.
  std::set<core::NodeId> agreed_;  // The members that have confirmed node time since its last jump.
  bool has_met_synchronised_ = false;
  bool has_alarm_ = false;
};

}
