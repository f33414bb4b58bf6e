#pragma once
// Tracks the traffic exchanged with each member since startup, and estimates the monthly total.

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/ids.h"
#include "core/time.h"
#include "node/api/status.h"
#include "pacing/traffic.h"
#include "reports/measurements.h"

namespace starling::telemetry {

// Extrapolates up to a week of traffic to 30 days. Until a full week has been observed, the largest
// burst counts only once, because an import in the first hour is unlikely to repeat every hour.
class MonthlyEstimate {
 public:
  explicit MonthlyEstimate(core::Instant start) : slot_began_at_{start} {}

  void add(std::uint64_t bytes, core::Instant now);
  // None in the first five minutes.
  std::optional<std::uint64_t> bytes() const;
  core::Duration observed() const { return slot_length_ * std::ssize(slots_); }

 private:
  void close_slot();

  // Bytes in consecutive periods, oldest first. When there are too many, they are merged in pairs.
  std::vector<std::uint64_t> slots_;
  core::Duration slot_length_ = std::chrono::minutes{1};
  core::Instant slot_began_at_;
  std::uint64_t open_slot_ = 0;
};

class LinkCosts {
 public:
  // `traffic` is new since the last call. Peers that are not among `members` are dropped.
  void add(const pacing::TrafficByPeer& traffic, std::span<const node::MemberStatus> members,
           core::Instant now);

  std::map<core::NodeId, reports::LinkCost> by_peer() const;
  // Includes the traffic with former members, so it only grows.
  pacing::Traffic metered() const { return metered_; }

 private:
  struct Account {
    MonthlyEstimate estimate;
    pacing::Traffic traffic{};
    bool is_metered = false;
    bool has_caught_up = false;
  };

  std::map<core::NodeId, Account> accounts_;
  pacing::Traffic metered_;
};

}
