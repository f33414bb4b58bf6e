#pragma once
// The findings of `starling doctor` about job queues.

#include <map>
#include <vector>

#include "policy/pop_rights.h"
#include "views/findings.h"
#include "views/measurements.h"

namespace starling::views {

// Fills in Daemon::pop_overlaps and Daemon::member_for_refused_pop.
void compare_pop_rights(const std::map<core::NodeId, policy::PopRights>& published,
                        Measurements& measured);
void add_queue_findings(const Measurements& from, core::Instant now,
                        std::vector<HealthFinding>& findings);

}
