#pragma once
// The position of an item in a list. It is the item's name, never changes, and sorts like the list.
// Positions are paths in a tree, as in Fugue (Weidner and Kleppmann, "The Art of the Fugue", 2023).
//
//   position   step … 'm'
//   step       'l' ~reading writer: left of its parent and of all older children
//              'r'  reading writer: right of them
//
// A push takes one step from the root. The last step has a new stamp, so no two writes make the
// same position.

#include <cstdint>
#include <optional>

#include "core/bytes.h"
#include "core/stamp.h"

namespace starling::types {

enum class ListEnd : std::uint8_t { left, right };

// The shortest new position between two others. An empty view is the end of the list. `preferred`
// decides between two of equal length. None: it would exceed core::limits::short_name_bytes_max.
std::optional<core::Bytes> position_between(core::BytesView left, core::BytesView right,
                                            const core::Stamp& now, ListEnd preferred);
// The stamp of the write that has made the position. None: the bytes are no position.
std::optional<core::Stamp> stamp_of_position(core::BytesView position);
// A push with a later stamp than this one may fail to get beyond the position.
bool is_ahead_of(core::BytesView position, const core::Stamp& stamp);

}
