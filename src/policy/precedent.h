#pragma once
// The fleet's conflict rules (called precedents in the code) and their history. An operator who
// resolves a conflict manually can save the choice as a rule for a prefix. Manual resolutions are
// counted so that rules can be suggested, but a rule is never adopted automatically.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/conflict_rules.h"
#include "core/key.h"
#include "core/stamp.h"

namespace starling::policy {

struct Precedent {
  core::Space database = 0;
  core::Bytes prefix;
  core::ConflictRule rule;
  core::Bytes after{};           // The key whose conflict led to it; may be empty.
  std::uint64_t until_ms = 0;    // Milliseconds since 1970; 0: for ever.
  std::uint64_t revoked_ms = 0;  // 0: it was not revoked.
  core::Stamp written{};         // The member that wrote the precedent, and the time.

  bool is_in_force(std::uint64_t now_ms) const {
    return revoked_ms == 0 && (until_ms == 0 || now_ms < until_ms);
  }
};
// A node reads at most this many precedents, and adopts no more.
inline constexpr std::size_t precedents_max = 1000;
using Precedents = std::map<std::string, Precedent>;  // By id.

// Of two precedents for one prefix, the later one decides.
core::ConflictRules rules_of(const Precedents& precedents, core::ConflictRules::Combine combine,
                             std::uint64_t now_ms);
// The time at which the next precedent ends, in milliseconds since 1970.
std::optional<std::uint64_t> next_end(const Precedents& precedents, std::uint64_t now_ms);

// The precedent that currently decides for exactly the prefix of `proposed`, or null.
const Precedents::value_type* effective_for(const Precedents& precedents, const Precedent& proposed,
                                            std::uint64_t now_ms);

// If `proposed` is a `prefer` rule that replaces another, appends that rule's nodes to its own.
// Rules are applied on read, so keys that those nodes won would otherwise revert to the losing
// values.
void inherit_preferences(const Precedents& precedents, Precedent& proposed, std::uint64_t now_ms);

// The id of the precedent in force for the prefix of `proposed`, if both say the same.
std::optional<std::string> same_in_force(const Precedents& precedents, const Precedent& proposed,
                                         std::uint64_t now_ms);

// The id of the precedent that ended first; none if all are in force.
std::optional<std::string> first_ended(const Precedents& precedents, std::uint64_t now_ms);

// How an operator has decided one conflict.
struct Verdict {
  core::Space database = 0;
  core::Bytes key;
  // The rules that would have given the same result, in the syntax of `conflicts rules add`.
  std::vector<std::string> rules;
};

inline constexpr std::size_t decisions_least = 30;

struct Advice {
  core::Space database = 0;
  core::Bytes prefix;
  std::string rule;
  std::size_t hits = 0;
  std::size_t decisions = 0;
};
// Returns, for each prefix with enough decisions, the rule that matches most of them. A prefix ends
// after the last ":", "/" or "." of a key. Prefixes that have a rule are left out.
std::vector<Advice> advise(const std::vector<Verdict>& decisions, const Precedents& precedents,
                           std::uint64_t now_ms);

}
