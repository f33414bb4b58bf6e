#pragma once
// Turns versions into changes for display, either as a list or as counts per second and member.

#include <span>
#include <vector>

#include "history/item.h"

namespace starling::history {

// Appends the selected changes, item by item, the newest of each first.
void list_changes(const KeyPart& part, const Selection& selection, const Circumstances& node,
                  std::vector<Change>& changes);

// `rows` are in the order of their positions. `counted`: a base record whose elements an earlier
// page has counted.
std::vector<Activity> count_changes(std::span<const ports::Row> rows, core::BytesView counted,
                                    const Selection& selection);

}
