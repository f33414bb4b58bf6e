#pragma once
// Which writes of this store the other members had got. A node that was forgotten needs that when
// it returns: its shares include increments that the cluster has counted, and may have replaced.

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
  // If all members had got the write, then so has one of `present`. That is not so if the writer
  // has changed its cluster, or had forgotten the members of this one.
  bool has_witness(const core::Stamp& write, const stability::MembershipHistory& present) const;

  core::Bytes encode() const;
  // Bytes that are too few give no deliveries.
  static Deliveries decode(core::BytesView bytes);
};

}
