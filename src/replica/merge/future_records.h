#pragma once
// Holds records from peers that are stamped too far ahead, until the local clock comes near their
// stamp. Dropping them would make replicas differ; merging them would advance the local clock too
// far. When the limit is reached, the records furthest ahead are dropped first. Repair brings them
// again.

#include <cstddef>
#include <map>
#include <optional>
#include <vector>

#include "core/stamp.h"
#include "ports/store.h"

namespace starling::replica {

class FutureRecords {
 public:
  void add(ports::KeyedRecord record);
  // Removes and returns the records stamped at or below `bound`, oldest first.
  std::vector<ports::KeyedRecord> take_up_to(core::Hlc bound);
  std::optional<core::Hlc> oldest() const;
  std::size_t records() const { return records_.size(); }

 private:
  std::multimap<core::Stamp, ports::KeyedRecord> records_;
  std::size_t bytes_ = 0;
};

}
