#include "sim/expulsion_book.h"

#include <algorithm>
#include <format>
#include <utility>

#include "sim/profile.h"

namespace starling::sim {

void ExpulsionBook::on_expelled(const membership::Expulsion& expulsion,
                                const membership::Roster& roster) {
  std::set<core::Bytes> listed;
  for (const auto& [id, member] : roster.contacts()) listed.insert(member.key);
  spared_.try_emplace(expulsion, std::move(listed));
}

void ExpulsionBook::on_revealed(const membership::Expulsion& expulsion) {
  const auto spared = spared_.find(expulsion);
  if (spared == spared_.end()) return;
  if (std::ranges::any_of(keys_, [&](const auto& key) { return spared->second.contains(key); }))
    read_by_spared_.insert(expulsion);
}

bool ExpulsionBook::protects(const membership::Expulsion& expulsion,
                             const membership::Roster& roster) const {
  return roster.expulsions().contains(expulsion) && !read_by_spared_.contains(expulsion);
}

bool ExpulsionBook::is_known_to(const membership::Roster& roster) const {
  return std::ranges::any_of(spared_, [&](const auto& one) { return protects(one.first, roster); });
}

bool ExpulsionBook::bars(const membership::Roster& roster, const core::Bytes& key) const {
  return keys_.contains(key) && std::ranges::any_of(spared_, [&](const auto& one) {
           return protects(one.first, roster) && !one.second.contains(key);
         });
}

Violations ExpulsionBook::check_roster(std::size_t host, const membership::Roster& roster) const {
  Violations violations;
  for (const auto& [id, member] : roster.contacts()) {
    if (!bars(roster, member.key)) continue;
    violations.push_back({Invariant::expelled_keys_stay_out,
                          std::format("but host {} lists one for {}", host, called(member))});
  }
  return violations;
}

}
