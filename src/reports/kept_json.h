#pragma once
// JSON for the entries of the rescue list and the conflict journal; see api/keys.h.

#include <string>

#include "api/keys.h"
#include "core/stamp.h"
#include "node/api/local_api.h"
#include "reports/json.h"

namespace starling::reports {

// A write that lost, with its value if `conflict` has it. Ages are those at `now`.
std::string conflict_json(const ports::Kept& conflict, const MemberNames& names, core::Hlc now,
                          Values values);
std::string conflict_summary_json(const api::ConflictSummary& summary);

// Ages are those at `now`.
std::string rescue_entry_json(const node::RescueEntry& entry, const MemberNames& names,
                              core::Hlc now);
// For a key that the command named and that is not on the rescue list.
std::string not_rescued_json(core::BytesView key);
void count_outcome(api::RescueSummary& summary, node::RescueOutcome outcome);
std::string rescue_summary_json(const api::RescueSummary& summary);

}
