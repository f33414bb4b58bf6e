#include "node/context/preferred_hosts.h"

#include <algorithm>
#include <ranges>
#include <utility>
#include <vector>

#include "stability/membership_history.h"

namespace starling::node {
namespace {

// `id` and the ids under which its host has returned, newest first. After any other kind of
// removal, an operator decides whether the host is still to be preferred.
std::vector<core::NodeId> with_returns(core::NodeId id,
                                       const stability::MembershipHistory& history) {
  std::vector ids{id};
  for (std::size_t i = 0; i < ids.size(); ++i) {
    if (history.removal_reason(ids[i]) != stability::RemovalReason::absent) continue;
    for (const auto& next : history.intervals()) {
      if (next.former != ids[i] || next.is_expelled()) continue;
      if (!std::ranges::contains(ids, next.id)) ids.push_back(next.id);  // A forged cycle must end.
    }
  }
  std::ranges::reverse(ids);
  return ids;
}

}

bool PreferredHosts::set_rules(std::shared_ptr<const core::ConflictRules> rules) {
  declared_ = std::move(rules);
  return apply();
}

bool PreferredHosts::follow_roster() {
  if (!declared_ || roster_hash_ == storage_.stability.roster_hash()) return false;
  return apply();
}

bool PreferredHosts::apply() {
  roster_hash_ = storage_.stability.roster_hash();
  auto rules = std::make_shared<core::ConflictRules>(*declared_);
  for (auto& rule : std::views::values(rules->by_prefix)) {
    for (const auto named : std::exchange(rule.preferred, {})) {
      for (const auto id : with_returns(named, storage_.stability.membership_history()))
        rule.preferred.push_back(id);
    }
  }
  const bool has_changed = rules->by_prefix != storage_.conflict_rules().by_prefix;
  storage_.set_conflict_rules(std::move(rules));
  return has_changed;
}

}
