#pragma once
// Reports about voters, their proposals and their decisions. Keys and hashes are in hexadecimal.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"

namespace starling::api {

struct VoteWeights {
  std::uint64_t total = 0;
  std::uint64_t approval = 0;  // What people must sign by hand.
  std::uint64_t quorum = 0;    // What a decision needs.
  STARLING_FIELDS(total, approval, quorum)
};

struct Voter {
  std::string name{};
  std::string key{};
  std::uint64_t weight = 0;
  bool alive = false;
  std::string signed_{};  // "no", "by hand" or "by itself".
  STARLING_FIELDS(name, key, weight, alive, signed_)
};

struct Decision {
  std::uint64_t number = 0;
  std::string hash{};
  bool first = false;  // It needs no earlier voters, and must be trusted on each member.
  std::vector<Voter> voters{};
  VoteWeights weights{};
  STARLING_FIELDS(number, hash, first, voters, weights)
};

enum class ProposalState : std::uint8_t {
  proposed,
  approved,  // Enough people have signed, so the other voters sign by themselves.
  passed,    // A first decision that has its quorum, but that this node does not trust yet.
  in_force,
};
constexpr auto spellings(ProposalState) {
  return std::to_array<std::string_view>({"proposed", "approved", "passed", "in force"});
}

struct Proposal {
  Flat<Decision> decision{};
  Code<ProposalState> state{};
  std::string text{};  // Its progress, and what to run next.
  STARLING_FIELDS(decision, state, text)
};

// Allows a guarded command on one member.
struct Permit {
  std::string command{};
  std::string on{};
  std::uint64_t until_ms = 0;
  STARLING_FIELDS(command, on, until_ms)
};

struct DecisionInForce {
  Flat<Proposal> proposal{};
  std::vector<std::string> guarded{};  // The commands that need a permit.
  std::vector<Permit> permits{};
  STARLING_FIELDS(proposal, guarded, permits)
};

// STARLING VOTERS
struct Voters {
  std::string type = "voters";
  std::optional<DecisionInForce> decision{};
  std::vector<Proposal> proposals{};
  STARLING_FIELDS(type, decision, proposals)
};

struct ProposedChange {
  std::string topic{};
  std::string before{};
  std::string after{};
  STARLING_FIELDS(topic, before, after)
};

struct VoterRefusal {
  std::string name{};
  std::string why{};
  STARLING_FIELDS(name, why)
};

// STARLING VOTERS hash
struct ProposalDetails {
  std::string type = "decision";
  Flat<Proposal> proposal{};
  std::vector<VoterRefusal> refusals{};
  std::vector<ProposedChange> changes{};
  STARLING_FIELDS(type, proposal, refusals, changes)
};

struct PlannedVoter {
  std::string name{};
  std::string id{};
  std::string site{};
  std::optional<double> in_order{};  // The share of `minutes` in which it was healthy, from 0 to 1.
  std::uint64_t minutes = 0;         // How long this node has observed it in the last week.
  std::uint64_t weight = 0;
  STARLING_FIELDS(name, id, site, in_order, minutes, weight)
};

// STARLING VOTERS PLAN
struct VoterPlan {
  std::string type = "plan";
  std::vector<PlannedVoter> voters{};
  VoteWeights weights{};
  STARLING_FIELDS(type, voters, weights)
};

struct VoteSignature {
  std::string key{};
  std::string text{};
  std::string signed_text_b64{};
  STARLING_FIELDS(key, text, signed_text_b64)
};

// A decision with all that is needed to check its signatures.
struct SignedDecision {
  Flat<Decision> decision{};
  std::string encoded_b64{};
  std::string use{};  // The purpose for which the keys have signed.
  Omittable<std::vector<VoteSignature>> signatures{};
  STARLING_FIELDS(decision, encoded_b64, use, signatures)
};

}
