#pragma once
// Maps SCAN and VERIFY cursors to resume positions. Redis clients expect an unsigned 64-bit cursor,
// but an ordered store resumes from a key. The table is bounded and evicts its oldest entry first.
// For an unknown SCAN cursor, the node searches its Merkle leaves instead. This resolves most
// cursors, including those issued by other nodes (node::LocalScan).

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
