#pragma once
// Runs policy::Voting once against the real store and key, optionally with an operator's command.
// The job copies what it needs from the event loop, so it can run on a worker. All functions block.

#include <functional>

#include "identity/node_key.h"
#include "node/api/local_api.h"
#include "policy/attendance.h"
#include "policy/voting.h"
#include "ports/store.h"

namespace starling::app {

class VoteJob final : public policy::VotingPort {
 public:
  using Objection = std::function<std::string(const policy::DocumentChanges&)>;
  struct Circumstances {
    core::Now now{};
    node::Status status{};
    policy::Attendance attendance{};  // The minutes that the audit log lacks.
    Objection objection{};
  };

  VoteJob(ports::Store& store, identity::NodeKey key, policy::Voting& voting, Circumstances around)
      : store_{store}, key_{std::move(key)}, voting_{voting}, around_{std::move(around)} {}

  // Orders that sign or trust must be followed by step().
  node::AdminResult carry_out(const policy::VoteOrder& order);
  // Makes decision and ballot durable, and returns the records to write. An error is final.
  core::Result<policy::DocumentChanges> step();
  core::Result<void> persist(const policy::Voting::Effects& effects);
  // A maximum TTL needs its record, too. These are the ones that a voter must write again.
  policy::DocumentChanges spoilt_max_ttls() const;

  core::Bytes own_key() const override { return key_.hash(); }
  core::Bytes hash(core::BytesView bytes) const override { return identity::sha256(bytes); }
  core::Result<core::Bytes> sign(core::BytesView text) const override;
  std::optional<Opened> verify(core::BytesView signed_text) const override;
  core::Bytes read(const std::string& key) const override { return value_of(key).value_or(""); }
  Page list(const std::string& prefix, const std::string& from) const override;
  policy::Keys alive() const override;
  std::string objection_to(const policy::DocumentChanges& changes) const override;

 private:
  using Text = core::Result<std::string>;

  std::uint64_t now_ms() const;
  std::optional<core::Bytes> value_of(const std::string& key) const;
  Text show(const std::string& digits);
  Text plan() const;
  core::Result<node::AdminResult> propose(const policy::VoteOrder& order);
  Text approve(const policy::VoteOrder& order);
  Text trust(const policy::VoteOrder& order);
  // Returns why these changes cannot be signed even manually, or an empty string if they can.
  std::string veto_reason(const policy::DocumentChanges& changes) const;
  core::Result<void> check_trust(const policy::SignedDecision& next, bool is_forced) const;
  core::Result<policy::Decision> draft_for(const policy::VoteOrder& order) const;
  core::Result<policy::VoterList> voters_for(const policy::VoteOrder& order) const;
  core::Result<policy::Attendance> last_week() const;

  ports::Store& store_;
  const identity::NodeKey key_;
  policy::Voting& voting_;
  const Circumstances around_;
};

}
