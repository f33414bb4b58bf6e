#include "stability/rules.h"

#include <doctest/doctest.h>

namespace starling::stability::rules_test {
namespace {

constexpr core::Hlc horizon{100};
constexpr core::Hlc below{100};
constexpr core::Hlc above{101};

TEST_CASE("a rumour is accepted if it is above the horizon and its origin was a member") {
  CHECK(takes_rumour(horizon, above, false, true));
  CHECK(!takes_rumour(horizon, above, false, false));
  CHECK(!takes_rumour(horizon, below, false, true));
}

TEST_CASE("a new TTL of a value that is held here is accepted, however old the value is") {
  CHECK(takes_rumour(horizon, below, true, true));
  CHECK(!takes_rumour(horizon, below, true, false));
}

TEST_CASE("a node that is behind sends nothing from at or below the horizon") {
  CHECK(may_move(horizon, above, false));
  CHECK(!may_move(horizon, below, false));
  CHECK(may_move(horizon, below, true));
}

TEST_CASE("a record that a current member lacks is dropped, or rescued if no other node knew it") {
  CHECK(fate_of(horizon, above, false) == Fate::stays);
  CHECK(fate_of(horizon, below, true) == Fate::dropped);
  CHECK(fate_of(horizon, below, false) == Fate::rescued);
}

TEST_CASE("a horizon that a member has not acknowledged shows that a copy of its store did") {
  constexpr core::Hlc nothing{};
  CHECK(shows_copy(above, horizon, nothing));
  CHECK(!shows_copy(horizon, horizon, nothing));
  CHECK(!shows_copy(horizon, nothing, horizon));  // It was there when the member joined.
}

TEST_CASE("after the last acknowledgement, a copy may have acknowledged what only this store has") {
  constexpr core::NodeId shared{7};
  CHECK(is_unheard({above, shared}, shared, horizon));
  CHECK(!is_unheard({below, shared}, shared, horizon));
  CHECK(!is_unheard({above, {8}}, shared, horizon));
  CHECK(!is_unheard({above, {}}, {}, horizon));
}

TEST_CASE("an invited store treats its former id as shared, unless an earlier one still matters") {
  constexpr core::NodeId earlier{7};
  constexpr core::NodeId known{8};
  CHECK(shared_after_invitation({}, known, true) == known);
  CHECK(shared_after_invitation({}, known, false) == known);
  CHECK(shared_after_invitation(earlier, known, true) == known);
  CHECK(shared_after_invitation(earlier, known, false) == earlier);
}

TEST_CASE("a node that is behind keeps its tombstones") {
  CHECK(purge_bound({100}, {40}) == core::Hlc{40});
  CHECK(purge_bound({100}, {400}) == core::Hlc{100});
}

}
}
