#pragma once
// The few metrics that a survey collects of each member (surveys.h).

#include <cstdint>
#include <vector>

#include "core/ids.h"

namespace starling::node {

// A member takes 32 bytes of a message. The largest number also stands for all larger ones.
struct MemberMetrics {
  std::uint32_t place = 0;  // Of the member, in the order of the roster.
  std::uint32_t keys = 0;
  std::uint32_t tombstones = 0;
  std::uint32_t conflicts_last_hour = 0;
  std::uint32_t disk_used_percent = 0;
  std::uint32_t lag_p99_ms = 0;  // As Status::record_lag_p99; 0: no write has arrived lately.
  std::uint32_t uptime_seconds = 0;
  friend bool operator==(const MemberMetrics&, const MemberMetrics&) = default;
};

struct MetricsReport {
  std::vector<core::NodeId> members;  // The roster.
  std::vector<MemberMetrics> answers;
};

}
