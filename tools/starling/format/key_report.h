#pragma once
// Parses and formats the reply to STARLING WHY, which shows what each member holds for one key.
// Does no I/O.

#include <map>
#include <string>
#include <vector>

#include "api/keys.h"
#include "tools/starling/format/failure.h"

namespace starling::cli {

using api::Holder;

struct KeyReport : api::WhyReport {
  // By member id, for the members that have one; see disk_problem() in client/roster.h.
  std::map<std::string, std::string> disk_problems{};

  bool has_elements() const { return elements_equal.has_value(); }
  bool are_elements_equal() const { return elements_equal.value_or(true); }
};

Outcome<KeyReport> parse_key_report(const std::string& json);

// Node, stamp, origin, bytes, hash, and the verdict in words.
std::vector<std::string> row_of(const Holder& holder);
// Name, answer, verdict, because, stamp, origin, bytes, hash, tombstone, expiry.
std::vector<std::string> plain_row(const Holder& holder);
// A counter's sum or the number of elements, and their hash, for people.
std::string elements_cell(const Holder& holder);
// "rule: …": the rule that decided, and which members will take the winning record.
std::vector<std::string> verdict_lines(const KeyReport& key_report);
// The command to run next; empty if there is nothing to do.
std::string next_step(const KeyReport& key_report);

}
