#pragma once
// Tracks the newest stamp from each origin among all records that this node has held since startup,
// including those already stored. If an origin does not recognise one of its own stamps, it is
// running on an old copy of its store.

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
