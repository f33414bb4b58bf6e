#pragma once
// Recognises the *early writes* of the previous process: those that it made before it reached a
// peer, and learned that it must take a new id. Nobody has seen them, so nobody has deleted them.
//
// A host that does not notice the reset of its disk makes them under the id in its image, and
// perhaps under its date. The members cannot tell them from the writes of its earlier boots, so
// they can end up on the rescue list. Rescue then applies them, because the next boot discards the
// list.

#include <set>
#include <span>

#include "core/record.h"
#include "core/stamp.h"
#include "crdt/tally.h"
#include "node/api/entry.h"
#include "ports/change_list.h"

namespace starling::node {

class EarlyWrites {
 public:
  explicit EarlyWrites(const StampRange& stamps) : stamps_{stamps} {}

  bool is_empty() const { return !stamps_.origin; }
  void clear();
  // Call it for each batch that has been written.
  void on_stored(std::span<const ports::Change> changes, core::Hlc horizon);

  // Whether the record is such a write, or a share that one of them has changed.
  bool contains(core::BytesView key, const core::Record& record) const;
  // The increments of a share of `owner` that are no early writes.
  crdt::Tally other_increments(crdt::Tally added, core::NodeId owner) const;

 private:
  StampRange stamps_;
  // Earlier boots have used the same range of stamps. These records have come from a peer.
  std::set<core::Hlc> received_;
};

}
