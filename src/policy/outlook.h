#pragma once
// Summarises a node's past compliance and forecasts its future compliance. The results are
// informational and never trigger a correction.

#include <optional>
#include <vector>

#include "policy/forecast.h"
#include "policy/observations.h"

namespace starling::policy {

struct Outlook {
  struct Followed : Enforcer::FollowedDocument {
    core::Duration judged_for{};  // The part of the last hour that `hour` covers.
    Compliance in_an_hour{};
  };
  std::vector<Followed> standings;
  std::uint64_t violations = 0;            // In the last 24 hours.
  std::uint64_t violations_corrected = 0;  // Of these, ended after a correction.

  Forecast disk_used;  // In bytes, like the next two.
  Forecast deletes;
  std::optional<std::int64_t> deletes_per_day;  // While a member holds their purge back.
  Forecast keys;
  bool knows_disk_slope = false;
  std::optional<HoursLeft> disk_full_in;
};

// `disk` is forecast, `scrub` and `horizon` grow with time, and every other check counts with its
// worst result of the last hour.
Compliance judge_in_an_hour(const Enforcer::FollowedDocument& standing, Facts facts,
                            const Forecast& disk_used, const Observations& recent);

// `first_start`: the oldest time at which the node is known to have run.
Measured measure_history(const node::Status& node, core::WallTime first_start);

}
