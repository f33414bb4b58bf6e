#pragma once
// Remembers where SCAN and VERIFY continue: Redis clients expect an unsigned 64-bit cursor, but an
// ordered store resumes at a key. The table is bounded and drops the oldest entry first. Without an
// entry, the node searches its leaves for the cursor of a SCAN, and finds most, also those of other
// nodes (node::LocalScan).

#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "core/range.h"

namespace starling::resp {

class Cursors {
 public:
  // `cursor` is not 0, which means "from the start" and "at the end".
  void remember(std::uint64_t cursor, core::Range rest);
  // Remembers `rest` under a number made from its begin, and returns that number.
  std::uint64_t remember(core::Range rest);
  // None when the cursor was dropped or never given out. A cursor may be used several times.
  std::optional<core::Range> find(std::uint64_t cursor) const;

 private:
  std::map<std::uint64_t, core::Range> ranges_;
  std::deque<std::uint64_t> order_;  // The oldest first.
  std::size_t bytes_ = 0;
};

}
