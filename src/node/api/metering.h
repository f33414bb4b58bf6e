#pragma once
// The inputs of the decision whether a link is metered: see node/overlay/metered_links.h.

#include <cstdint>

#include "core/time.h"

namespace starling::node {

// The opinion of one end of a link. The larger of the two applies.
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
