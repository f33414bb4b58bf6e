#pragma once
// Parses and formats the reply to STARLING CONFLICTS, which lists writes that lost to a concurrent
// write. Does no I/O.

#include <string>
#include <variant>
#include <vector>

#include "api/keys.h"
#include "tools/starling/format/failure.h"

namespace starling::cli {

using ConflictItem = std::variant<api::Conflict, api::ConflictSummary>;
Outcome<ConflictItem> parse_conflict_item(const std::string& json);

// Key, what was lost, when and by whom, and the write that won.
std::vector<std::string> row_of(const api::Conflict& conflict);
// Key, stamp and origin of the lost write, its bytes or "tombstone", stamp and origin of the
// winner, and the space of the key. For an element, see with_element_columns.
std::vector<std::string> plain_row(const api::Conflict& conflict);

}
