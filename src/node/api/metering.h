#pragma once
// The inputs that determine whether a link is metered. See node/overlay/metered_links.h.

#include <chrono>
#include <cstdint>

#include "core/time.h"

namespace starling::node {

namespace limits {
// A link whose shortest round trip is this long has left the local network. Wi-Fi needs 2 to 5 ms.
inline constexpr auto metered_round_trip = std::chrono::milliseconds{10};
}

// How one end classifies a link. If the ends disagree, the higher value wins.
enum class Metering : std::uint8_t {
  lan,     // Not metered: nothing shows that the link leaves the local network.
  wan,     // Metered: it does.
  never,   // `metered = "none"`
  always,  // `metered = "all"`
};

// What the transport has measured on the current connection of a link.
struct LinkPath {
  core::Duration least_round_trip{};
  bool is_tunnel = false;  // Either end uses a proxy, so the round trip covers only a part.
};

}
