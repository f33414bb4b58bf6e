#pragma once
// Reads the items that never expire. Strings, elements and shares with a TTL are excluded before
// counters are summed and the key's type is chosen. Unlike a full cut, the result therefore does
// not depend on what the node has purged since.

#include <optional>

#include "core/function_ref.h"
#include "history/query.h"

namespace starling::history {

struct LastingItem {
  core::Bytes position;  // Of its base record or element: ports/history.h.
  crdt::Type type;
  core::Bytes name;  // Of an element.
  Value value;
};

struct LastingVisitor {
  core::FunctionRef<void(const LastingItem&)> take;  // In the order of positions.
  // Receives the work done since the last call (about 1 per small record). Return false to stop.
  core::FunctionRef<bool(std::size_t work)> may_go_on;
};

// Blocks, and uses bounded memory. `range` selects base records in one database. Without a cut, it
// reads the current records. Returns true if it read all items and each had a complete history.
core::Result<bool> read_lasting(const ports::Snapshot& store, const core::Range& range,
                                std::optional<core::Cut> cut, const Circumstances& node,
                                LastingVisitor visitor);

}
