#pragma once
// Parses and formats the reply to STARLING WHY, which shows what each member holds for one key.
// Does no I/O.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/format/failure.h"

namespace starling::cli {

struct Holder {
  std::string name;
  bool is_self = false;
  std::string answer;   // found absent corrupt loading busy unlinked silent omitted
  std::string verdict;  // wins loses ruled lacks agrees corrupt unknown
  std::string because;  // Why its record loses: as KeyReport::rule.
  std::string hlc;      // "<milliseconds>+<logical>"; empty: no record.
  std::string origin;
  std::string hash;  // Only for operators, like `sum` and `reads_hash`.
  std::uint64_t age_ms = 0;
  std::optional<std::uint64_t> bytes{};  // None: the member does not know the size.
  std::uint64_t expiry_ms = 0;
  bool is_tombstone = false;
  bool is_expired = false;
  bool is_rescued = false;
  bool is_frozen = false;
  bool is_behind = false;
  // The live elements and shares of the key.
  std::uint64_t elements = 0;
  std::string elements_hash{};
  std::string type{};          // The type that clients see; empty if there is none.
  std::string sum{};           // The number that they read, if it has increments.
  std::string disk_problem{};  // From the member list: see disk_problem() in client/roster.h.
  std::string id{};
  // If the verdict is "ruled": the member's rule, the number of concurrent writes beside its
  // record, and the hash of the value that clients read.
  std::string conflict_rule{};
  std::uint64_t siblings = 0;
  std::string reads_hash{};
};

struct KeyReport {
  std::string key;
  bool is_equal = false;
  // The field that decided between the records: hlc, origin, amended, value_hash or flags. It is
  // "only" if there is one version, "no_record" if no member has a record, and "unknown" if none
  // was found but some may have one. "deleted": a later SET or DEL of the key has ended the
  // element. "conflict_rule": a conflict rule decides, so no record is named as the winner.
  std::string rule;
  bool is_below_horizon = false;
  std::string horizon;
  std::vector<Holder> holders;
  bool has_elements = false;  // Some member holds elements or shares.
  bool are_elements_equal = true;
  bool are_elements_partial = false;  // There are too many, and only the first were compared.
  bool is_element = false;            // The report is about one element.
  std::string kind{};   // missing deleted type value ttl invisible; empty: no known difference.
  std::string space{};  // See space_field.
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
