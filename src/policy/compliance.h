#pragma once
// Evaluates a node against a specification, producing a score and a result with evidence for each
// check. Other members can be evaluated too, to the extent that this node has data about them.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/time.h"
#include "node/api/status.h"
#include "policy/specification.h"

namespace starling::policy {

enum class Result : std::uint8_t { pass, fail, unknown };

struct Measured {
  std::optional<std::int64_t> value;  // In the unit of its check. None: not known.
  std::string about{};                // "to edge-d". Without a value: why it is not known.
  core::NodeId member{};
  bool is_enough = false;  // The check passes, whatever its bound.
};

// The inputs of the checks. Counters are those of the last hour.
struct Facts {
  const node::Status& node;
  core::WallTime now{};
  std::optional<std::uint64_t> damage_last_hour{};  // None: not known.
  std::uint64_t resident_bytes = 0;
  std::uint64_t memory_bytes = 0;  // The budget.
  std::uint64_t members_of_other_version = 0;
  std::uint64_t members_of_known_version = 0;  // Other than this node.
  std::map<Check, Measured> given{};           // Measured outside of the node, or forecast.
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
  // The weight of the passed checks divided by the weight of all known checks, in thousandths. None
  // if less than half of the weight is known. Trials and corrections go by this, so that a node
  // never stops its writes because it cannot make a check.
  std::optional<std::uint64_t> score;
  // The score that people see: unknown checks count as not passed.
  std::optional<std::uint64_t> proven{};

  bool is_incomplete() const;
  // `unknown`: it is incomplete, and the known checks do not fail it.
  Result result(std::uint64_t threshold) const;
};

// Evaluates one check against the bound at which the node itself warns. `doctor`, `top` and the web
// page show these results.
CheckFinding judge(Check check, const Facts& facts);
CheckFinding judge(Check check, const Facts& facts, const node::MemberStatus& member);

Compliance judge(const Specification& specification, const Facts& facts);
// Evaluates another member. This node knows the results of only some of its checks.
Compliance judge(const Specification& specification, const Facts& facts,
                 const node::MemberStatus& member);

}
