#include "stability/membership_history.h"

#include <doctest/doctest.h>

namespace starling::stability::membership_history_test {
namespace {

using core::NodeId;
using Ids = std::vector<NodeId>;

TEST_CASE("members are listed in order, and a forgotten member never comes back") {
  MembershipHistory membership_history;
  for (const auto id : {3, 1, 2}) membership_history.add({.id = {static_cast<std::uint64_t>(id)}});
  CHECK(membership_history.members() == Ids{{1}, {2}, {3}});
  membership_history.forget({2}, {50});
  membership_history.add({.id = {2}});
  CHECK(membership_history.members() == Ids{{1}, {3}});
  CHECK(membership_history.is_forgotten({2}));
  CHECK_FALSE(membership_history.is_forgotten({9}));
  // Records that all members held still count.
  CHECK(membership_history.covers({2}, {50}));
  CHECK_FALSE(membership_history.covers({2}, {51}));
  CHECK_FALSE(membership_history.covers({9}, {1}));
}

TEST_CASE("a write is unseen only if its host was absent or has left") {
  using enum RemovalReason;
  for (const auto reason : {absent, left, forgotten, expelled}) {
    MembershipHistory history;
    history.forget({2}, {10}, reason);
    CHECK_FALSE(history.is_unseen({{30}, {2}}));  // Release 0.4 has removed it.
    history.add({.id = {2}, .newest = {20}});
    CHECK_FALSE(history.is_unseen({{20}, {2}}));
    CHECK(history.is_unseen({{30}, {2}}) == (reason == absent || reason == left));
  }
}

TEST_CASE("the hash distinguishes members and intervals") {
  MembershipHistory membership_history;
  CHECK(membership_history.hash() == 0);
  membership_history.add({.id = {1}});
  membership_history.add({.id = {2}});
  auto other = membership_history;
  CHECK(other.hash() == membership_history.hash());
  SUBCASE("later") { other.add({.id = {2}, .since = {5}}); }
  SUBCASE("lost") { other.add({.id = {2}, .lost = {5}}); }
  SUBCASE("forgotten") { other.forget({2}, {}); }
  CHECK(other.hash() != membership_history.hash());
}

}
}
