#pragma once
// How a node stands to a specification: every check with its evidence, and a score. Also for
// another member, as far as this node can know.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/time.h"
#include "node/api/status.h"
#include "policy/specification.h"

namespace starling::policy {

enum class Result : std::uint8_t { pass, fail, unknown };

// What the checks look at. Counters are those of the last hour.
struct Facts {
  const node::Status& node;
  core::WallTime now{};
  std::optional<std::uint64_t> damage_last_hour{};  // None: not known.
  std::uint64_t resident_bytes = 0;
  std::uint64_t memory_bytes = 0;  // The budget.
  std::uint64_t members_of_other_version = 0;
  std::uint64_t members_of_known_version = 0;  // Other than this node.
};

struct CheckFinding {
  Check check;
  Result result = Result::unknown;
  std::string evidence;    // "14 ms to edge-d; at most 250 ms"
  core::NodeId about{};    // The member that the evidence names; zero: none.
  std::int64_t value = 0;  // As measured, in the unit of the check.
};

struct Compliance {
  std::vector<CheckFinding> findings;  // In the order of the rules.
  // Weight of the passed checks by that of all that are known, per thousand. None: less than half
  // of the weight is known.
  std::optional<std::uint64_t> score;

  bool is_at_least(std::uint64_t threshold) const { return score && *score >= threshold; }
};

// By the bounds at which the node itself warns. `doctor`, `top` and the web page judge in this way.
CheckFinding judge(Check check, const Facts& facts);
CheckFinding judge(Check check, const Facts& facts, const node::MemberStatus& member);

Compliance judge(const Specification& specification, const Facts& facts);
// From here, only some checks of another member are known.
Compliance judge(const Specification& specification, const Facts& facts,
                 const node::MemberStatus& member);

}
