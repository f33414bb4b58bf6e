#include "core/conflict_rules.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

namespace starling::core {
namespace {

// In the order of ConflictRule::Kind.
constexpr std::array<std::string_view, 6> kind_names{"latest", "max",        "min",
                                                     "union",  "merge-json", "prefer"};

}

std::string_view name_of(ConflictRule::Kind kind) { return kind_names[std::to_underlying(kind)]; }

std::optional<ConflictRule::Kind> conflict_rule_named(std::string_view name) {
  const auto found = std::ranges::find(kind_names, name);
  if (found == kind_names.end()) return std::nullopt;
  return static_cast<ConflictRule::Kind>(found - kind_names.begin());
}

std::optional<Record> ConflictRules::read(const ConflictRule& rule, Writes writes,
                                          std::uint64_t now_ms, bool needs_value) const {
  std::vector<const Record*> live;
  std::ranges::copy_if(writes, std::back_inserter(live),
                       [&](const Record* write) { return write->head.is_live(now_ms); });
  if (live.empty()) return std::nullopt;
  auto record = needs_value ? combine(rule, live) : std::optional{*live.front()};
  if (!record) return record;
  const auto ends_never = [](const Record* write) { return write->head.expiry_ms == 0; };
  const auto last = std::ranges::max(live, {}, [](const auto* one) { return one->head.expiry_ms; });
  record->head.expiry_ms = std::ranges::any_of(live, ends_never) ? 0 : last->head.expiry_ms;
  return record;
}

// If the last prefix at or before the key begins the key, it is the longest that does. If not, only
// prefixes of what both have in common can begin the key.
const ConflictRule* ConflictRules::rule_for(BytesView key) const {
  while (true) {
    const auto after = by_prefix.upper_bound(key);
    if (after == by_prefix.begin()) return nullptr;
    const auto& [prefix, rule] = *std::prev(after);
    if (key.starts_with(prefix)) return rule.kind == ConflictRule::Kind::latest ? nullptr : &rule;
    const auto common = std::ranges::mismatch(key, prefix).in1 - key.begin();
    key = key.substr(0, static_cast<std::size_t>(common));
  }
}

}
