#pragma once
// What a satellite reports about itself: its scope, its link and its data.

#include <string>
#include <vector>

#include "api/monitor.h"
#include "api/status.h"
#include "node/api/status.h"
#include "satellite/connection_status.h"

namespace starling::reports {

// All of these require `status.satellite`.

api::SatelliteStatus satellite_status(const node::Status& status,
                                      const satellite::ConnectionStatus& connection);

// "in sync with office", or why the satellite is not.
std::string sync_text(const node::Status& status, const satellite::ConnectionStatus& connection);

// The topics "upstream", "data", "scope" and "uploads"; "removals" if writes were taken back; and
// "pairs" if a write has asked for a second host.
void add_mirror_findings(const node::Status& status, const satellite::ConnectionStatus& connection,
                         std::vector<api::Finding>& findings);

}
