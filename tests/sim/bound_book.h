#pragma once
// Checks the bounds that a host saves (replica/state/heard_writes.h): it must hold every
// acknowledged write up to the bound of its writer, or a successor. STARLING AWAIT relies on that.

#include <cstddef>
#include <map>
#include <vector>

#include "sim/history.h"
#include "sim/holdings.h"

namespace starling::sim {

class BoundBook {
 public:
  // Call it after `holdings` has seen the batch.
  Violations on_batch(core::NodeId node, const ports::Batch& batch, const History& history,
                      const Holdings& holdings);

 private:
  struct Progress {
    std::size_t next = 0;              // The first write that was not looked at.
    std::vector<std::size_t> above{};  // Earlier ones that no bound has passed yet.
  };

  std::map<core::NodeId, Progress> nodes_;
};

}
