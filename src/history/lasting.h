#pragma once
// Reads the items that have no end: each string, element and share with a TTL is left out, before
// numbers are summed and the type of a key is chosen. Unlike a whole cut, the result does not
// depend on what a node has purged since.

#include <optional>

#include "core/function_ref.h"
#include "history/query.h"

namespace starling::history {

struct LastingItem {
  core::Bytes position;  // Of its base record or element: ports/history.h.
  types::Type type;
  core::Bytes name;  // Of an element.
  Value value;
};

struct LastingVisitor {
  core::FunctionRef<void(const LastingItem&)> take;  // In the order of positions.
  // Gets the work since its last call: about 1 for a small record. False ends the reading.
  core::FunctionRef<bool(std::size_t work)> may_go_on;
};

// Blocks, in bounded memory. `range`: base records of one database. Without a cut it reads the
// present records. Returns whether it has read all items, and the history has vouched for each.
core::Result<bool> read_lasting(const ports::Snapshot& store, const core::Range& range,
                                std::optional<core::Cut> cut, const Circumstances& node,
                                LastingVisitor visitor);

}
