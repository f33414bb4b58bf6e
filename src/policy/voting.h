#pragma once
// The voting logic of one node: what it signs and which decision it follows. Records are trusted
// only if their signatures verify. The daemon runs this class on a worker thread because its port
// blocks, and the simulator runs the same code.
//
//   a person proposes ─▶ people approve ──▶ other voters sign ─▶ one sees the quorum ─▶ all follow
//   └───────────────────── ballot/KEY ──────────────────────┘    decision/NUMBER

#include <deque>

#include "core/time.h"
#include "policy/decision.h"

namespace starling::policy {

std::string key_of_ballot(core::BytesView key);
std::string key_of_decision(std::uint64_t number);
std::string key_of_objection(core::BytesView key);

// Provides access to a node's cryptography, records and status.
class VotingPort {
 public:
  struct Opened {
    core::Bytes signer;
    core::Bytes text;
  };
  struct Page {
    std::vector<core::Bytes> values{};
    std::string rest{};  // The key at which to go on; empty: there is no more.
  };

  virtual ~VotingPort() = default;
  virtual core::Bytes own_key() const = 0;
  virtual core::Bytes hash(core::BytesView bytes) const = 0;
  virtual core::Result<core::Bytes> sign(core::BytesView text) const = 0;
  virtual std::optional<Opened> verify(core::BytesView signed_text) const = 0;
  // Empty if there is no such record.
  virtual core::Bytes read(const std::string& key) const = 0;
  // A bounded number of the records with this prefix, in key order, beginning at `from`.
  virtual Page list(const std::string& prefix, const std::string& from) const = 0;
  virtual Keys alive() const = 0;
  // Why this node would not follow the new documents; empty: it would.
  virtual std::string objection_to(const DocumentChanges& changes) const = 0;
};

class Voting {
 public:
  // The values of Meta::decision and Meta::ballot.
  struct Stored {
    core::Bytes decision{};
    core::Bytes ballot{};
  };
  // The driver makes the first two durable before it writes a record, or acts on followed().
  struct Effects {
    std::optional<core::Bytes> decision{};
    std::optional<core::Bytes> ballot{};
    std::map<std::string, core::Bytes> records{};
    DocumentChanges enacted{};  // By decisions whose quorum this voter has found.
  };
  using Proposals = std::map<std::string, SignedDecision>;  // By hash.

  explicit Voting(core::ClusterId cluster) : cluster_{cluster} {}
  // Ignores what was stored in another cluster.
  void start(const VotingPort& port, const Stored& stored);
  // Takes the record of the inviter's decision, unless this node follows a decision.
  void on_welcome(const VotingPort& port, core::BytesView record);
  // Call it when records have changed, at the deadline, and after each order.
  void step(const VotingPort& port, core::Instant now);
  // None: this node takes no part in votes, and needs no step.
  std::optional<core::Instant> next_deadline() const;
  Effects take_effects();

  // Operator commands. Their errors are shown to the user, and `hash` may be a prefix. propose()
  // fills in the draft's cluster, number, basis and governing voter lists, then signs it.
  core::Result<SignedDecision> propose(const VotingPort& port, Decision draft, bool is_first);
  core::Result<SignedDecision> approve(const VotingPort& port, const std::string& hash,
                                       bool may_replace = false);
  core::Result<void> trust(const VotingPort& port, const std::string& hash, bool may_go_back);
  void trust_none();

  // The undecided proposals, including those from members that are not voters.
  Proposals proposals(const VotingPort& port, const std::string& hash = "");
  // One of these, or the followed decision.
  core::Result<SignedDecision> find(const VotingPort& port, const std::string& hash);
  // The proposal on the followed decision that this voter has signed; null: none. It may have
  // passed elsewhere, and then a rival would undo it.
  const SignedDecision* pending() const;
  core::ClusterId cluster() const { return cluster_; }
  const std::optional<SignedDecision>& followed() const { return followed_; }
  // The earlier decisions that a node may need to get to the followed one. Only voters keep them.
  const std::deque<SignedDecision>& kept() const { return kept_; }
  std::uint64_t records_ignored() const { return records_ignored_; }

 private:
  using Signers = std::vector<std::pair<core::Bytes, bool>>;  // Key, and whether by hand.

  std::uint64_t followed_number() const { return followed_ ? followed_->number : 0; }
  bool has_open_ballot() const { return ballot_ && ballot_->number > followed_number(); }
  std::optional<SignedDecision> open(const VotingPort& port, core::BytesView record,
                                     std::uint64_t number_max = UINT64_MAX);
  void add_ballot(const VotingPort& port, core::BytesView record, Proposals& to);
  Proposals read_ballots(const VotingPort& port);
  std::string follow_page(const VotingPort& port, const std::string& from);
  bool accepts(const SignedDecision& decision) const;
  void follow(const VotingPort& port, SignedDecision decision);
  void store_followed();
  std::set<VoterList> binding_lists() const;
  core::Result<void> may_sign(const VotingPort& port, const SignedDecision& proposal) const;
  core::Result<void> sign(const VotingPort& port, SignedDecision& proposal, bool is_by_hand);
  // Returns this voter's reason for not signing a manually approved proposal, or an empty string.
  std::string sign_if_backed(const VotingPort& port, SignedDecision& proposal);
  void publish_objection(const VotingPort& port, const std::string& hash, const std::string& why,
                         core::Instant now);
  void keep_record(const VotingPort& port, const SignedDecision& decision, core::Instant now);
  void rewrite(const std::string& key, core::Bytes value, core::Instant now);

  core::ClusterId cluster_;
  std::optional<SignedDecision> followed_;
  std::deque<SignedDecision> kept_;
  std::optional<SignedDecision> ballot_;
  std::map<VoterList, std::uint64_t> signed_lists_;  // With the last number that proposed each.

  std::map<core::Bytes, Signers> verified_;  // By the hash of a record. Empty: it is invalid.
  std::map<std::string, core::Instant> written_at_;
  std::string objected_to_;  // The hash of a proposal.
  std::string unread_from_;  // Where the walk through the decisions goes on.
  core::Instant deadline_{};
  std::uint64_t records_ignored_ = 0;
  Effects effects_;
};

}
