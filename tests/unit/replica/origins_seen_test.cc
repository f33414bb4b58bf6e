#include "replica/state/origins_seen.h"

#include <doctest/doctest.h>

#include "core/limits.h"

namespace starling::replica::origins_seen_test {
namespace {

TEST_CASE("the newest stamp of each origin is remembered, in whatever order stamps arrive") {
  OriginsSeen seen;
  CHECK(seen.newest({1}) == core::Hlc{});
  seen.note(core::Stamp{{5}, {1}});
  seen.note(core::Stamp{{9}, {2}});
  seen.note(core::Stamp{{3}, {1}});
  CHECK(seen.newest({1}) == core::Hlc{5});
  CHECK(seen.newest({2}) == core::Hlc{9});
}

TEST_CASE("the number of origins is bounded, and the one with the oldest stamp is dropped first") {
  OriginsSeen seen;
  constexpr auto crowd = 2 * core::limits::roster_members_max;
  for (std::uint64_t i = 1; i <= crowd + 1; ++i) seen.note(core::Stamp{{i}, {i}});
  CHECK(seen.all().size() == crowd);
  CHECK(seen.newest({1}) == core::Hlc{});
  CHECK(seen.newest({2}) == core::Hlc{2});
}

}
}
