#pragma once
// The terms of a repair from one side's point of view: the horizon, and which sides are current.
// See stability/rules.h for the rules that follow from them.

#include "core/guards.h"
#include "core/record.h"
#include "core/stamp.h"
#include "stability/membership_history.h"
#include "stability/rules.h"

namespace starling::stability {

// The stamp that tells whether a record is unseen. An amendment must not count: an offline PERSIST
// would bring back a value that was deleted.
inline const core::Stamp& stamp_to_judge(const core::RecordHead& head) {
  return core::holds(core::Guard::unseen_by_value) ? head.stamp : head.made();
}

struct RepairTerms {
  core::Hlc horizon{};
  bool are_we_current = false;
  bool is_peer_current = false;
  // That of the roster in force, which both sides share. Null: no member was ever removed.
  const MembershipHistory* history = nullptr;
  bool are_all_upgraded = false;  // Every member runs 0.5 or later.
  // For a satellite: the peer's shares have all that counts, so they replace ours without a join.
  bool replaces_shares = false;

  // Release 0.4 neither sends nor accepts such a write.
  bool precedes_return(const core::Stamp& write) const {
    return history != nullptr && are_all_upgraded && history->precedes_return(write, horizon);
  }
  bool is_of_absent_or_left(const core::Stamp& write) const {
    return history != nullptr && (history->is_of_absent_or_left(write) || precedes_return(write));
  }
  bool is_unseen(const core::Stamp& write) const {
    return history != nullptr && (history->is_unseen(write) || precedes_return(write));
  }
  bool is_unseen_successor(const core::Stamp& write, const core::Stamp& held) const {
    return history != nullptr && history->is_unseen_successor(write, held);
  }
  bool may_give(const core::RecordHead& head) const {
    return may_move(horizon, head.stamp.hlc, are_we_current);
  }
  // `amends_ours`: the record amends the version that we hold.
  bool may_accept(const core::RecordHead& head, bool amends_ours) const {
    return amends_ours || may_move(horizon, head.stamp.hlc, is_peer_current);
  }
  // The part of may_accept() that can be checked before the record has arrived.
  bool may_ask_for(core::Hlc stamped) const { return may_move(horizon, stamped, is_peer_current); }
  // Whether we offer the records that we may not send, so that the peer can decide which of them to
  // remove from our tree.
  bool may_drop() const { return !are_we_current && is_peer_current; }
  // Whether we decide what happens to this record when a peer that is behind offers it.
  bool may_decide_on(const core::RecordHead& head) const { return head.stamp.hlc <= horizon; }

  friend bool operator==(const RepairTerms&, const RepairTerms&) = default;
};

}
