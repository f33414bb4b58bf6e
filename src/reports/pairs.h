#pragma once
// Reporting for synchronous replication: the policy check, the health finding, and fleet metrics.

#include "node/api/member_metrics.h"
#include "reports/findings.h"

namespace starling::reports {

policy::Measured coherence_check(const node::PairStatus& status);
// Returns nullopt unless the configuration or a client has requested a second node.
std::optional<Finding> pairs_finding(const node::Status& status);
FleetPairs fleet_pairs_of(const node::MetricsReport& report);

}
