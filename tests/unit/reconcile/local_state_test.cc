#include "reconcile/common/local_state.h"

#include <doctest/doctest.h>

#include "support/records.h"

namespace starling::reconcile::local_state_test {
namespace {

using core::Hlc;

// Member 1 was there from the start. Member 2 joined when the horizon was 500.
struct Two {
  stability::MembershipHistory membership_history;
  Two() {
    membership_history.add({.id = {1}});
    membership_history.add({.id = {2}, .since = {500}});
  }
  LocalState of(core::NodeId self, bool is_current) const {
    return {.horizon = {400},
            .is_current = is_current,
            .self = self,
            .membership_history = &membership_history};
  }
};

core::RecordHead head(std::uint64_t stamped, std::uint64_t origin) {
  return {.stamp = {{stamped}, {origin}}};
}

TEST_CASE(
    "a node that is behind gives no records from below the horizon or from before it joined") {
  const Two two;
  const auto terms = two.of({2}, false).terms_with({1}, true);
  CHECK_FALSE(terms.may_give(head(400, 1)));
  CHECK(terms.may_give(head(401, 1)));
  CHECK_FALSE(terms.may_give(head(500, 2)));  // Written before it was a member.
  CHECK_FALSE(terms.may_give(head(500, 9)));
  CHECK(terms.may_give(head(501, 9)));
  CHECK(terms.may_drop());
  CHECK(terms.may_take(head(1, 1), false));
}

TEST_CASE("both sides decide the same about a record") {
  const Two two;
  const auto joiner = two.of({2}, false).terms_with({1}, true);
  const auto host = two.of({1}, true).terms_with({2}, false);
  for (const std::uint64_t origin : {1, 2, 9}) {
    for (const std::uint64_t stamped : {400, 401, 500, 501}) {
      CAPTURE(origin);
      CAPTURE(stamped);
      const auto one = head(stamped, origin);
      CHECK(joiner.may_give(one) == host.may_take(one, false));
      CHECK(host.may_take(one, true));
      CHECK(joiner.may_give(one) != host.may_decide_on(one));
    }
  }
  CHECK_FALSE(host.may_drop());
}

}
}
