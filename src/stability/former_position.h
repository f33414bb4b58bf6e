#pragma once
// What a store remembers of the cluster that it was in before it joined the present one. The rules
// of rules.h assume one line of acknowledgements. That line forks if sites forget each other, if
// copies of a disk gather members of their own, or if a cluster begins from a backup. Then the
// horizon of one side says nothing about the other side:
//
//   only the joiner holds a record      it may be unknown, not deleted: it goes on the rescue list
//   a value arrives that it once held   its purged delete is undone: that goes into the journal

#include <map>

#include "core/bytes.h"
#include "core/stamp.h"
#include "stability/membership_history.h"

namespace starling::stability {

struct FormerPosition {
  core::NodeId self{};
  MembershipHistory history{};
  core::Hlc complete{};  // It was complete, or had acknowledged, up to here.
  core::Hlc purged{};    // It may have purged tombstones up to here.
  core::Hlc left_at{};   // It held no later record.
  // The newest stamp of each origin that it has ever held.
  std::map<core::NodeId, core::Hlc> newest{};

  // Adds the position before this one. A store that has not caught up in between is still judged by
  // the earlier history.
  void inherit(const FormerPosition& earlier);

  // Whether the members of `present` may lack what the store had acknowledged.
  bool diverges_from(const MembershipHistory& present) const;
  // If it does: whether they may never have heard of this record of the store,
  bool may_be_unknown(const core::Stamp& held) const;
  // and whether the store lacks this value because it has purged its delete.
  bool may_have_deleted(const core::Stamp& lacking) const;

  // Whether an operator must confirm that the store joins `there`, because deletes can be undone.
  // `is_return`: both have one cluster id.
  bool needs_consent(const MembershipHistory& there, bool is_return) const;

  core::Bytes encode() const;
  // Malformed bytes give the position of a store that has never left a cluster.
  static FormerPosition decode(core::BytesView bytes);

  friend bool operator==(const FormerPosition&, const FormerPosition&) = default;
};

}
