#include "reports/votes_json.h"

#include <fmt/core.h>

#include <algorithm>

#include "api/json.h"
#include "api/votes.h"
#include "core/hex.h"
#include "core/range.h"
#include "reports/json_parts.h"
#include "reports/precedent_json.h"
#include "text/encoding.h"

namespace starling::reports {
namespace {

using api::ProposalState;
using policy::SignedDecision;
using policy::VoterList;

std::string voter_name(const core::Bytes& key, const node::Status& status) {
  const auto member = std::ranges::find(status.members, key, &node::MemberStatus::key);
  return member == status.members.end() ? "(not a member)" : member->name;
}

std::string voters_text(const VoterList& list, const node::Status& status) {
  std::string text;
  for (const auto& [key, weight] : list) {
    text += fmt::format("key {}, weight {}: {}\n",
                        core::to_hex(key).substr(0, policy::safe_hash_digits), weight,
                        voter_name(key, status));
  }
  return text;
}

// "3 min ago", "in 24 h"
std::string relative_time(std::uint64_t ms, const node::Status& status) {
  const auto ahead =
      static_cast<std::int64_t>(std::min(ms, core::Hlc::ms_max)) - status.hlc.signed_ms();
  const auto span = policy::text_of(std::max(ahead, -ahead), policy::Unit::milliseconds);
  return ahead > 0 ? "in " + span : span + " ago";
}

std::string erased_keys_text(const core::Bytes& prefix) {
  if (prefix.empty()) return "all keys";
  for (core::Space database = 0; database < core::databases; ++database) {
    const auto start = core::range_of_prefix("", database).begin;
    if (prefix.starts_with(start))
      return fmt::format("the keys of database {} under {}", std::to_string(database),
                         prefix.substr(start.size()));
  }
  return "the encoded keys under " + prefix;
}

std::string governed_text(const std::string& key, const policy::GovernedDocument& document,
                          const node::Status& status) {
  const auto parts = core::split(key, '/');
  auto text = document.text;
  if (key.starts_with("erase/"))
    text = "erase the history of " + erased_keys_text(text) + ", up to this date";
  if (key.starts_with("precedent/")) {
    if (const auto precedent = parse_precedent(text))
      text = "conflict rule for " +
             (precedent->prefix.empty() ? "all keys" : "the keys under " + precedent->prefix) +
             "\n" + text;
  }
  if (key.starts_with("life/") && parts.size() >= 3) {
    text = "maximum TTL of database " + std::string{parts[1]} + ": " + std::string{parts[2]} +
           " s" + (text.empty() ? "" : ", " + text);
  }
  return "dated " + relative_time(document.written.hlc.ms(), status) +
         (document.expiry_ms == 0 ? "" : ", ends " + relative_time(document.expiry_ms, status)) +
         "\n" + text;
}

// All that a decision puts in force, by topic.
std::map<std::string, std::string> decision_contents(const policy::Decision& decision,
                                                     const node::Status& status) {
  std::map<std::string, std::string> contents{{"voters", voters_text(decision.voters, status)}};
  for (const auto& command : decision.guarded) contents["guarded commands"] += command + "\n";
  const auto names = names_of(status);
  for (const auto& [command, node, until_ms] : decision.permits) {
    contents["permits"] += fmt::format("{} on {}, ends {}\n", command, name_in(names, node),
                                       relative_time(until_ms, status));
  }
  for (const auto& [key, document] : decision.documents)
    contents["document " + key] = governed_text(key, document, status);
  return contents;
}

api::VoteWeights weights_of(const VoterList& list) {
  return {.total = policy::total_weight(list),
          .approval = policy::persons_weight(list),
          .quorum = policy::quorum_weight(list)};
}

// The list whose persons must approve the proposal.
const VoterList& approving_list(const SignedDecision& proposal, const FollowedDecision& followed) {
  return followed && !proposal.is_first() ? followed->voters : proposal.voters;
}

// For whom an approved proposal waits, and what to type if they are gone.
std::string awaited_text(const SignedDecision& proposal, const VoterList& in_force,
                         const node::Status& status) {
  const auto signers = proposal.signers();
  auto reachable = alive_keys(status);
  reachable.insert(signers.begin(), signers.end());
  std::set<std::string> names;
  std::string advice;
  for (const auto& list : proposal.lists()) {
    if (policy::has_quorum(signers, list)) continue;
    for (const auto& [key, weight] : list) {
      if (!signers.contains(key))
        names.insert(voter_name(key, status) + (reachable.contains(key) ? "" : " (offline)"));
    }
    if (policy::has_quorum(reachable, list)) continue;
    advice = list == in_force || list == proposal.voters
                 ? ""
                 : ". The voter list of an earlier proposal also counts, because that proposal may "
                   "have passed";
    advice +=
        ". Start the offline voters; if they are lost: starling policy voters propose --start-over";
  }
  std::string missing;
  for (const auto& name : names)
    missing += (missing.empty() ? ", and is still missing " : ", ") + name;
  return "it needs two thirds of each voter list" + missing + advice;
}

api::Decision decision_report(const SignedDecision& decision, const node::Status& status) {
  const auto alive = alive_keys(status);
  api::Decision report{.number = decision.number,
                       .hash = decision.hash,
                       .first = decision.is_first(),
                       .weights = weights_of(decision.voters)};
  for (const auto& [key, weight] : decision.voters) {
    const auto vote = decision.votes.find(key);
    report.voters.push_back({.name = voter_name(key, status),
                             .key = core::to_hex(key),
                             .weight = weight,
                             .alive = alive.contains(key),
                             .signed_ = vote == decision.votes.end() ? "no"
                                        : vote->second.is_by_hand    ? "by hand"
                                                                     : "by itself"});
  }
  return report;
}

api::Proposal proposal_report(const SignedDecision& proposal, const FollowedDecision& followed,
                              const node::Status& status) {
  return {.decision = decision_report(proposal, status),
          .state = proposal_state(proposal, followed),
          .text = progress_text(proposal, followed, status)};
}

// For a reader who has not asked for this proposal, and may not know who has made it.
std::string listed_text(const SignedDecision& proposal, const FollowedDecision& followed,
                        const policy::Voting::Proposals& all, const node::Status& status) {
  if (followed ? !proposal.under.contains(followed->voters) ||
                     policy::weight_of(proposal.signers(), followed->voters) == 0
               : !proposal.is_first()) {
    return proposal.title() +
           " does not come from voters that this node trusts. Any member could have written it, so "
           "only approve or trust a hash that a person gave you";
  }
  const auto is_rival = [&](const auto& one) {
    return one.first != proposal.hash && one.second.number == proposal.number &&
           one.second.is_first() == proposal.is_first();
  };
  return progress_text(proposal, followed, status) +
         (std::ranges::any_of(all, is_rival)
              ? " (the votes are split: if it stays open, propose it again)"
              : "");
}

}

api::Code<ProposalState> proposal_state(const SignedDecision& proposal,
                                        const FollowedDecision& followed) {
  using enum ProposalState;
  if (followed && followed->hash == proposal.hash) return in_force;
  if (proposal.is_first()) return proposal.is_carried() ? passed : proposed;
  return policy::has_persons(proposal.persons(), approving_list(proposal, followed)) ? approved
                                                                                     : proposed;
}

policy::Keys alive_keys(const node::Status& status) {
  policy::Keys keys;
  for (const auto& member : status.members) {
    if (member.is_in_roster && member.state == membership::MemberState::alive)
      keys.insert(member.key);
  }
  return keys;
}

std::string progress_text(const SignedDecision& proposal, const FollowedDecision& followed,
                          const node::Status& status, const std::string& replaced) {
  const auto& list = approving_list(proposal, followed);
  const auto state = proposal_state(proposal, followed);
  const auto head = proposal.title() + " is " + state.text;
  const auto hash = proposal.hash.substr(0, policy::safe_hash_digits);
  const auto tally = fmt::format("{}: {} of {}", head, policy::weight_of(proposal.signers(), list),
                                 policy::total_weight(list));
  if (state == ProposalState::in_force) return tally;
  if (state == ProposalState::passed)
    return fmt::format("{}. next, on every member: starling policy voters trust {}", tally, hash);
  if (state == ProposalState::approved)
    return fmt::format("{} have signed; {}", tally, awaited_text(proposal, list, status));
  const auto needed =
      proposal.is_first() ? policy::quorum_weight(list) : policy::persons_weight(list);
  return fmt::format(
      "{} and signed by hand with weight {}; it needs at least two people, with a total weight of "
      "{}{}. next, on another voter: starling policy approve {}",
      head, policy::weight_of(proposal.persons(), list), needed,
      replaced.empty() ? "" : ". It replaces " + replaced + ", even if that passes", hash);
}

std::string voters_json(const FollowedDecision& followed,
                        const policy::Voting::Proposals& proposals, const node::Status& status) {
  api::Voters report;
  if (followed) {
    report.decision =
        api::DecisionInForce{.proposal = proposal_report(*followed, followed, status),
                             .guarded = {followed->guarded.begin(), followed->guarded.end()}};
    for (const auto& [command, node, until_ms] : followed->permits) {
      report.decision->permits.push_back(
          {.command = command, .on = name_in(names_of(status), node), .until_ms = until_ms});
    }
  }
  for (const auto& [hash, proposal] : proposals) {
    report.proposals.push_back(proposal_report(proposal, followed, status));
    report.proposals.back().text = listed_text(proposal, followed, proposals, status);
  }
  return api::to_line(report);
}

std::string proposal_json(const SignedDecision& proposal, const FollowedDecision& followed,
                          const std::map<core::Bytes, std::string>& objections,
                          const node::Status& status) {
  api::ProposalDetails report{.proposal = proposal_report(proposal, followed, status)};
  auto before = decision_contents(followed.value_or(SignedDecision{}), status);
  auto after = decision_contents(proposal, status);
  for (const auto& [topic, text] : before) after.try_emplace(topic);
  // Times are rounded, so equal texts do not prove equal documents.
  for (const auto& [key, change] :
       policy::changes_between(followed.value_or(SignedDecision{}).documents, proposal.documents)) {
    const auto topic = "document " + key;
    if (before[topic] == after[topic]) after[topic] += "\n(with different timestamps)";
  }
  for (const auto& [topic, text] : after) {
    if (before[topic] != text)
      report.changes.push_back({.topic = topic, .before = before[topic], .after = text});
  }
  for (const auto& [key, why] : objections) {
    if (!proposal.votes.contains(key))
      report.refusals.push_back({.name = voter_name(key, status), .why = why});
  }
  return api::to_line(report);
}

std::string voter_plan_json(const std::vector<policy::Candidate>& voters) {
  VoterList list;
  api::VoterPlan report;
  for (const auto& [member, minutes, weight] : voters) {
    list[member->key] = weight;
    report.voters.push_back({.name = member->name,
                             .id = core::to_text(member->id),
                             .site = member->site,
                             .in_order = static_cast<double>(minutes.per_thousand()) / 1000,
                             .minutes = minutes.seen,
                             .weight = weight});
  }
  report.weights = weights_of(list);
  return api::to_line(report);
}

std::string decisions_json(const std::deque<SignedDecision>& decisions,
                           const node::Status& status) {
  std::vector<api::SignedDecision> reports;
  for (const auto& decision : decisions) {
    api::SignedDecision one{.decision = decision_report(decision, status),
                            .encoded_b64 = text::to_base64(policy::encode(decision)),
                            .use = std::string{policy::vote_use}};
    if (!decision.votes.empty()) one.signatures.emplace();
    for (const auto& [key, vote] : decision.votes) {
      one.signatures->push_back({.key = core::to_hex(key),
                                 .text = policy::vote_text(decision.hash, vote.is_by_hand),
                                 .signed_text_b64 = text::to_base64(vote.signed_text)});
    }
    reports.push_back(std::move(one));
  }
  return api::to_line(reports);
}

}
