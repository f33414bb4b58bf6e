#pragma once
// Tracks which of this store's writes the other members received. A forgotten node needs this when
// it returns, because its shares include increments that the cluster has already counted and may
// have replaced.

#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "stability/membership_history.h"

namespace starling::replica {

struct Deliveries {
  core::NodeId writer{};
  core::Hlc from{};                       // All members have acknowledged its writes from here
  core::Hlc to{};                         // up to here.
  std::vector<core::NodeId> witnesses{};  // Some of the others that were members in the end.

  bool contains(const core::Stamp& write) const {
    return write.origin == writer && from <= write.hlc && write.hlc <= to;
  }
  void set_witnesses(const stability::MembershipHistory& history);
  // Whether delivery to all members at the time implies that a member of `present` has the write.
  // It does not if the writer moved to another cluster, or had forgotten this cluster's members.
  bool has_witness(const core::Stamp& write, const stability::MembershipHistory& present) const;

  core::Bytes encode() const;
  // Truncated input yields an empty result.
  static Deliveries decode(core::BytesView bytes);
};

}
