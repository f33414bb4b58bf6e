#include "replica/write/working_set.h"

#include <utility>

namespace starling::replica {

Needs WorkingSet::extend(CacheMisses misses) {
  keys_.insert(keys_.end(), misses.keys.begin(), misses.keys.end());
  if (misses.count) {
    held_.reset();  // The sweep may need that memory.
    return {.keys = keys_, .count = std::move(misses.count)};
  }
  if (!misses.ranges.empty() && !held_) held_ = std::make_shared<HeldChunks>();
  return {.keys = keys_, .ranges = std::move(misses.ranges), .held = held_};
}

}
