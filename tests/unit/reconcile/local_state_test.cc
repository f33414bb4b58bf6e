#include "reconcile/common/local_state.h"

#include <doctest/doctest.h>

#include "support/records.h"

namespace starling::reconcile::local_state_test {
namespace {

using core::Hlc;

const LocalState behind{.horizon = {400}, .is_current = false};
const LocalState current{.horizon = {400}, .is_current = true};

core::RecordHead head(std::uint64_t stamped, std::uint64_t origin) {
  return {.stamp = {{stamped}, {origin}}};
}

TEST_CASE("a node that is behind gives only records from above the horizon") {
  const auto terms = behind.terms_with(true);
  CHECK_FALSE(terms.may_give(head(400, 1)));
  CHECK(terms.may_give(head(401, 1)));
  CHECK(terms.may_drop());
  CHECK(terms.may_accept(head(1, 1), false));
}

TEST_CASE("both sides decide the same about a record") {
  const auto joiner = behind.terms_with(true);
  const auto host = current.terms_with(false);
  for (const std::uint64_t origin : {1, 2, 9}) {
    for (const std::uint64_t stamped : {400, 401, 500, 501}) {
      CAPTURE(origin);
      CAPTURE(stamped);
      const auto one = head(stamped, origin);
      CHECK(joiner.may_give(one) == host.may_accept(one, false));
      CHECK(host.may_accept(one, true));
      CHECK(joiner.may_give(one) != host.may_decide_on(one));
    }
  }
  CHECK_FALSE(host.may_drop());
}

}
}
