#pragma once
// Writes on two hosts, as operators see them: the check, the finding, and the metrics of the fleet.

#include "node/api/member_metrics.h"
#include "views/findings.h"

namespace starling::views {

policy::Measured coherence_check(const node::PairStatus& status);
// None unless the configuration or a client has asked for a second host.
std::optional<HealthFinding> pairs_finding(const node::Status& status);
FleetPairs fleet_pairs_of(const node::MetricsReport& report);

}
