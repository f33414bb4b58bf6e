#pragma once
// Collects the cache misses of an operation, for Sweeper::when_available.

#include <memory>
#include <optional>
#include <vector>

#include "replica/write/transaction.h"

namespace starling::replica {

// Everything that must be available before the next attempt at an operation.
struct Needs {
  std::vector<core::Bytes> keys{};
  std::vector<RangeWanted> ranges{};
  std::optional<core::Bytes> count{};  // As in CacheMisses. Then there are no ranges.
  std::shared_ptr<HeldChunks> held{};  // Keeps the ranges in the cache.
};

// The keys and ranges that the dropped attempts at one operation have missed. Each further attempt
// gets all of them, so the operation makes progress however small the caches are.
class WorkingSet {
 public:
  // Adds the misses of another attempt.
  Needs extend(CacheMisses misses);

 private:
  std::vector<core::Bytes> keys_;
  std::shared_ptr<HeldChunks> held_;
};

}
