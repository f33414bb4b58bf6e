#pragma once
// Divides the `memory` setting among the daemon's components.
//
//   records   1/4   cache of recently used records
//   store     1/5   RocksDB; store::budget_of divides it further
//   clients   1/4   incomplete requests, and replies that clients have not read yet
//   settling  1/4   at most: changes of the most recent cuts. Not part of the sum, because it is
//                   nearly empty except under a load that also pauses clients
//   rest      3/10  tree, sessions, links, rumours: each has its limit in a limits.h
//
// Records and settling shrink when clients or their calls use a lot (Storage::limit_cache).

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace starling::app {

struct MemorySplit {
  std::size_t records = 0;
  std::size_t store = 0;
  std::size_t clients = 0;
  std::size_t settling = 0;
  std::size_t rest = 0;

  // Name and bytes of each part, for INFO and the metrics.
  std::vector<std::pair<std::string, std::uint64_t>> parts() const;
};

MemorySplit split_memory(std::size_t bytes);

}
