#include "stability/rules.h"

#include <doctest/doctest.h>

namespace starling::stability::rules_test {
namespace {

constexpr core::Hlc horizon{100};
constexpr core::Hlc below{100};
constexpr core::Hlc above{101};

TEST_CASE("a rumour is accepted if it is above the horizon and its origin was a member") {
  CHECK(accepts_rumour(horizon, above, false, true));
  CHECK(!accepts_rumour(horizon, above, false, false));
  CHECK(!accepts_rumour(horizon, below, false, true));
}

TEST_CASE("a new TTL of a value that is held here is accepted, however old the value is") {
  CHECK(accepts_rumour(horizon, below, true, true));
  CHECK(!accepts_rumour(horizon, below, true, false));
}

TEST_CASE("a node that is behind sends nothing from at or below the horizon") {
  CHECK(may_move(horizon, above, false));
  CHECK(!may_move(horizon, below, false));
  CHECK(may_move(horizon, below, true));
}

TEST_CASE("a record that a current member lacks is set aside only at or below the horizon") {
  CHECK(!is_set_aside(horizon, above));
  CHECK(is_set_aside(horizon, horizon));
}

TEST_CASE("a horizon that a member has not acknowledged shows that a copy of its store did") {
  constexpr core::Hlc nothing{};
  CHECK(shows_copy(above, horizon, nothing));
  CHECK(!shows_copy(horizon, horizon, nothing));
  CHECK(!shows_copy(horizon, nothing, horizon));  // It was there when the member joined.
}

TEST_CASE("a record is unsent if the roster does not cover it, or the former id made it late") {
  constexpr core::Stamp former{horizon, {7}};
  CHECK(is_unsent({below, {8}}, false, former));
  CHECK(is_unsent({above, {7}}, true, former));
  CHECK(!is_unsent({horizon, {7}}, true, former));
  CHECK(!is_unsent({above, {8}}, true, former));
}

TEST_CASE("a node that is behind keeps its tombstones") {
  CHECK(purge_bound({100}, {40}) == core::Hlc{40});
  CHECK(purge_bound({100}, {400}) == core::Hlc{100});
}

}
}
