#include "reconcile/common/planner.h"

#include <doctest/doctest.h>

namespace starling::reconcile::planner_test {
namespace {

std::optional<SketchOpening> plan(std::uint64_t differences, std::uint64_t records,
                                  std::size_t cells = 65'536) {
  return plan_for({differences, records, records / 48, cells});
}

TEST_CASE("cells are used up to 48,000 differences, 5 % of the records, and the sketch's size") {
  CHECK(plan(48'000, 3'000'000));
  CHECK_FALSE(plan(48'001, 3'000'000));
  CHECK(plan(5000, 100'000));
  CHECK_FALSE(plan(5001, 100'000));
  CHECK(plan(30, 100'000, 64));
  CHECK_FALSE(plan(40, 100'000, 64));
}

TEST_CASE("pieces are needed where they spare most of the search") {
  CHECK(plan(1, 100'000)->needs_pieces);
  CHECK_FALSE(plan(1, 200)->needs_pieces);
  CHECK_FALSE(plan(1000, 100'000)->needs_pieces);
  CHECK(plan(100, 3'000'000)->needs_pieces);
  CHECK_FALSE(plan(1000, 3'000'000)->needs_pieces);
}

TEST_CASE("a larger tree has longer pieces, until a search would read too much") {
  CHECK(plan(1, 300'000)->level == 0);
  CHECK(plan(1, 10'000'000)->level == 1);
  CHECK_FALSE(plan(1, 20'000'000));
  CHECK(plan(10'000, 20'000'000));
}

}
}
