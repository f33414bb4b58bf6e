#include "replica/write/working_set.h"

#include <utility>

namespace starling::replica {

Needs WorkingSet::extend(Lacks lacks) {
  keys_.insert(keys_.end(), lacks.keys.begin(), lacks.keys.end());
  if (lacks.count) {
    held_.reset();  // The sweep may need that memory.
    return {.keys = keys_, .count = std::move(lacks.count)};
  }
  if (!lacks.ranges.empty() && !held_) held_ = std::make_shared<HeldRuns>();
  return {.keys = keys_, .ranges = std::move(lacks.ranges), .held = held_};
}

}
