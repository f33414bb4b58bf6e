#pragma once
// Causal stability: tracks which records every member of the roster is known to hold. Based on
// Golding's time-stamped anti-entropy ("Weak-consistency group communication and membership",
// 1992), with each member's acknowledgement vector summarised as a single number.
//
//   frontier F[o]    this node holds everything that o held as of its cut F[o], or newer versions
//   acknowledgement  the least F over the roster; sent to all members with the hash of the roster
//   completeness     the largest acknowledgement ever reached; survives a change of roster
//   horizon          the largest of its former value, the horizons of other members, and the least
//                    acknowledgement of the roster; tombstones below it may be purged by
//                    nodes that are complete up to there
//
// Only durable data counts. Callers must sync before reporting cuts or equal roots, and must
// persist completeness and the horizon before sending them.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/guards.h"
#include "core/ids.h"
#include "core/limits.h"
#include "core/stamp.h"
#include "stability/coverage.h"
#include "stability/limits.h"
#include "stability/membership_history.h"
#include "stability/progress.h"
#include "stability/repair_terms.h"

namespace starling::stability {

class Stability {
 public:
  // `horizon` and `completeness` as persisted by the former run. The horizon moves in steps of
  // `step_seconds`, which is not zero.
  Stability(core::NodeId self, core::Hlc horizon, core::Hlc completeness,
            std::uint64_t step_seconds = core::limits::horizon_step_seconds)
      : self_{self}, step_seconds_{step_seconds}, horizon_{horizon}, completeness_{completeness} {}

  // ---- events ---------------------------------------------------------------------------------
  // Puts a membership history in force. Acknowledgements stay valid up to joined_since(). Frontiers
  // stay valid up to that of each removed member, and up to each `since` that is raised. If our own
  // interval now begins later, this node has become a joiner, and completeness is reset.
  void set_membership_history(MembershipHistory membership_history);
  // Whether every member runs release 0.5 or later, which is assumed until this is called.
  void set_all_upgraded(bool are_all_upgraded) { are_all_upgraded_ = are_all_upgraded; }
  // Reports that our root at this cut is durable.
  void on_own_cut(core::Cut cut);
  // Caps our own cut, to keep the horizon below a stamp that this node has issued but not yet
  // written. Pass none to remove the cap.
  void limit_own_cut(std::optional<core::Cut> cut) { own_cut_max_ = cut; }
  // Under this roster and horizon, a member's root at `cut` equals ours. `frontier` is what the
  // member's frontier_at(cut) was at that moment; empty if it sent none. A root without a clock
  // lease raises no frontier: after a power cut, its sender may still stamp a write within the cut.
  void on_equal(core::NodeId member, core::Cut cut, std::span<const core::Cut> frontier,
                bool is_leased = true);
  // The member sent compared_at(cut) with a root that equals ours.
  void on_compared(core::Cut cut, std::span<const core::Cut> compared);
  // Under this roster, this node covers the member at the cut of this repair.
  void on_covered(core::NodeId member, const FinishedRepair& repair) {
    raise_frontiers(member, repair.cut, repair.frontier, repair.ended);
  }
  // Reports that this node stored a record created with this stamp. If the record predates its
  // writer's join, frontiers from before the join say nothing about it, so they are lowered below
  // it. While a join is open, the same applies to any record below the horizon, even one that is
  // set aside. Returns true if the record's batch must replace the saved Progress with
  // least_progress().
  bool on_stored(const core::Stamp& made) {
    return made.hlc <= latest_since_ && lower_frontiers_if_late(made);
  }
  // This node has raised `newest` of a removed id. A member that has not heard of that may still
  // accept an older value, so purges wait as they do after a late record. The batch of the new
  // roster must replace the saved Progress with least_progress().
  void on_published();
  // This node has replaced a stub by a placeholder (crdt/stub.h). A host that is returning may
  // have the only value, so purges wait until it has caught up. Returns true as on_stored() does.
  bool on_placeholder();
  // An acknowledgement of `member`. It is ignored unless it was given for the roster with this
  // hash.
  void on_acknowledged(core::NodeId member, std::uint64_t roster_hash, core::Cut cut);
  // All members' acknowledgements as relayed by a member of this roster, in roster order. A list of
  // another length is ignored.
  void on_acknowledgements(std::span<const core::Cut> cuts);
  // The largest acknowledgement that this store gave before this start.
  void recall_acknowledged(core::Hlc acknowledged) { acknowledged_ = acknowledged; }
  // Restores the frontiers and acknowledgements that an earlier process saved. Returns false if
  // they belong to a different roster. The wait for late records resumes in either case.
  bool resume(const Progress& saved);
  // The horizon is durable and in force. It never goes back.
  void set_horizon(core::Hlc horizon);
  // Resets completeness and the frontiers of other members. A node that has lost data must also
  // record this in its membership interval, because other members may have relied on its copy.
  void start_from_nothing();
  // This node acknowledges nothing while a roster is uncommitted, because each newcomer's `since`
  // depends on what this node has acknowledged so far.
  void wait_for_others(bool is_waiting_for_others);
  // Acknowledgements above `told` were never sent: lowers completeness to `told`.
  void forget_above(core::Hlc told) { completeness_ = std::min(completeness_, told); }
  // Members may use different steps, because they adopt any later horizon.
  void set_step(std::uint64_t seconds) { step_seconds_ = seconds; }
  // Declares that this node holds everything up to `up_to`, whatever was acknowledged.
  void declare_complete(core::Hlc up_to) { completeness_ = std::max(completeness_, up_to); }

  // ---- results --------------------------------------------------------------------------------
  core::Cut acknowledgement() const { return acknowledgement_; }
  core::Hlc completeness() const { return completeness_; }
  // The largest acknowledgement that this store has ever given to another member, under any id.
  // Other members hold everything that it had written up to there.
  core::Hlc acknowledged() const { return acknowledged_; }
  // Excludes completeness that was merely declared, after corruption or `adopt`, when writes may be
  // missing.
  core::Hlc proven_completeness() const { return std::min(completeness_, acknowledged_); }
  core::Hlc horizon() const { return horizon_; }
  bool is_waiting_for_others() const { return is_waiting_for_others_; }
  // A node with this completeness is current.
  core::Hlc must_be_complete_to() const;
  // The beginning of our own membership interval.
  core::Hlc since() const;
  // The largest `since` of all intervals.
  core::Hlc latest_since() const { return latest_since_; }
  // The largest `returns_after` in the membership history.
  core::Hlc latest_returns_after() const { return latest_returns_after_; }
  // Whether this node holds everything at or below the horizon that any member holds. If not, it is
  // behind.
  bool is_current() const { return completeness_ >= must_be_complete_to(); }
  // Whether this node is current, or has covered any member since it fell behind. Unlike
  // is_current(), this does not depend on offline members. It is too weak to allow a purge, and is
  // not persisted.
  bool has_caught_up() const {
    return std::max(completeness_, covered_one_) >= must_be_complete_to();
  }
  // Whether this process has covered some member, by a repair or by equal roots, at a later cut.
  bool has_covered_one_after(core::Hlc timestamp) const { return covered_one_ > timestamp; }
  // Whether this node has yet to become complete beyond the last join. A member that had not heard
  // of that join may have moved the horizon past records of the joiner.
  bool is_join_open() const { return completeness_ <= latest_since_; }
  // Whether this node is about to acknowledge or purge something, and must first publish what it
  // has stored of removed ids. It covers all members then, so no host is halfway through a return.
  bool must_publish() const {
    return acknowledgement_ != core::Cut{} && core::holds(core::Guard::publish_before_purge);
  }
  // As in MembershipHistory, but these include the writes that precede a return.
  bool is_of_absent_or_left(const core::Stamp& write) const {
    return terms().is_of_absent_or_left(write);
  }
  bool is_unseen(const core::Stamp& write) const { return terms().is_unseen(write); }
  // Whether a current node could be missing this record below the horizon without having lost it:
  // either a joiner brought the record, or this node joined through a member that did not have it.
  bool may_arrive_late(const core::Stamp& made) const {
    if (membership_history_.covers(made.origin, made.hlc))
      return is_join_open() && made.hlc <= since();
    return horizon_ <= latest_since_;
  }
  // Dead records above this timestamp stay in the store: a member may still hold what they replace.
  core::Hlc spread_up_to() const {
    return is_join_open() || spreads_until_ ? core::end_of(spread_) : completeness_;
  }
  // No member's horizon is above this timestamp, provided that all members use the same step.
  core::Hlc highest_possible_horizon() const {
    return std::max(horizon_, step_below(std::max(completeness_, acknowledged_)));
  }
  // This node and every current member hold all records stamped up to this timestamp.
  core::Hlc known_to_all() const;
  // See Position::reach in history_merge.h. `told` is the largest completeness that was ever sent,
  // or is about to be.
  core::Hlc reach(core::Hlc told) const;
  // The horizon moves in steps of this length, which grows with the roster.
  std::uint64_t step_seconds() const {
    return step_seconds_ *
           std::max<std::size_t>(1, members_.size() / limits::members_per_horizon_step);
  }
  std::size_t member_count() const { return members_.size(); }
  // Rounds a timestamp down to a cut at which a horizon may stand.
  core::Hlc step_below(core::Hlc timestamp) const;
  // The horizon may move here: the least acknowledgement of all members, rounded down to a step.
  core::Hlc next_horizon() const;
  const MembershipHistory& membership_history() const { return membership_history_; }
  std::uint64_t roster_hash() const { return roster_hash_; }
  // Changes whenever acknowledgements must be collected from scratch. Unaffected by joins and
  // removals.
  std::uint64_t collection() const { return collection_; }
  // Changes whenever roots that were equal before must not be reported to on_equal() any more.
  std::uint64_t revision() const { return revision_; }
  // In roster order, our own entry included.
  std::vector<core::Cut> frontier() const;
  // The frontier that another node may adopt if it covers this one at `cut`. Excludes progress that
  // depends on successors from later cuts. Empty if the cut is too old to tell.
  std::vector<core::Cut> frontier_at(core::Cut cut) const;
  // None for a node that is no member.
  std::optional<core::Cut> frontier_of(core::NodeId id) const;
  // As frontier_of(), but roots without a lease count, too; zero for a node that is no member. This
  // node holds what the member had written when that cut was compared, which says nothing about its
  // later stamps. So use it to tell how recent the contact is, but never to remove a record.
  core::Cut compared_of(core::NodeId id) const;
  // As frontier_at(), for compared_of().
  std::vector<core::Cut> compared_at(core::Cut cut) const;
  // The cut at which this node and the member cover each other, judging by the member's frontier
  // and acknowledgement. Zero if the proof predates this process.
  core::Cut covered_with(core::NodeId id) const;
  // What resume() needs. The caller adds `settling`.
  Progress progress() const;
  // The part of progress() that must survive every restart.
  Progress least_progress() const;
  // The known acknowledgement of each member, in roster order. Our own entry is limited to
  // `at_most`. The list may be sent once it is durable.
  std::vector<core::Cut> acknowledgements(core::Cut at_most = {~std::uint64_t{0}}) const;
  // Every member of some roster with both nodes held all records stamped up to here, or newer ones.
  // Records held before a node joined do not count: that node may not have seen them.
  core::Hlc held_by_all(core::NodeId one, core::NodeId other) const {
    return std::min(held_with(one), held_with(other));
  }

  // For tests: aborts if the members, the cached minima or the acknowledgement do not follow from
  // the membership history and the frontiers. Visits every member.
  void check_invariants() const;

 private:
  // The minimum of the frontiers, or of the acknowledgements, of all other members. It is computed
  // again only when the last member has risen above it.
  struct Least {
    core::Cut cut{~std::uint64_t{0}};
    std::size_t members = 0;  // The number of members at this cut.

    void add(core::Cut one);
    // A member has risen above `former`.
    void remove(core::Cut former);
    friend bool operator==(const Least&, const Least&) = default;
  };
  struct Member {
    core::NodeId id;
    core::Cut frontier;      // F[id].
    core::Cut acknowledged;  // Received from `id`, for this roster.
    core::Hlc held;      // All members of a former roster with this one held everything up to here.
    core::Cut compared;  // By roots without a lease. It may be below `frontier`.
  };
  // The frontier of a member has risen from `before`, by records up to the cut `rests_on`.
  struct Raise {
    core::NodeId member;
    core::Cut before;
    core::Cut rests_on;
  };

  Member* find(core::NodeId id);
  const Member* find(core::NodeId id) const;
  core::Hlc held_with(core::NodeId id) const;
  core::Cut least_frontier_of_removed(const MembershipHistory& former) const;
  bool lower_frontiers_if_late(const core::Stamp& made);
  void raise_frontiers(core::NodeId member, core::Cut cut, std::span<const core::Cut> frontier,
                       core::Cut rests_on);
  void raise_frontier(Member& member, core::Cut cut, core::Cut rests_on);
  void raise_compared(Member& member, core::Cut cut);
  void raise_acknowledged(Member& member, core::Cut cut);
  // Visits all members. Call it when a cut has fallen, or when members_ has changed.
  void find_least();
  // Call after any change of a cut.
  void review();
  core::Cut least_acknowledgement() const {
    return std::min(acknowledgement_, least_acknowledged_.cut);
  }
  RepairTerms terms() const {
    return {.horizon = horizon_,
            .history = &membership_history_,
            .are_all_upgraded = are_all_upgraded_};
  }

  core::NodeId self_;
  std::uint64_t step_seconds_;
  core::Hlc horizon_;
  core::Hlc completeness_;
  core::Hlc covered_one_;  // The end of the latest cut at which it has covered any member.
  core::Hlc acknowledged_;
  core::Cut own_cut_;
  std::optional<core::Cut> own_cut_max_;
  bool is_waiting_for_others_ = false;
  bool are_all_upgraded_ = true;
  MembershipHistory membership_history_;
  MembershipInterval own_interval_{};  // Cached for every turn. Zero if this node has none.
  std::uint64_t roster_hash_ = 0;
  std::vector<Member> members_;  // In order of ids.
  std::vector<Raise> raises_;    // Those that rest on cuts after `oldest_passed_on_`.
  core::Cut oldest_passed_on_;
  core::Cut resumed_up_to_;  // The highest frontier of the earlier process.
  Least least_frontier_;
  Least least_acknowledged_;
  core::Cut highest_frontier_;
  core::Cut acknowledgement_;
  // The largest acknowledgement of this process, lowered by the records that joiners have brought.
  core::Cut spread_;
  // After such a record, `spread_` stays until all members have acknowledged this cut. It is chosen
  // when this node has covered them, because a joiner may take the replaced value until then.
  std::optional<core::Cut> spreads_until_;
  core::Hlc held_;  // All members of this roster held everything up to here.
  core::Hlc latest_since_;
  core::Hlc latest_returns_after_;
  std::map<core::NodeId, core::Hlc> held_with_forgotten_;  // Their last Member::held.
  std::uint64_t collection_ = 0;
  std::uint64_t revision_ = 0;
};

}
