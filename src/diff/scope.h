#pragma once
// The keys that a query selects, and their counts by prefix.

#include <cstdint>
#include <vector>

#include "core/range.h"
#include "diff/result.h"

namespace starling::diff {

bool is_within_limits(const Query& query);
// The ranges of the base records that `query` selects: in key order, and apart from each other.
std::vector<core::Range> ranges_of(const Query& query);

// Counts keys by group. A group is a key up to the first of ":/.|" behind the prefix that selects
// it. The keys of a group are adjacent, so the largest groups are found without keeping all.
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
