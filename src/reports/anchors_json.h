#pragma once
// Formats anchors and evidence as JSON. See deploy/manual/operations/evidence.md for the file
// format.

#include <string>
#include <vector>

#include "api/anchors.h"
#include "membership/roster.h"
#include "policy/anchors.h"
#include "policy/specification.h"

namespace starling::reports {

// Returns the member whose current key has this hash, or null.
const membership::Contact* member_with_key(const membership::Roster& roster,
                                           const std::string& key);
std::string member_keys_json(const membership::Roster& roster);

// `followed` is the specification with an [anchors] section. If it is null, anchors are disabled
// and `hours` and `metrics` are ignored.
std::string anchors_json(const policy::Specification* followed, const policy::AnchoredHours& hours,
                         const policy::AnchorMetrics& metrics, const membership::Roster& roster,
                         core::Hlc now);

// {"hours": as in anchors_json, "signed": as in evidence, "signatures_left_out": N}, newest first.
std::string signed_hours_json(const policy::AnchoredHours& hours,
                              const std::vector<api::SignedAnchor>& signatures);

// Each ends with a newline.
std::string evidence_line(const api::EvidenceSummary& summary);
std::string evidence_line(const api::EvidenceHead& head);
std::string evidence_line(const api::EvidenceItem& item);
std::string evidence_line(const api::SignedAnchor& anchor);

}
