#include "membership/rings.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/prng.h"

namespace starling::membership {

Rings::Rings(core::NodeId self, std::span<const core::NodeId> members, std::size_t rings) {
  for (std::uint64_t ring = 0; ring < rings; ++ring) {
    const auto position_of = [ring](core::NodeId id) {
      return core::mix(core::mix(id.value) + ring);
    };
    std::vector<std::pair<std::uint64_t, core::NodeId>> by_distance;
    for (const auto id : members) {
      if (id != self) by_distance.emplace_back(position_of(id) - position_of(self), id);
    }
    std::ranges::sort(by_distance);
    const auto ids = std::views::values(by_distance);
    rings_.emplace_back(ids.begin(), ids.end());
  }
}

std::vector<Rings::Choice> Rings::choose(
    const std::function<Fit(core::NodeId, bool is_last_ring)>& fit) const {
  std::vector<Choice> chosen;
  for (std::size_t ring = 0; ring < rings_.size(); ++ring) {
    const auto fit_here = [&](core::NodeId id) { return fit(id, ring + 1 == rings_.size()); };
    std::ranges::copy(choose_in(ring, fit_here), std::back_inserter(chosen));
  }
  return chosen;
}

std::vector<Rings::Choice> Rings::choose_in(std::size_t ring,
                                            const std::function<Fit(core::NodeId)>& fit) const {
  std::vector<Choice> chosen;
  const auto choose_first = [&](const auto& members) {
    bool follows_gone = false;
    for (const auto id : members) {
      const auto found = fit(id);
      if (found == Fit::fits) return chosen.push_back({id, follows_gone});
      follows_gone = found == Fit::is_gone;
    }
  };
  choose_first(members_of(ring));
  choose_first(std::views::reverse(members_of(ring)));
  return chosen;
}

}
