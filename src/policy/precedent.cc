#include "policy/precedent.h"

#include <algorithm>
#include <utility>

namespace starling::policy {

core::ConflictRules rules_of(const Precedents& precedents, core::ConflictRules::Combine combine,
                             std::uint64_t now_ms) {
  core::ConflictRules rules{{}, std::move(combine)};
  std::map<core::Bytes, core::Stamp> newest;
  for (const auto& [id, precedent] : precedents) {
    if (!precedent.is_in_force(now_ms)) continue;
    const auto prefix = core::begin_of_user_keys(precedent.prefix, precedent.database);
    const auto [known, is_first] = newest.try_emplace(prefix, precedent.written);
    if (!is_first && precedent.written < known->second) continue;
    known->second = precedent.written;
    rules.by_prefix.insert_or_assign(prefix, precedent.rule);
  }
  return rules;
}

std::optional<std::uint64_t> next_end(const Precedents& precedents, std::uint64_t now_ms) {
  std::optional<std::uint64_t> next;
  for (const auto& [id, precedent] : precedents) {
    const auto until = precedent.until_ms;
    if (precedent.is_in_force(now_ms) && until != 0) next = std::min(until, next.value_or(until));
  }
  return next;
}

const Precedents::value_type* effective_for(const Precedents& precedents, const Precedent& proposed,
                                            std::uint64_t now_ms) {
  const Precedents::value_type* newest = nullptr;
  for (const auto& entry : precedents) {
    const auto& one = entry.second;
    if (!one.is_in_force(now_ms)) continue;
    if (one.database != proposed.database || one.prefix != proposed.prefix) continue;
    if (newest == nullptr || newest->second.written < one.written) newest = &entry;
  }
  return newest;
}

void inherit_preferences(const Precedents& precedents, Precedent& proposed, std::uint64_t now_ms) {
  const auto* const replaced = effective_for(precedents, proposed, now_ms);
  if (replaced == nullptr || proposed.rule.kind != core::ConflictRule::Kind::prefer) return;
  auto& preferred = proposed.rule.preferred;
  for (const auto node : replaced->second.rule.preferred) {
    if (!std::ranges::contains(preferred, node)) preferred.push_back(node);
  }
}

std::optional<std::string> same_in_force(const Precedents& precedents, const Precedent& proposed,
                                         std::uint64_t now_ms) {
  const auto* const newest = effective_for(precedents, proposed, now_ms);
  const bool is_same = newest != nullptr && newest->second.rule == proposed.rule &&
                       newest->second.until_ms == proposed.until_ms;
  return is_same ? std::optional{newest->first} : std::nullopt;
}

std::optional<std::string> first_ended(const Precedents& precedents, std::uint64_t now_ms) {
  std::optional<std::pair<std::uint64_t, std::string>> first;
  for (const auto& [id, precedent] : precedents) {
    if (precedent.is_in_force(now_ms)) continue;
    const std::pair ended{precedent.revoked_ms != 0 ? precedent.revoked_ms : precedent.until_ms,
                          id};
    if (!first || ended < *first) first = ended;
  }
  return first ? std::optional{first->second} : std::nullopt;
}

std::vector<Advice> advise(const std::vector<Verdict>& decisions, const Precedents& precedents,
                           std::uint64_t now_ms) {
  struct Count {
    std::size_t decisions = 0;
    std::map<std::string, std::size_t> hits{};
  };
  std::map<std::pair<core::Space, core::Bytes>, Count> counts;
  for (const auto& verdict : decisions) {
    const auto end = verdict.key.find_last_of(":/.");
    if (end == core::Bytes::npos) continue;
    auto& count = counts[{verdict.database, verdict.key.substr(0, end + 1)}];
    ++count.decisions;
    for (const auto& rule : verdict.rules) ++count.hits[rule];
  }
  std::vector<Advice> advice;
  for (const auto& [scope, count] : counts) {
    if (count.decisions < decisions_least || count.hits.empty()) continue;
    const auto& [database, prefix] = scope;
    const auto best =
        std::ranges::max_element(count.hits, {}, [](const auto& one) { return one.second; });
    const Precedent proposed{.database = database, .prefix = prefix, .rule = {}};
    if (effective_for(precedents, proposed, now_ms) != nullptr) continue;
    advice.push_back({database, prefix, best->first, best->second, count.decisions});
  }
  return advice;
}

}
