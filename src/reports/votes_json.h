#pragma once
// JSON for voters, proposals and decisions, used by `starling policy voters`, `starling policy
// approve` and reports. Field names must not change.

#include "api/votes.h"
#include "policy/attendance.h"
#include "policy/voting.h"

namespace starling::reports {

using FollowedDecision = std::optional<policy::SignedDecision>;

api::Code<api::ProposalState> proposal_state(const policy::SignedDecision& proposal,
                                             const FollowedDecision& followed);
policy::Keys alive_keys(const node::Status& status);

// Describes a proposal's progress and what to run next. The text begins with "decision ".
// `replaced` is the title of an earlier proposal that the signer abandoned.
std::string progress_text(const policy::SignedDecision& proposal, const FollowedDecision& followed,
                          const node::Status& status, const std::string& replaced = "");
std::string voters_json(const FollowedDecision& followed,
                        const policy::Voting::Proposals& proposals, const node::Status& status);
// Includes every change that the proposal makes. `objections` is indexed by voter key.
std::string proposal_json(const policy::SignedDecision& proposal, const FollowedDecision& followed,
                          const std::map<core::Bytes, std::string>& objections,
                          const node::Status& status);
std::string voter_plan_json(const std::vector<policy::Candidate>& voters);
// An array, with all that is needed to check the signatures.
std::string decisions_json(const std::deque<policy::SignedDecision>& decisions,
                           const node::Status& status);

}
