#pragma once
// Parses and formats the reply to STARLING CONFLICTS, which lists writes that lost to a concurrent
// write. Does no I/O.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/format/failure.h"
#include "tools/starling/format/side.h"

namespace starling::cli {

struct Conflict : KeptKey {
  Side lost;
  Side won;
  std::uint64_t found_age_ms = 0;      // Time since this node found the conflict.
  bool is_kept = false;                // A conflict rule has kept the lost write beside the other.
  std::optional<std::string> value{};  // The lost value; none: not requested, or a delete.
};

struct ConflictTotals {
  bool is_there = false;
  std::size_t shown = 0;
  bool has_more = false;     // Not all were shown.
  bool is_restored = false;  // The lost value was written again.
  std::string failure{};
  std::vector<std::string> rules{};  // Rules that give this value: "union", "prefer ID".
};

struct ConflictItem {
  std::optional<Conflict> conflict;
  std::optional<ConflictTotals> totals;  // In the last item.
};

Outcome<ConflictItem> parse_conflict_item(const std::string& json);
std::string to_json(const ConflictTotals& totals);

// Key, what was lost, when and by whom, and the write that won.
std::vector<std::string> row_of(const Conflict& conflict);
// Key, stamp and origin of the lost write, its bytes or "tombstone", stamp and origin of the
// winner, and the space of the key. For an element, see ElementName::added_to.
std::vector<std::string> plain_row(const Conflict& conflict);

}
