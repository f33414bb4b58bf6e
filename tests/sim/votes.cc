#include "sim/votes.h"

#include <algorithm>
#include <utility>

#include "core/prng.h"
#include "support/voting_host.h"

namespace starling::sim {
namespace {

using policy::SignedDecision;
using policy::VotingHost;

const std::vector<core::Bytes> honest_keys{"a", "b", "c", "d", "e", "f"};
const policy::Keys lying_keys{"x", "x1", "x2", "x3", "x4", "x5", "x6", "x7"};

class VotePlay {
 public:
  explicit VotePlay(std::uint64_t seed) : prng_{seed} {
    const auto first = policy::signed_by(
        {.number = 1, .voters = {{"a", 1}, {"b", 1}, {"c", 1}, {"x", 1}}}, {"a", "b", "c"});
    approved_.insert(first.hash);
    for (const auto& key : honest_keys) hosts_.emplace_back(key);
    for (auto& host : hosts_) {
      host.seen_alive = {honest_keys.begin(), honest_keys.end()};
      host.voting.on_welcome(host, first.record());
      step(host);
    }
  }

  VoteOutcome run() {
    for (int turn = 0; turn < 150; ++turn) act(hosts_[prng_.below(hosts_.size())]);
    outcome_.decisions = followed_.size() - 1;
    check_agreement();
    check_bases();
    if (outcome_.broken.empty()) check_recovery();
    return outcome_;
  }

 private:
  void act(VotingHost& host) {
    now_ += std::chrono::seconds{prng_.below(10)};
    const auto dice = prng_.below(100);
    if (dice < 10) {
      propose(host, prng_.chance(1, 2) ? draw_voters() : host.voting.followed()->voters);
    } else if (dice < 13) {
      propose_as_attacker(host);
    } else if (dice < 20) {
      // The last ballot may not have become a record.
      host.records.erase(policy::key_of_ballot(host.own_key()));
      host.restart();
    } else if (dice < 24) {
      forge_roster(host);
    } else if (dice < 32) {
      spoil_record(host);
    } else if (dice < 75 && !proposed_.empty()) {
      show_ballots(host, draw_proposal());
    } else if (!proposed_.empty()) {
      const auto decision = draw_proposal();
      host.records[policy::key_of_decision(decision.number + prng_.below(2))] = decision.record();
    }
    step(host);
  }

  // The attacker has less than a third of the weight.
  policy::VoterList draw_voters() {
    policy::VoterList list;
    for (const auto& key : prng_.sample(honest_keys, 3 + prng_.below(2)))
      list[key] = prng_.chance(1, 4) ? 2 : 1;
    list["x"] = (policy::total_weight(list) - 1) / 2;
    return list;
  }

  std::string propose(VotingHost& host, const policy::VoterList& voters, bool is_first = false) {
    policy::Decision draft{.voters = voters};
    draft.documents["spec/S/1"].text = std::to_string(approved_.size());
    const bool replaces = host.voting.pending() != nullptr;
    const auto proposal = host.voting.propose(host, draft, is_first);
    if (!proposal) return "";
    if (replaces) replacing_.insert(proposal->hash);
    approved_.insert(proposal->hash);
    proposed_.push_back(*proposal);
    return proposal->hash;
  }

  // ---- the attacker

  void propose_as_attacker(const VotingHost& victim) {
    const auto& present = *victim.voting.followed();
    policy::Decision decision{.number = present.number + 1 + prng_.below(3),
                              .voters = present.voters,
                              .under = {present.voters},
                              .basis = present.hash};
    if (prng_.chance(1, 2)) decision.voters = {{"x", 1}, {"x1", 1}, {"x2", 1}};
    if (prng_.chance(1, 4)) decision.under = {decision.voters};
    if (prng_.chance(1, 8)) decision.number = present.number + policy::numbers_ahead_max;
    proposed_.push_back(policy::signed_by(decision, {}));
  }

  // Mostly a recent one.
  SignedDecision draw_proposal() {
    const auto recent =
        prng_.chance(1, 10) ? proposed_.size() : std::min<std::size_t>(proposed_.size(), 3);
    return with_lying_votes(proposed_[proposed_.size() - 1 - prng_.below(recent)]);
  }

  static SignedDecision with_lying_votes(const SignedDecision& proposal) {
    auto keys = lying_keys;
    std::erase_if(keys, [&](const auto& key) { return !proposal.counts(key); });
    auto all = policy::signed_by(proposal, keys);
    all.votes.insert(proposal.votes.begin(), proposal.votes.end());
    return all;
  }

  void show_ballots(VotingHost& host, const SignedDecision& proposal) {
    auto ballot = proposal;
    for (const auto& vote : proposal.votes) {
      ballot.votes = {vote};
      if (prng_.chance(4, 5)) host.records[policy::key_of_ballot(vote.first)] = ballot.record();
    }
    if (!approved_.contains(proposal.hash) || !prng_.chance(1, 2)) return;
    if (host.voting.approve(host, proposal.hash) || prng_.chance(1, 3)) return;
    if (host.voting.approve(host, proposal.hash, true)) replacing_.insert(proposal.hash);
  }

  // Its invitees are members, and a voter is forgotten.
  void forge_roster(VotingHost& host) {
    host.seen_alive = lying_keys;
    for (const auto& key : prng_.sample(honest_keys, honest_keys.size() - 1))
      host.seen_alive.insert(key);
  }

  void spoil_record(VotingHost& host) {
    const auto& [key, value] = written_[prng_.below(written_.size())];
    const auto& record_key =
        prng_.chance(1, 2) ? key : written_[prng_.below(written_.size())].first;
    if (prng_.chance(1, 4)) host.records.clear();
    host.records[record_key] =
        prng_.chance(1, 2) ? value : value.substr(0, prng_.below(value.size()));
  }

  // ---- the promises

  VotingHost::Records step(VotingHost& host) {
    auto records = host.step(now_);
    written_.insert(written_.end(), records.begin(), records.end());
    if (const auto ballot = records.find(policy::key_of_ballot(host.own_key()));
        ballot != records.end()) {
      const core::Bytes vote{policy::unpack(ballot->second).back()};
      for (auto& proposal : proposed_) {
        if (vote.contains(proposal.hash)) proposal.votes[host.own_key()].signed_text = vote;
      }
    }
    for (const auto& decision : host.voting.kept()) check_followed(decision);
    const auto& decision = *host.voting.followed();
    check_followed(decision);
    if (std::exchange(numbers_[host.own_key()], decision.number) > decision.number)
      outcome_.broken.insert("no node goes back");
    return records;
  }

  void check_followed(const SignedDecision& decision) {
    if (!approved_.contains(decision.hash)) outcome_.broken.insert("an honest person has approved");
    if (followed_.try_emplace(decision.number, decision).first->second.hash != decision.hash)
      outcome_.broken.insert("one decision for each number");
  }

  // Copies of the hosts get all decisions that have a quorum, each in another order.
  void check_agreement() {
    std::vector<core::Bytes> carried;
    for (const auto& proposal : proposed_) {
      const auto all = with_lying_votes(proposal);
      if (all.is_carried()) carried.push_back(all.record());
    }
    // A voter that signs twice in one step sends its first vote only within the decision.
    for (const auto& [number, decision] : followed_) carried.push_back(decision.record());
    std::set<std::string> ends;
    for (auto host : hosts_) {
      for (std::string before;
           std::exchange(before, host.followed_hash()) != host.followed_hash();) {
        for (const auto& record : prng_.sample(carried, carried.size())) {
          host.records = {{policy::key_of_decision(UINT64_MAX), record}};
          host.step(now_);
          check_followed(*host.voting.followed());
        }
      }
      ends.insert(host.followed_hash());
    }
    if (ends.size() > 1) outcome_.broken.insert("all end with the same decision");
  }

  // Of two decisions with one basis, the later one undoes the other.
  void check_bases() {
    std::set<std::string> bases;
    for (const auto& [number, decision] : followed_) {
      if (!bases.insert(decision.basis).second && !replacing_.contains(decision.hash))
        outcome_.broken.insert("only a person who was told so undoes a decision");
    }
  }

  // The attacker deletes all records and is expelled. A voter whose ballot is too far ahead of the
  // others' proposals must propose itself, so persons try each voter.
  void check_recovery() {
    for (auto& host : hosts_) {
      host.records.clear();
      host.seen_alive = {honest_keys.begin(), honest_keys.end()};
    }
    settle();
    if (decides(false)) return;
    // Only the limit on undecided lists may force persons to begin anew.
    outcome_.has_begun_anew = proposed_.back().under.size() == policy::lists_under_max;
    if (!outcome_.has_begun_anew || !decides(true))
      outcome_.broken.insert("persons can decide again after the attack");
  }

  bool decides(bool is_first) {
    for (std::size_t attempt = 0; attempt < 2 * hosts_.size(); ++attempt) {
      const auto hash =
          propose(hosts_[attempt % hosts_.size()], {{"a", 1}, {"b", 1}, {"c", 1}}, is_first);
      if (hash.empty()) continue;
      settle();
      for (auto& host : hosts_) static_cast<void>(host.voting.approve(host, hash, true));
      settle();
      const auto follows = [&](VotingHost& host) {
        return is_first ? host.voting.trust(host, hash, false).has_value()
                        : host.followed_hash() == hash;
      };
      if (std::ranges::all_of(hosts_, follows)) return true;
    }
    return false;
  }

  void settle() {
    for (int round = 0, quiet = 0; round < 20 && quiet < 2; ++round, ++quiet) {
      now_ += std::chrono::minutes{1};
      for (auto& writer : hosts_) {
        for (const auto& [key, value] : step(writer)) {
          for (auto& host : hosts_) host.records[key] = value;
          quiet = 0;
        }
      }
    }
  }

  core::Prng prng_;
  core::Instant now_{};
  std::vector<VotingHost> hosts_;
  std::vector<SignedDecision> proposed_;  // With the votes of honest hosts.
  std::vector<std::pair<std::string, core::Bytes>> written_;
  std::set<std::string> approved_;   // The hashes of the proposals of honest persons.
  std::set<std::string> replacing_;  // Those for which a person has given up another proposal.
  std::map<std::uint64_t, SignedDecision> followed_;
  std::map<core::Bytes, std::uint64_t> numbers_;  // By host.
  VoteOutcome outcome_;
};

}

VoteOutcome play_votes(std::uint64_t seed) { return VotePlay{seed}.run(); }

}
