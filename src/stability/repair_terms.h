#pragma once
// The terms of one repair, as seen by one of its two sides: the horizon, and which side is current.
// The rules that follow from them are in stability/rules.h.

#include "core/record.h"
#include "core/stamp.h"
#include "stability/rules.h"

namespace starling::stability {

struct RepairTerms {
  core::Hlc horizon{};
  bool are_we_current = false;
  bool is_peer_current = false;

  bool may_give(const core::RecordHead& head) const {
    return may_move(horizon, head.stamp.hlc, are_we_current);
  }
  // `amends_ours`: the record amends the version that we hold.
  bool may_take(const core::RecordHead& head, bool amends_ours) const {
    return amends_ours || may_move(horizon, head.stamp.hlc, is_peer_current);
  }
  // The part of may_take() that can be checked before the record has arrived.
  bool may_ask_for(core::Hlc stamped) const { return may_move(horizon, stamped, is_peer_current); }
  // We offer the records that we may not give, and the peer decides which of them leave our tree.
  bool may_drop() const { return !are_we_current && is_peer_current; }
  // A peer that is behind offers this record, and we decide.
  bool may_decide_on(const core::RecordHead& head) const { return head.stamp.hlc <= horizon; }

  friend bool operator==(const RepairTerms&, const RepairTerms&) = default;
};

}
