#include "stability/window.h"

#include <doctest/doctest.h>

namespace starling::stability::window_test {
namespace {

constexpr Window window{.keep_ms = 100'000, .bytes_max = 80};

core::Hlc at(std::uint64_t second) { return core::end_of({second}); }

TEST_CASE("the horizon stays a window behind the lowest acknowledgement") {
  CHECK(passable(window, {}, {}, at(130)) == at(30));
  CHECK(passable(window, {}, {}, at(99)) == at(0));
  CHECK(passable(no_window, {}, {}, at(130)) == at(130));
}

TEST_CASE("over budget, the window shrinks until a quarter is free") {
  core::AgeHistogram dead;
  for (std::uint64_t second = 101; second <= 109; ++second) dead.add({second}, 10);
  CHECK(passable(window, dead, {}, at(109)) == at(103));
  SUBCASE("records that the horizon has passed do not count") {
    CHECK(passable(window, dead, at(101), at(109)) == at(9));
  }
  SUBCASE("nor do records that have expired only by this node's clock") {
    dead.add({5000}, 1000);
    CHECK(passable(window, dead, {}, at(108)) == at(8));
  }
  SUBCASE("age still counts") { CHECK(passable(window, dead, {}, at(205)) == at(105)); }
}

}
}
