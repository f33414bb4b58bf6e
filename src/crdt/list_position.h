#pragma once
// A list item's position serves as its name, never changes, and sorts in list order. Positions are
// paths in a tree, as in Fugue (Weidner and Kleppmann, "The Art of the Fugue", 2023).
//
//   position   step … 'm'
//   step       'l' ~timestamp writer: left of its parent and of all older children
//              'r'  timestamp writer: right of them
//
// A push creates a path one step from the root. The last step always has a new stamp, so two writes
// never produce the same position.

#include <cstdint>
#include <optional>

#include "core/bytes.h"
#include "core/stamp.h"

namespace starling::crdt {

enum class ListEnd : std::uint8_t { left, right };

// The shortest new position between two others. An empty view is the end of the list. `preferred`
// decides between two of equal length. None: it would exceed core::limits::short_name_bytes_max.
std::optional<core::Bytes> position_between(core::BytesView left, core::BytesView right,
                                            const core::Stamp& now, ListEnd preferred);
// Returns the stamp of the write that created the position, or none if the position is malformed.
std::optional<core::Stamp> stamp_of_position(core::BytesView position);
// A push with a later stamp than this one may fail to get beyond the position.
bool is_ahead_of(core::BytesView position, const core::Stamp& stamp);

}
