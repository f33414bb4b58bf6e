#pragma once
// Timing parameters that trade failure detection speed against false positives.

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "core/time.h"

namespace starling::membership {

struct MembershipOptions {
  // One member is probed per period, and all other times follow from it. A shorter period detects
  // failures sooner and costs more datagrams.
  core::Duration period = std::chrono::seconds{1};
  // How long to wait for an answer by datagram, before asking again over the link. Must be
  // above the slowest round trip in the group and below `period`.
  core::Duration ack_timeout = std::chrono::milliseconds{500};
  // The shortest time that a member is suspected, whatever the size of the group: a process that
  // was stopped for five seconds is slow, not dead.
  core::Duration suspicion_floor = std::chrono::seconds{5};
};

// A metered member sends a heartbeat every 20 to 23 s. If it cannot, a probe must cross the link
// before a NAT router forgets it, which may happen after 30 s.
inline constexpr core::Duration metered_silence = std::chrono::seconds{25};

// The LAN defaults of hashicorp/memberlist.
inline constexpr std::int64_t suspicion_multiplier = 4;
inline constexpr std::int64_t suspicion_stretch =
    6;  // Without witnesses it lasts this many times longer.
inline constexpr std::size_t witnesses_wanted = 2;  // With these the shortest time suffices.
inline constexpr std::int64_t health_multiplier_max = 8;
// Over links, a refutation reaches all members within a second or two, regardless of cluster size.
// The suspicion timeout therefore stops growing at this group size.
inline constexpr std::size_t suspicion_group_over_links = 100;

}
