#pragma once
// A specification is an operator's definition of a healthy fleet. It selects checks from a fixed
// list and assigns each a bound, a weight and a correction. It is written in TOML
// (config/specification) and replicated as a document (identity/signed_text).

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace starling::policy {

enum class Check : std::uint8_t {
  staleness,   // How long a member has data that this node lacks, or the reverse.
  clock,       // The largest difference to the clock of a member.
  disk,        // Free share of the store's disk.
  corruption,  // Damaged records that were found in the last hour.
  scrub,       // Age of the last complete check of all stored records.
  horizon,     // How long a member has held back the purge of deletes.
  encryption,  // Links to members that are not encrypted.
  versions,    // Members that run another version of the program.
  memory,      // Resident memory, as a share of the budget.
  conflicts,   // Writes that were lost to concurrent writes in the last hour.
  history,     // How far back the history of this node reaches.
  pairs,       // The share of this node's writes that a second host has held in time.
  voters,      // Problems that block decisions by vote.
  anchors,     // Hours in a row in which this node has not had a confirmed root.
};

// A node's automatic response to a failed check. In order of severity.
enum class Correction : std::uint8_t {
  none,
  exchange,       // Repair with the member that was equal to this node last.
  verify,         // Check the Merkle tree against the records, and count wrong leaves again.
  slow_repair,    // Leave the disk and the link to applications, as long as the check fails.
  refuse_writes,  // As long as the check fails.
};

enum class Unit : std::uint8_t { milliseconds, percent, count };

struct CheckKind {
  Check check;
  std::string_view name;
  bool has_least;  // The bound is the least good value, not the largest one.
  Unit unit;
  std::int64_t bound;  // The default, used if the document gives no bound.
  std::string_view meaning;
};
// In the order of the enumeration.
std::span<const CheckKind> check_kinds();
const CheckKind& kind_of(Check check);

std::span<const std::string_view> correction_names();  // In the order of Correction.
std::optional<Correction> correction_named(std::string_view name);
std::string_view name_of(Correction correction);

struct Rule {
  Check check;
  std::int64_t bound = 0;  // In the unit of the check.
  std::uint64_t weight = 1;
  Correction correction = Correction::none;

  friend bool operator==(const Rule&, const Rule&) = default;
};

// The keys that witnesses sign each hour.
struct Anchoring {
  std::vector<std::string> prefixes;
  std::vector<std::string>
      witnesses;            // The hashes of their keys, because any member can take any name.
  std::uint64_t since = 0;  // The second of the first anchor.
  bool is_verified_by_all = false;

  friend bool operator==(const Anchoring&, const Anchoring&) = default;
};

inline constexpr std::uint64_t version_max = 1'000'000'000;

// Ratios are in thousandths, because the pure layers use only integers.
struct Specification {
  std::string id;
  std::uint64_t version = 1;
  std::uint64_t threshold = 950;  // A node that scores less corrects itself.
  bool is_dry_run = false;        // Corrections are written to the journal only.
  std::vector<Rule> rules;        // At most one for each check.
  bool needs_vote = false;        // Only a decision of the voters can put it in force.
  std::optional<Anchoring> anchors{};

  friend bool operator==(const Specification&, const Specification&) = default;
};

// "250 ms", "15 %", "3"
std::string text_of(std::int64_t value, Unit unit);

}
