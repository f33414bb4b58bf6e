#pragma once
// A decision holds the complete state that voters control: the voter list, the active documents,
// and the permits for guarded commands. This file defines its format and quorum arithmetic. See
// voting.h for the rules on signing and following decisions.

#include <array>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/little_endian.h"
#include "core/result.h"
#include "core/stamp.h"

namespace starling::policy {

inline constexpr std::size_t voters_min = 3;
inline constexpr std::size_t voters_max = 15;  // Each signature takes 5.3 kB.
inline constexpr std::uint64_t voter_weight_max = 3;
inline constexpr std::size_t lists_under_max = 8;
// Every ballot carries the whole decision.
inline constexpr std::size_t decision_bytes_max = 512 * 1024;
// One proposal must not use up all numbers.
inline constexpr std::uint64_t numbers_ahead_max = 1000;
// A member can compute a second decision whose hash begins with the same few digits.
inline constexpr std::size_t safe_hash_digits = 32;
inline constexpr std::size_t short_hash_digits = 8;
inline constexpr std::uint64_t permit_ms = 86'400'000;
inline constexpr std::array<std::string_view, 4> guardable_commands{"adopt", "forget", "invite",
                                                                    "meet"};

using Keys = std::set<core::Bytes>;                      // Hashes of public keys.
using VoterList = std::map<core::Bytes, std::uint64_t>;  // The weight of each such key.

std::uint64_t total_weight(const VoterList& list);
std::uint64_t weight_of(const Keys& keys, const VoterList& list);
// Two thirds, and one third, rounded up.
std::uint64_t quorum_weight(const VoterList& list);
std::uint64_t persons_weight(const VoterList& list);
bool has_quorum(const Keys& keys, const VoterList& list);
// Whether these manual approvals are enough for other voters to sign automatically.
bool has_persons(const Keys& keys, const VoterList& list);

struct GovernedDocument {
  core::Bytes text{};
  core::Stamp written{};
  std::uint64_t expiry_ms = 0;  // 0: never.

  friend bool operator==(const GovernedDocument&, const GovernedDocument&) = default;
};
// By the keys of documents.h.
using GovernedDocuments = std::map<std::string, GovernedDocument>;
using DocumentChanges = std::map<std::string, std::optional<GovernedDocument>>;  // None removes.
DocumentChanges changes_between(const GovernedDocuments& before, const GovernedDocuments& after);

struct Permit {
  std::string command;  // "invite", "forget edge-d"
  core::NodeId node;
  std::uint64_t until_ms = 0;
};

struct Decision {
  core::ClusterId cluster{};
  std::uint64_t number = 0;
  VoterList voters{};
  std::set<VoterList> under{};
  GovernedDocuments documents{};
  std::set<std::string> guarded{};
  std::vector<Permit> permits{};
  std::string basis{};  // The hash of the decision that its proposer followed; empty: none.

  // A first decision is only signed manually, and a node follows it only when an operator says so.
  bool is_first() const { return under.empty(); }
  // The decision needs a quorum of each of these: `under` and `voters`.
  std::set<VoterList> lists() const;
  bool counts(const core::Bytes& key) const;
  bool allows(const std::string& command, core::NodeId node, std::uint64_t now_ms) const;
};

// The error names the limit that is broken.
core::Result<void> check_limits(const Decision& decision);
core::Bytes encode(const Decision& decision);
// None unless encode() gives exactly these bytes, and the decision is within its limits.
std::optional<Decision> decode_decision(core::BytesView bytes);
core::Bytes encode(const VoterList& list);
VoterList decode_voters(core::BytesView bytes);

// Byte strings, each after its length. Unpacking gives no part if the bytes are cut off, or have
// far more parts than any decision.
core::Bytes pack(const std::vector<core::Bytes>& parts);
std::vector<core::BytesView> unpack(core::BytesView bytes);

// Reads packed parts in order. Missing parts read as empty.
class PartReader {
 public:
  explicit PartReader(core::BytesView bytes) : parts_{unpack(bytes)} {}
  bool has_more() const { return next_ < parts_.size(); }
  core::BytesView view() { return has_more() ? parts_[next_++] : core::BytesView{}; }
  core::Bytes bytes() { return core::Bytes{view()}; }
  std::uint64_t number() { return core::from_little_endian(view()); }

 private:
  std::vector<core::BytesView> parts_;
  std::size_t next_ = 0;
};

struct Vote {
  bool is_by_hand = false;
  core::Bytes signed_text{};
};

// A decision with verified votes. A ballot has one vote.
struct SignedDecision : Decision {
  std::string hash{};                   // Of the encoded decision, in hexadecimal.
  std::map<core::Bytes, Vote> votes{};  // By key.

  Keys signers() const;
  Keys persons() const;
  bool is_carried() const;
  std::string title() const;  // "decision 8 (c41f09aa)"
  // The encoded decision and the signed texts, packed.
  core::Bytes record() const;
};

// The text that a voter signs.
std::string vote_text(const std::string& hash, bool is_by_hand);
inline constexpr auto vote_use = "starling/vote/v1";

// An operator's command about votes.
struct VoteOrder {
  enum class Act : std::uint8_t { show, plan, propose, approve, trust };
  Act act = Act::show;
  std::string hash{};  // Its first digits.
  // Trust: also an older decision. Propose: a first decision. Approve: also in place of a rival.
  bool is_forced = false;
  // The rest says what a proposal changes. If all of it is empty, the planned voters are proposed.
  std::vector<std::pair<std::string, std::optional<std::uint64_t>>> voters{};  // Member, weight.
  std::optional<std::set<std::string>> guarded{};
  std::string permit{};
  std::string permit_on{};  // A member; empty: this node.
  DocumentChanges documents{};
};

}
