#pragma once
// Carries out `forget_after`: measures absences, holds roll calls as surveys, and applies their
// results to the roster. membership/roll_call.h has the rule.
//
// The failure detector only says when a roll call is worth holding, because its view of distant
// members can be stale. A quorum consists of fresh answers, and each member that answers can veto
// the removal of a member that it has seen in time.
//
// A removed host returns by dialling a member. So a node expires only members that could dial it.
//
// With the setting off, a node vetoes all removals, and calls the roll only to promote a candidate.

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "membership/absences.h"
#include "membership/roll_call.h"
#include "node/inspect/surveys.h"
#include "node/overlay/dial_tests.h"
#include "node/roster/joining.h"

namespace starling::node {

class RollCalls {
 public:
  // The references outlive this.
  RollCalls(Shared& shared, membership::Membership& members, const Neighbours& neighbours,
            const DialTests& dial_tests, Joining& joining, Surveys& surveys,
            const Persisted& persisted);

  // Call it at least once a second. Only a node that is `ready` calls the roll: hosts in their
  // first sync must not remove the members that have the data.
  void poll(Readiness readiness, membership::Effects& effects);
  void on_changed(const membership::Changed& change);
  void on_dialled_by(core::NodeId peer);
  // Returns the members whose removal this node vetoes; none if the caller has other standings.
  std::optional<gossip::MemberSet> answer(const Survey& call);
  // This node is shutting down, and `receiver` holds all its data, unless it is zero. Marks that in
  // the roster, and calls `done` when the receiver has the mark, or after a short timeout.
  void on_handed_over(core::NodeId receiver, std::move_only_function<void()> done);
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  // If this node sees no quorum: the overdue members that prevent it, having not handed over.
  std::vector<core::NodeId> overdue_without_quorum() const;
  // The members that have been away for too long, but could dial neither this node nor a hub.
  std::vector<core::NodeId> overdue_without_hub() const;

 private:
  struct Farewell {
    core::NodeId receiver;
    core::Instant until;
    std::move_only_function<void()> done;  // Empty once it was called.
  };

  core::Instant instant() const { return shared_.clock.instant(); }
  bool is_on() const { return forget_after_ > core::Duration{}; }
  bool seems_present(core::NodeId id) const;
  bool is_overdue(core::NodeId id) const;
  bool could_dial_us(core::NodeId id) const;
  // As the failure detector sees it.
  std::vector<membership::RollEntry> expected_roll() const;
  membership::RosterChanges changes_after(membership::Roll roll) const;
  void measure_absences(core::Duration elapsed);
  bool is_call_due();
  void conclude(const SurveyReply& answers);
  membership::VoterStanding own_standing() const;

  Shared& shared_;
  membership::Membership& members_;
  const Neighbours& neighbours_;
  const DialTests& dial_tests_;
  Joining& joining_;
  Surveys& surveys_;
  const core::NodeId self_ = shared_.options.id;
  const core::Duration forget_after_ = shared_.options.forget_after;
  const core::Duration tick_;  // All work that visits every member is done at this interval.
  membership::Absences absences_;
  std::optional<core::Instant> ticked_at_;
  core::Instant saved_at_{};
  std::uint64_t roster_version_ = 0;
  core::Instant roster_changed_at_{};
  core::Instant called_at_{};  // By any member.
  core::Duration backoff_{};   // Grows with each roll call that leaves the roster as it is.
  std::optional<core::Instant> wanted_since_;
  bool is_calling_ = false;
  std::vector<core::NodeId> silent_;  // Seemed present, but did not answer the last roll call.
  std::optional<Farewell> farewell_;
};

}
