#pragma once
// The metrics that a survey collects from each member (node/inspect/surveys.h).

#include <cstdint>
#include <vector>

#include "core/ids.h"
#include "node/api/pairing.h"

namespace starling::node {

// Each member takes 56 bytes of a message. Values saturate at the maximum of their type.
struct MemberMetrics {
  std::uint32_t roster_index = 0;  // The member's position in the roster.
  std::uint32_t keys = 0;
  std::uint32_t tombstones = 0;
  std::uint32_t conflicts_last_hour = 0;
  std::uint32_t disk_used_percent = 0;
  std::uint32_t lag_p99_ms = 0;  // As Status::record_lag_p99; 0: no write has arrived lately.
  std::uint32_t uptime_seconds = 0;
  Pairing pairing = Pairing::none;
  std::uint32_t partner_index = 0;
  bool has_writes = false;  // The rest is from PairStatus::day.
  std::uint32_t coherence_per_million = 0;
  std::uint32_t times_alone = 0;
  std::uint32_t alone_seconds = 0;
  std::uint32_t answered_alone = 0;
  friend bool operator==(const MemberMetrics&, const MemberMetrics&) = default;
};

struct MetricsReport {
  std::vector<core::NodeId> members;  // The roster.
  std::vector<MemberMetrics> answers;
};

}
