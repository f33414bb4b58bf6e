#include "policy/voting.h"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/guards.h"
#include "core/hex.h"
#include "core/little_endian.h"

namespace starling::policy {
namespace {

using core::Guard;

constexpr auto ballot_prefix = "ballot/";
constexpr auto decision_prefix = "decision/";
// A fight over a record must not fill disks and links.
constexpr std::chrono::minutes rewrite_pause{1};
constexpr std::chrono::seconds objection_pause{10};
constexpr std::size_t verified_records_max = 2048;
constexpr std::size_t kept_decisions_bytes_max = 4 * 1024 * 1024;

constexpr std::size_t proposals_max = 32;

std::unexpected<core::Error> vote_refusal(std::string why) {
  return core::fail(core::Errc::refused, std::move(why));
}

// For the orders of a person. It reads all pages, because the junk of an expelled member stays.
void search_records(const VotingPort& port, const std::string& prefix, const auto& visit) {
  for (auto from = prefix; !from.empty();) {
    const auto page = port.list(prefix, from);
    for (const auto& value : page.values) visit(value);
    from = page.rest;
  }
}

// Checks no signature.
bool has_hash(const VotingPort& port, core::BytesView record, const std::string& digits) {
  const auto parts = unpack(record);
  return !parts.empty() && core::to_hex(port.hash(parts.front())).starts_with(digits);
}

std::string rival_text(const SignedDecision& pending, const SignedDecision& rival) {
  return fmt::format(
      "this voter has signed {}, which this proposal would undo if both passed; to abandon the "
      "signed one, run on this voter: starling policy approve --force {}",
      pending.title(), rival.hash.substr(0, safe_hash_digits));
}

// Empty if any vote is invalid, comes from a stranger, or repeats a key.
std::vector<std::pair<core::Bytes, bool>> verify_votes(const VotingPort& port,
                                                       const SignedDecision& decision,
                                                       const std::vector<core::BytesView>& texts) {
  std::vector<std::pair<core::Bytes, bool>> signers;
  Keys seen;
  for (const auto text : texts) {
    const auto vote = port.verify(text);
    if (!vote || !decision.counts(vote->signer) || !seen.insert(vote->signer).second) return {};
    const bool is_by_hand = vote->text == vote_text(decision.hash, true);
    if (vote->text != vote_text(decision.hash, is_by_hand)) return {};
    signers.emplace_back(vote->signer, is_by_hand);
  }
  return signers;
}

}

std::string key_of_ballot(core::BytesView key) { return ballot_prefix + core::to_hex(key); }
std::string key_of_decision(std::uint64_t number) { return decision_prefix + core::to_hex(number); }
std::string key_of_objection(core::BytesView key) { return "objection/" + core::to_hex(key); }

void Voting::start(const VotingPort& port, const Stored& stored) {
  for (const auto record : unpack(stored.decision)) {
    if (followed_) kept_.push_back(*std::move(followed_));
    followed_ = open(port, record);
  }
  const auto parts = unpack(stored.ballot);
  if (parts.empty() || !core::holds(Guard::ballot_durable)) return;
  ballot_ = open(port, parts.front());
  for (std::size_t at = 1; ballot_ && at + 1 < parts.size(); at += 2) {
    signed_lists_[decode_voters(parts[at])] = core::from_little_endian(parts[at + 1]);
  }
}

void Voting::on_welcome(const VotingPort& port, core::BytesView record) {
  if (followed_) return;
  auto decision = open(port, record);
  if (!decision || !decision->is_carried()) return;
  followed_ = std::move(decision);
  store_followed();
}

void Voting::step(const VotingPort& port, core::Instant now) {
  deadline_ = now + rewrite_pause;
  std::erase_if(written_at_, [&](const auto& one) { return now >= one.second + rewrite_pause; });
  if (followed_) {
    // The next numbers are read in every step, however much junk lies behind them.
    const auto rest = follow_page(port, key_of_decision(followed_->number + 1));
    unread_from_ = rest.empty() ? rest : follow_page(port, std::max(rest, unread_from_));
    if (!unread_from_.empty()) deadline_ = now;
  }
  const auto self = port.own_key();
  // A voter has one record for its objection, and uses it for the newest proposal.
  std::tuple<std::uint64_t, std::string, std::string> objection;
  for (auto& [hash, proposal] : read_ballots(port)) {
    if (!proposal.counts(self)) continue;
    // The proposer may lack a decision that a liar has shown only to this future voter.
    if (followed_ && proposal.basis != followed_->hash) keep_record(port, *followed_, now);
    if (auto why = sign_if_backed(port, proposal); !why.empty())
      objection = std::max(objection, std::tuple{proposal.number, hash, std::move(why)});
    if (accepts(proposal)) {
      for (auto& [key, change] : changes_between(followed_->documents, proposal.documents))
        effects_.enacted[key] = std::move(change);
      follow(port, proposal);
    } else if (proposal.is_first() && proposal.votes.contains(self) && proposal.is_carried()) {
      keep_record(port, proposal, now);
    }
  }
  if (const auto& [number, hash, why] = objection; number > followed_number())
    publish_objection(port, hash, why, now);
  if (has_open_ballot() && ballot_->votes.contains(self) &&
      port.read(key_of_ballot(self)) != ballot_->record()) {
    rewrite(key_of_ballot(self), ballot_->record(), now);
  }
  for (const auto& decision : kept_) keep_record(port, decision, now);
  if (followed_ && followed_->counts(self)) keep_record(port, *followed_, now);
}

std::optional<core::Instant> Voting::next_deadline() const {
  return followed_ || ballot_ ? std::optional{deadline_} : std::nullopt;
}

Voting::Effects Voting::take_effects() { return std::exchange(effects_, {}); }

// ---- records ------------------------------------------------------------------------------------

std::optional<SignedDecision> Voting::open(const VotingPort& port, core::BytesView record,
                                           std::uint64_t number_max) {
  if (record.empty()) return std::nullopt;
  if (verified_.size() >= verified_records_max) verified_.clear();
  auto parts = unpack(record);
  std::optional<SignedDecision> opened;
  if (auto decision = parts.empty() ? std::nullopt : decode_decision(parts.front())) {
    opened = SignedDecision{*std::move(decision), core::to_hex(port.hash(parts.front()))};
    parts.erase(parts.begin());
  }
  const auto [entry, is_new] = verified_.try_emplace(port.hash(record));
  auto& signers = entry->second;
  if (is_new && opened && opened->cluster == cluster_) signers = verify_votes(port, *opened, parts);
  if (signers.empty() || opened->number > number_max) {
    if (is_new) ++records_ignored_;
    return std::nullopt;
  }
  for (std::size_t at = 0; at < parts.size(); ++at) {
    opened->votes[signers[at].first] = {signers[at].second, core::Bytes{parts[at]}};
  }
  return opened;
}

void Voting::add_ballot(const VotingPort& port, core::BytesView record, Proposals& to) {
  auto ballot = open(port, record, followed_number() + numbers_ahead_max);
  if (!ballot || ballot->number <= followed_number()) return;
  if (to.size() >= proposals_max && !to.contains(ballot->hash)) return;
  auto& votes = to.try_emplace(ballot->hash, *ballot).first->second.votes;
  for (auto& [key, vote] : ballot->votes) {
    if (!votes[key].is_by_hand) votes[key] = std::move(vote);
  }
}

Voting::Proposals Voting::read_ballots(const VotingPort& port) {
  Proposals found;
  auto voters = followed_ ? followed_->voters : VoterList{};
  if (has_open_ballot()) {
    found.emplace(ballot_->hash, *ballot_);
    for (const auto& list : ballot_->lists()) voters.insert(list.begin(), list.end());
  }
  for (const auto& [key, weight] : voters) add_ballot(port, port.read(key_of_ballot(key)), found);
  return found;
}

// Voters collect different votes for one decision. Any quorum will do.
void Voting::keep_record(const VotingPort& port, const SignedDecision& decision,
                         core::Instant now) {
  const auto key = key_of_decision(decision.number);
  const auto stored = open(port, port.read(key));
  if (!stored || stored->hash != decision.hash || !stored->is_carried())
    rewrite(key, decision.record(), now);
}

void Voting::rewrite(const std::string& key, core::Bytes value, core::Instant now) {
  const auto [written, is_due] = written_at_.try_emplace(key, now);
  if (is_due) effects_.records[key] = std::move(value);
  deadline_ = std::min(deadline_, written->second + rewrite_pause);
}

// ---- following ----------------------------------------------------------------------------------

std::string Voting::follow_page(const VotingPort& port, const std::string& from) {
  const auto page = port.list(decision_prefix, from);
  for (const auto& record : page.values) {
    auto decision = open(port, record);
    if (decision && accepts(*decision)) follow(port, *std::move(decision));
  }
  return page.rest;
}

bool Voting::accepts(const SignedDecision& decision) const {
  return followed_ && decision.number > followed_->number &&
         decision.under.contains(followed_->voters) && decision.is_carried();
}

void Voting::follow(const VotingPort& port, SignedDecision decision) {
  const bool connects_lists = followed_->is_first() || followed_->lists().size() > 1;
  if (connects_lists && followed_->counts(port.own_key())) kept_.push_back(*std::move(followed_));
  followed_ = std::move(decision);
  std::size_t bytes = 0;
  for (const auto& one : kept_) bytes += one.record().size();
  for (; bytes > kept_decisions_bytes_max; kept_.pop_front())
    bytes -= kept_.front().record().size();
  if (core::holds(Guard::decision_durable)) store_followed();
}

void Voting::store_followed() {
  std::vector<core::Bytes> records;
  for (const auto& decision : kept_) records.push_back(decision.record());
  if (followed_) records.push_back(followed_->record());
  effects_.decision = pack(records);
}

// ---- signing ------------------------------------------------------------------------------------

// A list that this voter has signed may be in force elsewhere.
std::set<VoterList> Voting::binding_lists() const {
  std::set<VoterList> lists{followed_->voters};
  for (const auto& [list, number] : signed_lists_) {
    if (number > followed_->number && core::holds(Guard::under_signed_lists)) lists.insert(list);
  }
  return lists;
}

const SignedDecision* Voting::pending() const {
  if (!followed_ || !has_open_ballot() || ballot_->is_first()) return nullptr;
  return ballot_->basis == followed_->hash ? &*ballot_ : nullptr;
}

core::Result<void> Voting::may_sign(const VotingPort& port, const SignedDecision& proposal) const {
  if (!proposal.counts(port.own_key())) {
    return vote_refusal(
        "this node is not a voter; run the command on a member listed by starling policy voters");
  }
  if (followed_ && !proposal.is_first() && proposal.basis != followed_->hash) {
    return vote_refusal("that proposal does not build on " + followed_->title() +
                        " and could undo it; propose the change again");
  }
  if (ballot_ && ballot_->hash == proposal.hash) return {};
  if (ballot_ && !core::meets(Guard::one_vote_per_number, proposal.number > ballot_->number)) {
    return vote_refusal(
        "this voter has signed " + ballot_->title() +
        " and can only sign higher-numbered decisions; propose the change again on this voter");
  }
  if (proposal.is_first()) return {};
  if (!followed_)
    return vote_refusal("this node has no trusted decision; run starling policy voters trust HASH");
  if (!std::ranges::includes(proposal.under, binding_lists())) {
    if (proposal.under.size() == lists_under_max)
      return vote_refusal(
          "more than 8 voter lists are undecided; run starling policy voters propose --start-over");
    return vote_refusal(proposal.title() +
                        " omits a voter list that this voter follows or has signed; propose the "
                        "change again on this voter");
  }
  return {};
}

core::Result<void> Voting::sign(const VotingPort& port, SignedDecision& proposal, bool is_by_hand) {
  STARLING_TRY(may_sign(port, proposal));
  const bool is_new_list = !followed_ || proposal.voters != followed_->voters;
  if (is_new_list && !has_quorum(port.alive(), proposal.voters)) {
    return vote_refusal("less than two thirds of the new voters are alive; see starling members");
  }
  auto text = STARLING_TRY(port.sign(vote_text(proposal.hash, is_by_hand)));

  const auto self = port.own_key();
  proposal.votes[self] = {is_by_hand, std::move(text)};
  ballot_ = proposal;
  ballot_->votes = {{self, proposal.votes[self]}};
  std::erase_if(signed_lists_, [this](const auto& one) { return one.second <= followed_number(); });
  signed_lists_[proposal.voters] = proposal.number;
  std::vector<core::Bytes> parts{ballot_->record()};
  for (const auto& [list, number] : signed_lists_)
    parts.insert(parts.end(), {encode(list), core::little_endian(number)});
  effects_.ballot = pack(parts);
  effects_.records[key_of_ballot(self)] = parts.front();
  return {};
}

std::string Voting::sign_if_backed(const VotingPort& port, SignedDecision& proposal) {
  if (!followed_ || proposal.is_first() || proposal.number <= followed_->number) return "";
  if (proposal.basis != followed_->hash || proposal.votes.contains(port.own_key())) return "";
  if (!core::meets(Guard::persons_first, has_persons(proposal.persons(), followed_->voters)))
    return "";
  if (const auto allowed = may_sign(port, proposal); !allowed) return allowed.error().detail;
  if (pending() != nullptr) return rival_text(*pending(), proposal);
  auto objection = port.objection_to(changes_between(followed_->documents, proposal.documents));
  if (!objection.empty()) return objection;
  const auto done = sign(port, proposal, false);
  return done ? "" : done.error().detail;
}

void Voting::publish_objection(const VotingPort& port, const std::string& hash,
                               const std::string& why, core::Instant now) {
  const auto key = key_of_objection(port.own_key());
  if (std::exchange(objected_to_, hash) != hash) written_at_.erase(key);
  if (!port.read(key).starts_with(hash)) rewrite(key, hash + why, now);
  deadline_ = std::min(deadline_, now + objection_pause);
}

// ---- orders of a person -------------------------------------------------------------------------

core::Result<SignedDecision> Voting::propose(const VotingPort& port, Decision draft,
                                             bool is_first) {
  is_first |= !followed_;
  if (!is_first && !followed_->voters.contains(port.own_key())) {
    return vote_refusal(
        "this change requires a vote, and this node is not a voter; run the command on a member "
        "listed by starling policy voters");
  }
  draft.cluster = cluster_;
  draft.basis = followed_ ? followed_->hash : "";
  draft.under = is_first ? std::set<VoterList>{} : binding_lists();
  auto last = std::max(followed_number(), ballot_ ? ballot_->number : 0);
  // Other voters can sign only what their own ballots allow. But a lying voter must not push the
  // number out of range, and once it is expelled, the lists of its choice must not count.
  const auto alive = port.alive();
  const auto is_alive = [&](const core::Bytes& key) { return alive.contains(key); };
  for (const auto& [hash, other] : is_first ? proposals(port) : read_ballots(port)) {
    last = std::max(last, std::min(other.number, followed_number() + numbers_ahead_max / 2));
    if (is_first || std::ranges::none_of(other.signers(), is_alive)) continue;
    for (const auto& list : other.lists()) {
      if (draft.under.size() < lists_under_max && has_quorum(alive, list)) draft.under.insert(list);
    }
  }
  draft.number = last + 1;
  STARLING_TRY(check_limits(draft));
  if (!draft.counts(port.own_key()))
    return vote_refusal(
        "this node is not on the proposed voter list; run the command on one of the new voters");
  SignedDecision proposal{draft, core::to_hex(port.hash(encode(draft)))};
  STARLING_TRY(sign(port, proposal, true));
  return proposal;
}

core::Result<SignedDecision> Voting::approve(const VotingPort& port, const std::string& hash,
                                             bool may_replace) {
  auto proposal = find(port, hash);
  if (!proposal || proposal->number == followed_number()) return proposal;
  // Nodes follow a first decision only by hand.
  if (!may_replace && !proposal->is_first() && pending() != nullptr &&
      pending()->hash != proposal->hash && may_sign(port, *proposal))
    return vote_refusal(rival_text(*pending(), *proposal));
  STARLING_TRY(sign(port, *proposal, true));
  return proposal;
}

core::Result<void> Voting::trust(const VotingPort& port, const std::string& hash,
                                 bool may_go_back) {
  if (followed_ && followed_->hash.starts_with(hash)) return {};
  Voting successor{cluster_};
  search_records(port, decision_prefix, [&](core::BytesView record) {
    if (!successor.followed_ && !has_hash(port, record, hash)) return;
    auto decision = open(port, record);
    if (!decision) return;
    if (successor.accepts(*decision)) return successor.follow(port, *std::move(decision));
    if (!successor.followed_ && decision->is_carried()) successor.followed_ = std::move(decision);
  });
  const auto& newest = successor.followed_;
  if (!newest)
    return vote_refusal("this node has no decision " + hash +
                        " that reached a quorum; see starling policy voters");
  if (followed_ && newest->hash == followed_->hash) return {};
  if (newest->number <= followed_number() && !may_go_back) {
    return vote_refusal(
        fmt::format("this node follows {}, and {} is not newer; to trust it anyway, pass --force",
                    followed_->title(), newest->title()));
  }
  followed_ = newest;
  kept_ = std::move(successor.kept_);
  store_followed();
  return {};
}

void Voting::trust_none() {
  followed_.reset();
  kept_.clear();
  store_followed();
}

Voting::Proposals Voting::proposals(const VotingPort& port, const std::string& hash) {
  auto found = read_ballots(port);
  std::erase_if(found, [&](const auto& one) { return !one.first.starts_with(hash); });
  search_records(port, ballot_prefix, [&](core::BytesView record) {
    if (has_hash(port, record, hash)) add_ballot(port, record, found);
  });
  return found;
}

core::Result<SignedDecision> Voting::find(const VotingPort& port, const std::string& hash) {
  auto found = proposals(port, hash);
  if (followed_ && followed_->hash.starts_with(hash)) found.emplace(followed_->hash, *followed_);
  if (found.empty())
    return vote_refusal("this node has no open proposal " + hash + "; see starling policy voters");
  if (found.size() > 1)
    return vote_refusal(hash + " is ambiguous; enter all the digits that the proposer gave you");
  return found.begin()->second;
}

}
