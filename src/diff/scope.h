#pragma once
// Converts a query's filters to key ranges, and counts differences by key prefix.

#include <vector>

#include "core/range.h"
#include "diff/result.h"

namespace starling::diff {

bool is_within_limits(const Query& query);
// Returns the ranges of base records that `query` selects, sorted and disjoint.
std::vector<core::Range> ranges_of(const Query& query);
// Returns their parts that lie in `within`, which is sorted and disjoint, too.
std::vector<core::Range> ranges_of(const Query& query, const std::vector<core::Range>& within);

// Counts keys by group. A group's name is the key up to the first of ":/.|" after the matching
// filter prefix. Keys in a group are adjacent, so only the largest groups need to be kept.
class Overview {
 public:
  // Takes the entries in key order.
  void add(const Entry& entry, const Query& query);
  // The largest groups, and one for all other keys.
  std::vector<Group> groups() const;

 private:
  std::vector<Group> groups_;  // The last one may still grow.
  Group others_;
};

}
