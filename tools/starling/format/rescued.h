#pragma once
// Parses and formats the reply to STARLING RESCUE, which lists rescued records. Does no I/O.

#include <string>
#include <variant>
#include <vector>

#include "api/keys.h"
#include "tools/starling/format/failure.h"

namespace starling::cli {

using RescueItem = std::variant<api::Rescued, api::RescueSummary>;
Outcome<RescueItem> parse_rescue_item(const std::string& json);

// Key, stamp, origin, bytes, the record that the node holds now, and the mark.
std::vector<std::string> row_of(const api::Rescued& rescued);
// Key, outcome, stamp, origin, bytes, and stamp and origin of the record that the node holds now.
// For an element, see with_element_columns.
std::vector<std::string> plain_row(const api::Rescued& rescued);
// "312 applied, 4 not on the list; 4 left on the list"
std::string totals_text(const api::RescueSummary& totals);

}
