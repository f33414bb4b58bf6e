#include "replica/state/refusal.h"

#include <doctest/doctest.h>

#include <vector>

namespace starling::replica::refusal_test {
namespace {

template <typename Visit>
void for_each_combination(Visit visit) {
  for (const auto lifecycle :
       {Lifecycle::starting, Lifecycle::serving, Lifecycle::renewing, Lifecycle::stopping}) {
    for (unsigned bits = 0; bits < 32; ++bits) {
      const auto bit = [bits](unsigned index) { return (bits >> index & 1) != 0; };
      visit(Change{.needs_space = bit(0), .is_of_rules = bit(1)},
            WriteConditions{lifecycle, bit(2), bit(3), bit(4)});
    }
  }
}

TEST_CASE("each hindrance alone refuses a change, with its reason") {
  const auto of = [](const WriteConditions& one) { return refusal_of({}, one); };
  CHECK(of({}) == std::nullopt);
  CHECK(of({.lifecycle = Lifecycle::starting}) == Refusal::no_roster);
  CHECK(of({.lifecycle = Lifecycle::renewing}) == Refusal::new_id);
  CHECK(of({.lifecycle = Lifecycle::stopping}) == Refusal::not_running);
  CHECK(of({.is_disk_full = true}) == Refusal::disk_full);
  CHECK(of({.are_rules_broken = true}) == Refusal::rules);
}

TEST_CASE("all combinations keep what is promised") {
  for_each_combination([](const Change& change, const WriteConditions& conditions) {
    const auto why = refusal_of(change, conditions);
    const bool can_stamp = conditions.lifecycle == Lifecycle::serving;
    // Whatever else is true: no node stamps under an id that it gives up.
    if (!can_stamp) CHECK(why.has_value());
    // A full disk accepts what frees it, as long as the disk takes anything.
    if (can_stamp && conditions.is_disk_full && !conditions.is_out_of_space &&
        !change.needs_space) {
      CHECK(why == std::nullopt);
    }
    if (conditions.is_disk_full && change.needs_space) CHECK(why.has_value());
    // Rules can be replaced whatever they demand, and users' keys cannot be written against them.
    if (change.is_of_rules) CHECK(why != Refusal::rules);
    if (conditions.are_rules_broken && !change.is_of_rules && change.needs_space) {
      CHECK(why.has_value());
    }
  });
}

}
}
