#pragma once
// Counts the conflicts in the last hour, at one-minute resolution, and decides when to warn the
// operator: as soon as the threshold is reached, and then once an hour.

#include <cstdint>
#include <deque>
#include <optional>

#include "core/time.h"

namespace starling::node {

class ConflictWatch {
 public:
  // A warning is due at `alarm` or more conflicts in an hour; 0: never.
  explicit ConflictWatch(std::uint64_t alarm) : alarm_{alarm} {}

  // `total`: all conflicts since the start of the process.
  void look(std::uint64_t total, core::Instant now);
  std::uint64_t last_hour() const { return latest_.total - hour_ago_.total; }
  // Returns true if a warning is due now, and then false for an hour.
  bool take_due(core::Instant now);

 private:
  struct Seen {
    core::Instant at{};
    std::uint64_t total = 0;
  };

  const std::uint64_t alarm_;
  Seen latest_;
  Seen hour_ago_;           // The newest sample that is at least an hour old; at first zero.
  std::deque<Seen> since_;  // About one sample for each minute since then.
  std::optional<core::Instant> logged_at_;
};

}
