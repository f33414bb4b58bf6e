#pragma once
// Implements `forget_after`: tracks how long members have been absent, runs roll calls as surveys,
// and applies the results to the roster. Who should be removed is decided in
// membership/removal_policy.h, and who may remove them in membership/roll_call.h.
//
// The failure detector is used only to decide when to run a roll call, because its view of distant
// members can be stale. Only fresh responses count towards a quorum, and any respondent can veto
// the removal of a member that it has seen recently enough.
//
// A removed host rejoins by connecting to a member, so a node expires only members that would be
// able to connect to it.
//
// The ids that a host leaves behind by starting from an image (membership/images.h) can never
// answer. They count against no majority, and need no roll call if `host_id` identifies the host.
//
// If the setting is off, the node vetoes all removals and runs roll calls only to promote
// candidates.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "membership/absences.h"
#include "membership/removal_policy.h"
#include "membership/roll_call.h"
#include "node/horizon/horizon_tracker.h"
#include "node/inspect/surveys.h"
#include "node/overlay/dial_tests.h"
#include "node/replication/stuck_watch.h"
#include "node/roster/joining.h"

namespace starling::node {

class RollCalls {
 public:
  // The references outlive this.
  RollCalls(Shared& shared, membership::Membership& members, const Neighbours& neighbours,
            const DialTests& dial_tests, const HorizonTracker& tracker, const StuckWatch& stuck,
            Joining& joining, Surveys& surveys, const Persisted& persisted);

  // Must be called at least once a second. Only a `ready` node starts roll calls, so that hosts in
  // their first sync cannot remove the members that hold the data.
  void poll(Readiness readiness, membership::Effects& effects);
  void on_changed(const membership::Changed& change);
  void on_dialled_by(core::NodeId peer);
  // Returns the members whose removal this node vetoes, or nullopt if it disagrees with the caller
  // about the members' voting status.
  std::optional<gossip::MemberSet> answer(const Survey& call);
  // Records in the roster that this node is shutting down and that `receiver`, if non-zero, holds
  // all its data. Calls `done` once the receiver has that update, or after a short timeout.
  void on_handed_over(core::NodeId receiver, std::move_only_function<void()> done);
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  // Whether the automatic rules apply.
  bool is_automatic() const;
  // Whether a stuck member is the only path to the others that this host has ever had. This node
  // then acts like a spoke: it removes nobody who is present, and that member does not wait for it.
  bool depends_on_stuck() const;
  // If there is no quorum, returns the overdue members that prevent one because they did not hand
  // over.
  std::vector<core::NodeId> overdue_without_quorum() const;
  // Returns the overdue members that would be unable to connect to this node or to a hub.
  std::vector<core::NodeId> overdue_without_hub() const;

 private:
  struct Farewell {
    core::NodeId receiver;
    core::Instant until;
    std::move_only_function<void()> done;  // Empty once it was called.
  };

  core::Instant instant() const { return shared_.clock.instant(); }
  bool has_duration() const { return forget_after_ > core::Duration{}; }
  bool is_on() const { return has_duration() || shared_.options.removes_automatically; }
  bool marks_handovers() const;
  // All work that visits every member is done at this interval.
  core::Duration tick() const;
  bool seems_present(core::NodeId id) const;
  membership::Condition condition_of(core::NodeId id) const;
  membership::RemovalFacts facts() const;
  membership::Absence absence_of(core::NodeId id) const;
  bool is_overdue(core::NodeId id, const membership::RemovalFacts& facts) const;
  bool could_dial_us(core::NodeId id) const;
  bool could_be_dialled(core::NodeId id) const;
  // Whether this node might lose contact with a third member if it removed this one.
  bool may_be_only_path(core::NodeId id) const;
  // Whether some member holds up early purges, because this node has no frontier for it.
  bool is_any_uncovered() const;
  bool is_early_purge_waiting(core::NodeId id) const;
  // The result that the failure detector predicts.
  std::vector<membership::RollEntry> expected_roll() const;
  membership::RosterChanges changes_after(membership::Roll roll) const;
  void measure_absences(core::Duration elapsed);
  void watch_roster();
  void log_removals(const membership::Roster& before);
  bool has_run_since(core::NodeId id, core::Instant time) const;
  std::vector<core::NodeId> ids_left_behind(const membership::Contact& member,
                                            core::Instant joined_at) const;
  void excuse_superseded(std::span<membership::RollEntry> roll) const;
  void remove_superseded();
  // How often to ask whether distant members are still alive; none: never.
  std::optional<core::Duration> check_interval() const;
  bool is_call_due();
  bool accepts_removal(core::NodeId id, core::NodeId caller,
                       const membership::RemovalFacts& facts) const;
  void conclude(const SurveyReply& answers);
  membership::VoterStanding own_standing() const;

  Shared& shared_;
  membership::Membership& members_;
  const Neighbours& neighbours_;
  const DialTests& dial_tests_;
  const HorizonTracker& tracker_;
  const StuckWatch& stuck_;
  Joining& joining_;
  Surveys& surveys_;
  const core::NodeId self_ = shared_.options.id;
  const core::Duration forget_after_ = shared_.options.forget_after;
  membership::Absences absences_;
  std::optional<core::Instant> ticked_at_;
  core::Instant saved_at_{};
  core::Instant uncovered_at_{};  // The last tick at which is_any_uncovered() was true.
  std::uint64_t roster_version_ = 0;
  core::Instant roster_changed_at_{};
  core::Instant called_at_{};  // By any member.
  core::Duration backoff_{};   // Grows with each roll call that leaves the roster as it is.
  std::optional<core::Instant> wanted_since_;
  bool is_calling_ = false;
  std::vector<core::NodeId> silent_;  // Seemed present, but did not answer the last roll call.
  std::optional<Farewell> farewell_;
  membership::Roster watched_;  // The roster at the last tick.
  // New members whose hosts may have left ids behind, until those have been dealt with.
  std::map<core::NodeId, core::Instant> joined_at_;
};

}
