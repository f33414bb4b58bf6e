#pragma once
// Reports about the documents that all members follow: specifications, restore points and conflict
// rules. Scores and thresholds are shares from 0 to 1, and are null if they are unknown.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"

namespace starling::api {

enum class CheckResult : std::uint8_t { pass, fail, unknown };
constexpr auto spellings(CheckResult) {
  return std::to_array<std::string_view>({"pass", "fail", "unknown"});
}

struct JudgedCheck {
  std::string name{};
  Code<CheckResult> result{};
  std::string evidence{};
  std::optional<std::int64_t> since_ms{};  // How long it has had this result.
  Omittable<std::uint64_t> fails_at_ms{};  // In a forecast, if the time can be computed.
  STARLING_FIELDS(name, result, evidence, since_ms, fails_at_ms)
};

// How well this node complies with one version of a specification.
struct Compliance {
  std::string id{};
  std::uint64_t version = 0;
  std::optional<double> threshold{};  // The lowest score that passes.
  bool dry_run = false;
  std::optional<double> score{};
  Code<CheckResult> result{};
  bool incomplete = false;  // The result of some check is unknown.
  std::vector<JudgedCheck> checks{};
  STARLING_FIELDS(id, version, threshold, dry_run, score, result, incomplete, checks)
};

// What this node did about a failed check.
struct Correction {
  std::int64_t at_ms = 0;
  std::string specification{};
  std::string check{};
  std::string action{};
  bool dry_run = false;
  std::string before{};
  std::string after{};
  STARLING_FIELDS(at_ms, specification, check, action, dry_run, before, after)
};

// The present and recent compliance with a specification that this node follows.
struct RulesSummary {
  Flat<Compliance> compliance{};
  std::optional<double> hour{};           // The score over the last hour.
  std::int64_t hour_covers_ms = 0;        // How much of that hour was judged.
  std::vector<Correction> corrections{};  // The newest first.
  STARLING_FIELDS(compliance, hour, hour_covers_ms, corrections)
};

struct MemberCompliance {
  std::string name{};
  std::string id{};
  std::optional<std::uint64_t> refuses{};  // A version that failed its trial on this member.
  std::optional<std::uint64_t> version{};  // The version that it follows.
  Code<CheckResult> result{};
  std::vector<std::string> failing{};       // As the member reports them.
  std::vector<std::string> seen_failing{};  // As the answering node sees them.
  STARLING_FIELDS(name, id, refuses, version, result, failing, seen_failing)
};

struct SpecificationVersion {
  std::uint64_t version = 0;
  std::uint64_t written_ms = 0;
  std::string by{};  // The member on which it was applied.
  std::string text{};
  STARLING_FIELDS(version, written_ms, by, text)
};

struct Specification {
  std::string id{};
  std::uint64_t newest = 0;
  std::optional<Verbatim<RulesSummary>> here{};   // Null if this node follows no version.
  std::optional<Verbatim<Compliance>> refused{};  // A version that failed its trial here.
  std::vector<MemberCompliance> members{};
  std::vector<SpecificationVersion> versions{};  // The oldest first.
  STARLING_FIELDS(id, newest, here, refused, members, versions)
};

// STARLING SPEC LIST
struct Rules {
  std::string type = "rules";
  std::vector<Verbatim<Specification>> specifications{};
  STARLING_FIELDS(type, specifications)
};

struct CheckKind {
  std::string name{};
  std::string bound{};     // "min" or "max".
  std::string standard{};  // The default of that bound.
  std::string meaning{};
  STARLING_FIELDS(name, bound, standard, meaning)
};

// STARLING SPEC CHECKS
struct CheckCatalogue {
  std::string type = "checks";
  std::vector<CheckKind> checks{};
  std::vector<std::string> corrections{};
  STARLING_FIELDS(type, checks, corrections)
};

struct MemberTrial {
  std::string name{};
  std::string id{};
  bool answered = false;
  bool complies = false;
  std::optional<double> score{};
  std::vector<std::string> failing{};
  STARLING_FIELDS(name, id, answered, complies, score, failing)
};

// STARLING SPECIFY TEST
struct Trial {
  std::string type = "trial";
  std::string id{};
  std::uint64_t version = 0;
  std::vector<MemberTrial> members{};
  STARLING_FIELDS(type, id, version, members)
};

// Whether this node can read its keys as they were at a restore point.
enum class PointState : std::uint8_t { off, pending, exact, late, gap, lost };
constexpr auto spellings(PointState) {
  return std::to_array<std::string_view>({"off", "pending", "exact", "late", "gap", "lost"});
}

struct RestorePoint {
  std::string name{};
  std::uint64_t at_ms = 0;
  std::uint64_t ends_ms = 0;
  Code<PointState> here{};
  Omittable<std::uint64_t> nearest_ms{};  // The nearest kept time, if `at_ms` cannot be read.
  STARLING_FIELDS(name, at_ms, ends_ms, here, nearest_ms)
};

// STARLING POINT LIST
struct RestorePoints {
  std::string type = "points";
  std::uint64_t now_ms = 0;                      // Node time.
  std::vector<Verbatim<RestorePoint>> points{};  // The oldest first.
  STARLING_FIELDS(type, now_ms, points)
};

struct ConflictRule {
  std::string id{};
  std::string rule{};
  Binary prefix{};
  std::uint64_t database = 0;
  std::vector<std::string> prefer{};  // Members, in order of priority.
  bool in_force = false;
  std::uint64_t approved_ms = 0;
  std::string approved_on{};
  Binary after{};                // The key whose conflict prompted the rule.
  std::uint64_t until_ms = 0;    // 0: it does not expire.
  std::uint64_t revoked_ms = 0;  // 0: it was not revoked.
  STARLING_FIELDS(id, rule, prefix, database, prefer, in_force, approved_ms, approved_on, after,
                  until_ms, revoked_ms)
};

// A rule that agrees with `hits` of the operators' `decisions` under a prefix.
struct SuggestedRule {
  std::string rule{};  // "union", or "prefer" and the id of a member.
  std::uint64_t hits = 0;
  std::uint64_t decisions = 0;
  Binary prefix{};
  std::uint64_t database = 0;
  STARLING_FIELDS(rule, hits, decisions, prefix, database)
};

// STARLING PRECEDENTS
struct ConflictRules {
  std::string type = "conflict_rules";
  std::vector<ConflictRule> rules{};
  std::vector<SuggestedRule> advice{};
  STARLING_FIELDS(type, rules, advice)
};

}
