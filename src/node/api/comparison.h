#pragma once
// The result of comparing two nodes. One of them drives the comparison: "ours" is its side,
// "theirs" is the peer's.

#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/stamp.h"
#include "core/time.h"

namespace starling::node {

// One key that differs. Entries come in no particular order.
struct CompareEntry {
  core::Bytes key;                       // Encoded.
  std::optional<core::RecordHead> ours;  // The version at the cut; none: absent.
  std::optional<core::RecordHead> theirs;
  std::uint64_t our_bytes = 0;  // Size of the value.
  std::uint64_t their_bytes = 0;
  friend bool operator==(const CompareEntry&, const CompareEntry&) = default;
};

struct CompareSummary {
  std::string trouble;    // Why the comparison failed; the rest is then partial. Empty: success.
  std::string from_name;  // Name of the node that drove the comparison.
  std::string peer_name;
  core::NodeId peer;
  core::Cut cut;
  std::uint64_t leaves = 0;  // In the driving node's tree.
  std::uint64_t ranges_compared = 0;
  std::uint64_t leaves_differ = 0;
  std::uint64_t keys_differ = 0;
  std::uint64_t in_flight = 0;   // Versions newer than the cut on the driving node.
  std::uint64_t bytes_sent = 0;  // Descent and heads, without framing.
  std::uint64_t bytes_received = 0;
  std::uint64_t round_trips = 0;
  core::Duration took{};
  friend bool operator==(const CompareSummary&, const CompareSummary&) = default;
};

// A comparison yields entries as they are found, then exactly one summary.
using CompareStep = std::variant<CompareEntry, CompareSummary>;

}
