#pragma once
// Parses and formats the reply to STARLING RESCUE, which lists rescued records. Does no I/O.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/format/failure.h"
#include "tools/starling/format/side.h"

namespace starling::cli {

struct Rescued : KeptKey {
  std::string outcome;  // waits newer_here ahead misfit corrupt written discarded not_listed
  std::optional<Side> rescued;
  std::optional<Side> present;
  std::string adds{};  // Of increments: the amount that applying them adds.
  bool is_unsent = false;
};

struct RescueTotals {
  std::uint64_t shown = 0;
  std::uint64_t written = 0;
  std::uint64_t discarded = 0;
  std::uint64_t newer_here = 0;
  std::uint64_t kept = 0;
  std::uint64_t not_listed = 0;
  std::uint64_t left = 0;  // Unsent records.
  std::uint64_t left_unmarked = 0;
  std::optional<std::string> next{};  // For AFTER: where the next page of the list begins.
  std::string failure{};
};

struct RescueItem {
  std::optional<Rescued> rescued;
  std::optional<RescueTotals> totals;  // In the last item of the stream.
};

Outcome<RescueItem> parse_rescue_item(const std::string& json);

// Key, stamp, origin, bytes, the record that the node holds now, and the mark.
std::vector<std::string> row_of(const Rescued& rescued);
// Key, outcome, stamp, origin, bytes, and stamp and origin of the record that the node holds now.
// For an element, see ElementName::added_to.
std::vector<std::string> plain_row(const Rescued& rescued);
// "312 applied, 4 not on the list; 4 left on the list"
std::string totals_text(const RescueTotals& totals);

}
