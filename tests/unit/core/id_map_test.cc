#include "core/id_map.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>

#include "core/prng.h"

namespace starling::core::id_map_test {

TEST_CASE("an IdMap holds what std::map holds, however the ids are spread") {
  Prng prng{1};
  const auto any = [&] { return mix(prng.below(300)); };
  const auto small = [&] { return prng.below(300); };
  const auto large = [&] { return ~prng.below(300); };
  const auto mixed = [&] {
    return prng.chance(1, 2) ? small() : prng.chance(1, 2) ? large() : any();
  };
  const auto check_with = [&](auto draw) {
    IdMap<int> ours;
    std::map<NodeId, int> theirs;
    for (int step = 0; step < 3'000; ++step) {
      const NodeId id{draw()};
      REQUIRE(ours.lower_bound(id) - ours.begin() ==
              std::distance(theirs.begin(), theirs.lower_bound(id)));
      REQUIRE(ours.contains(id) == theirs.contains(id));
      if (prng.chance(1, 3)) {
        REQUIRE(ours.erase(id) == theirs.erase(id));
      } else {
        REQUIRE(ours.emplace(id, step).second == theirs.emplace(id, step).second);
        REQUIRE(++ours[id] == ++theirs[id]);
      }
    }
    CHECK(ours.size() == theirs.size());
  };
  check_with(any);
  check_with(small);
  check_with(large);
  check_with(mixed);
}

}
