#include "gossip/member_sets.h"

#include <algorithm>
#include <functional>
#include <set>

namespace starling::gossip {

void MemberSet::insert(std::size_t member) {
  bits.resize(std::max(bits.size(), member / 8 + 1));
  bits[member / 8] = static_cast<char>(bits[member / 8] | 1 << (member % 8));
}

bool MemberSet::unite(const MemberSet& other) {
  bool has_grown = false;
  bits.resize(std::max(bits.size(), other.bits.size()));
  for (std::size_t i = 0; i < other.bits.size(); ++i) {
    has_grown = has_grown || (other.bits[i] & ~bits[i]) != 0;
    bits[i] = static_cast<char>(bits[i] | other.bits[i]);
  }
  return has_grown;
}

std::vector<Level> levels_of(std::span<const core::Cut> cuts, std::uint64_t step_seconds) {
  if (cuts.empty()) return {};
  const auto least = std::ranges::min(cuts);
  std::set<core::Cut, std::greater<>> steps;
  for (const auto cut : cuts) {
    const core::Cut step{cut.second - cut.second % step_seconds};
    if (step > least) steps.insert(step);
  }
  std::vector<Level> levels;
  for (const auto step : steps) {
    if (levels.size() + 1 == levels_max) break;
    levels.push_back({step});
    for (std::size_t member = 0; member < cuts.size(); ++member) {
      if (cuts[member] < step) levels.back().missing.insert(member);
    }
  }
  levels.push_back({least});
  return levels;
}

std::vector<core::Cut> cuts_of(std::span<const Level> levels, std::size_t members) {
  std::vector<core::Cut> cuts(levels.empty() ? 0 : members);
  for (const auto& [cut, missing] : levels) {
    for (std::size_t member = 0; member < members; ++member) {
      if (!missing.contains(member)) cuts[member] = std::max(cuts[member], cut);
    }
  }
  return cuts;
}

}
