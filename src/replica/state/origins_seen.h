#pragma once
// The newest stamp of each origin among all records that this node has held since its start,
// including its store. An origin that does not know of a stamp it issued runs on an old copy of its
// store.

#include "core/id_map.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/stamp.h"

namespace starling::replica {

class OriginsSeen {
 public:
  void note(const core::Stamp& stamp);
  void note(const core::RecordHead& head);
  // Zero: this node has seen no record of that origin.
  core::Hlc newest(core::NodeId origin) const;
  const core::IdMap<core::Hlc>& all() const { return newest_; }

 private:
  // Bounded, because peers can send records with any number of origins. The origin with the oldest
  // stamp is dropped first.
  core::IdMap<core::Hlc> newest_;
};

}
