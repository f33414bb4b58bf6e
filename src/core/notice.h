#pragma once
// A message from the pure layers to an operator. Pure code does not log: it raises a notice effect,
// which the daemon logs and the simulator prints. A notice never contains values, and keys only if
// the operator needs them to act.

#include <cstdint>
#include <string>

#include "core/ids.h"

namespace starling::core {

enum class Severity { debug, info, warning, alarm };

struct Notice {
  // Identifies the notices that ask for an action, for programs that play the operator.
  enum class Kind : std::uint8_t {
    other,
    separate_rosters,    // This node and a peer must be joined by hand.
    clock_blocks_join,   // This node's clock is too far behind for it to join.
    joined_with_own_key  // `to_forget` was invited by this node, or by a copy of it.
  };

  Severity severity;
  std::string topic;  // One stable word: "membership", "session", "clock", "corrupt", …
  std::string text;
  Kind kind = Kind::other;
  NodeId to_forget{};  // The id that the text suggests forgetting; zero: none.

  friend bool operator==(const Notice&, const Notice&) = default;
};

}
