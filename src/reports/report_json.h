#pragma once
// Builds the report for `starling audit report`: an archivable record of what a node observed over
// a period. Field names must not change.

#include <cstddef>
#include <string>

#include "core/bytes.h"
#include "core/time.h"
#include "node/api/local_api.h"
#include "policy/documents.h"
#include "policy/enforcer.h"
#include "policy/observations.h"
#include "reports/history.h"
#include "reports/measurements.h"

namespace starling::reports {

struct Evidence {
  const Measurements& measured;
  const History& history;
  const policy::Documents& documents;
  const policy::Enforcer& enforcer;
};

// The part of a report that describes the present. `minutes`: how far it looks back.
std::string begin_report(const Evidence& evidence, std::size_t minutes, core::Now now);
// Returns the complete report on one line, with "<" escaped so that it can be embedded in HTML.
// `annexes` holds additional fields as JSON.
std::string finish_report(const std::string& begun, const policy::Observations& observed,
                          const std::map<std::string, std::string>& annexes);
// The annex for a verification of the whole store.
std::string verification_json(const node::Verified& totals, core::WallTime ended);
// The line that follows the report.
std::string signature_json(core::BytesView public_key, core::BytesView signature);

}
