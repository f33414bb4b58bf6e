#pragma once
// Voters, proposals and decisions, for `starling policy voters`, `starling policy approve` and
// reports. Field names are interface.

#include "policy/attendance.h"
#include "policy/voting.h"

namespace starling::views {

using FollowedDecision = std::optional<policy::SignedDecision>;

policy::Keys alive_keys(const node::Status& status);

// How far the proposal has come, and what to type next. It begins with "decision ".
// `replaced`: the title of a proposal that its signer has given up.
std::string progress_text(const policy::SignedDecision& proposal, const FollowedDecision& followed,
                          const node::Status& status, const std::string& replaced = "");
std::string voters_json(const FollowedDecision& followed,
                        const policy::Voting::Proposals& proposals, const node::Status& status);
// With all that it changes. `objections`: by the key of a voter.
std::string proposal_json(const policy::SignedDecision& proposal, const FollowedDecision& followed,
                          const std::map<core::Bytes, std::string>& objections,
                          const node::Status& status);
std::string voter_plan_json(const std::vector<policy::Candidate>& voters);
// An array, with all that is needed to check the signatures.
std::string decisions_json(const std::deque<policy::SignedDecision>& decisions,
                           const node::Status& status);

}
