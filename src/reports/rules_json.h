#pragma once
// JSON for specifications, each member's compliance with them, and any corrections applied. Field
// names must not change.

#include <map>
#include <optional>
#include <string>

#include "api/rules.h"
#include "node/api/status.h"
#include "policy/documents.h"
#include "policy/enforcer.h"
#include "reports/measurements.h"

namespace starling::reports {

api::Compliance compliance_report(const policy::Specification& specification,
                                  const policy::Compliance& compliance);
api::Correction correction_report(const policy::CorrectionEntry& act);
// The specification under which this node has the lowest score; none if it follows none.
std::optional<api::RulesSummary> rules_summary(const policy::Enforcer& enforcer, core::Instant now);
// All specifications, with their documents and the compliance of every member.
api::Rules rules_report(const policy::Documents& documents, const policy::Enforcer& enforcer,
                        const node::Status& status, core::Now now);

// For `starling policy spec` and `starling health --spec`.
std::string rules_json(const policy::Documents& documents, const policy::Enforcer& enforcer,
                       const node::Status& status, core::Now now);
// For `starling node forecast` and `starling health --spec --in 1h`.
std::string forecast_json(const Measurements& from, core::WallTime now);
std::string tuning_json(const Measurements& from);
// All checks and corrections that a document may name.
std::string checks_json();
// Each member's result from trying a document on itself.
std::string trial_json(const policy::Document& document,
                       const std::map<core::NodeId, policy::TrialResult>& answers,
                       const node::Status& status);

// The restore points, the oldest first, and whether this node can read each.
std::string points_json(const policy::Documents& documents, const node::Status& status);

}
